package server

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

func TestKeywordsOfLibpqAreAcceptedOrRefusedByName(t *testing.T) {
	for words, want := range map[string]string{
		"host=db keepalives=0 keepalives_idle=30 tcp_user_timeout=9 gssencmode=prefer load_balance_hosts=random sslcompression=1": "db:5432/d",
		"host=db hostaddr=127.0.0.2 ssl_min_protocol_version=TLSv1.3":                                                             "127.0.0.2:5432/d",
		"hostaddr=127.0.0.2 requiressl=1 sslmode=require":                                                                         "127.0.0.2:5432/d",
		"host=db sslcrl=root.crl":                 "sslcrl (or PGSSLCRL) is not supported",
		"host=db gssencmode=require":              "gssencmode (or PGGSSENCMODE) is not supported",
		"host=db requirepeer=postgres":            "requirepeer (or PGREQUIREPEER) is not supported",
		"host=db requiressl=1":                    "use sslmode=require",
		"host=db hostaddr=db":                     "want a numeric IP address",
		"host=db ssl_min_protocol_version=TLSv13": "want TLSv1,",
		"host=db keepalives_idle=soon":            "want a number",
	} {
		a, err := Parse("dbname=d port=5432 " + words)
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && (a.String() != want || len(a.config.RuntimeParams) != 1) {
			t.Errorf("%s: got %v, %v; want %s, and only the name of the application as a setting", words, a, err, want)
		}
	}
	t.Setenv("PGSSLCRL", "root.crl")
	if _, err := Parse("host=db"); err == nil {
		t.Error("PGSSLCRL is ignored")
	}
}

func connect(t *testing.T, ctx context.Context, text string) *Conn {
	t.Helper()
	a, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	c, err := a.Connect(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// The settings must not depend on the login, because some proxies drop its parameters.
func TestASessionIsSetUpAfterItsLogin(t *testing.T) {
	t.Parallel()
	db := peers.StartPostgresRelease(t, peers.NewestPostgres, "wal_sender_timeout=0", "timezone=Asia/Tokyo", "datestyle=SQL,DMY")
	c := connect(t, t.Context(), strings.Replace(db.Address(), db.Host, "name.invalid", 1)+"?hostaddr="+db.Host)
	row, err := c.command(t.Context(), "select concat_ws(' ', '2026-03-04 10:00+00'::timestamptz, current_setting('wal_sender_timeout'), current_setting('tcp_user_timeout'))", 1)
	if want := "2026-03-04 10:00:00+00 1min 300000"; err != nil || string(row[0]) != want || len(c.same.config.RuntimeParams) != 1 {
		t.Errorf("got %q, %v after a login with %v; want %s", row, err, c.same.config.RuntimeParams, want)
	}
}

func TestAFrozenSessionLosesItsLocksAndALivingOneKeepsThem(t *testing.T) {
	t.Parallel()
	db := peers.StartPostgres(t)
	db.Query("create table idle (); create table reading (); create table living ()")
	const patience = 3 * time.Second
	begin := func(table string) *Conn {
		c := connect(t, t.Context(), db.Address())
		c.endHeartbeat()
		c.patience = patience
		if err := errors.Join(c.prepare(t.Context()), c.BeginReading(t.Context()), c.Exec(t.Context(), "select from public."+table)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	living := begin("living")
	living.startHeartbeat(patience)
	idle := begin("idle")
	err := begin("reading").Scan(t.Context(), "select repeat('x', 10000) from generate_series(1, 100000)", nil, func(Rows, int) error {
		db.Query("set lock_timeout = '60s'; drop table idle, reading") // so this process reads nothing until both locks are free
		return context.Canceled
	})
	if err != context.Canceled {
		t.Fatal(err)
	}
	if err := idle.Exec(t.Context(), "select"); !errors.Is(err, failure.ErrUnreachable) {
		t.Errorf("the frozen session gets %v, want ErrUnreachable", err)
	}
	if err := living.Exec(t.Context(), "select from public.living"); err != nil {
		t.Errorf("the living session gets %v", err)
	}
}

func TestASnapshotThatHasEndedIsATransientError(t *testing.T) {
	t.Parallel()
	db := peers.StartPostgres(t)
	holder, other := connect(t, t.Context(), db.Address()), connect(t, t.Context(), db.Address())
	at, err := holder.TakePoint(t.Context())
	if err := errors.Join(err, holder.EndReading(t.Context())); err != nil {
		t.Fatal(err)
	}
	if err := other.Enter(t.Context(), at.Snapshot); !errors.Is(err, failure.ErrUnreachable) {
		t.Errorf("got %v, want ErrUnreachable", err)
	}
}

func TestTheEncodingIsNotTakenFromAPooler(t *testing.T) {
	t.Parallel()
	db := peers.StartPostgres(t)
	pooler := db.Pooler()
	pooler.Name = "shop"
	a, err := Parse(pooler.Address())
	if err != nil {
		t.Fatal(err)
	}
	for _, encoding := range []string{"SQL_ASCII", "LATIN1", "UTF8"} {
		db.Query("drop database if exists shop with (force)")
		db.Query("create database shop template template0 encoding '" + encoding + "'")
		for _, address := range []Address{a.WithoutSession(), a} {
			c, err := address.Connect(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			c.Close()
			if c.encoding != encoding {
				t.Errorf("got %s, want %s (without a session: %t)", c.encoding, encoding, address.isLocal)
			}
		}
	}
}
