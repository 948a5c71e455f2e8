package postgres

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// An audit and a cycle read the same slot, and each holds it for as long as Postgres decodes the pending changes.
func TestReadersOfASlotWaitForEachOther(t *testing.T) {
	t.Parallel()
	const decoding = 8 * time.Second // well beyond the wait for a reader that has left
	for name, check := range map[string]func(d *database, release func()){
		"an audit waits": func(d *database, release func()) {
			defer time.AfterFunc(decoding, release).Stop()
			d.Equal("the pending keys", d.Audits("public.t", "source", "").PendingKeys, 1)
		},
		"a cycle waits": func(d *database, release func()) {
			defer time.AfterFunc(decoding, release).Stop()
			d.cycle("t", 1)
		},
		"advancing waits only briefly, because a cycle's alarms follow it": func(d *database, release func()) {
			conn, slot := d.connect(), d.slot("slot_name")
			defer time.AfterFunc(20*time.Second, release).Stop()
			if err := conn.Advance(d.Context(), slot, "lake", 1); !errors.Is(err, server.ErrBusy) {
				d.Fatalf("got %v, want %v", err, server.ErrBusy)
			}
		},
		"a cycle names the cause before its time is over": func(d *database, release func()) {
			ctx, cancel := context.WithTimeout(d.Context(), 24*time.Second)
			defer cancel()
			report, err := d.Try(ctx, pipeline.Env{})
			d.Must(err)
			if err := d.resultOf("t", report.Results).Err; !errors.Is(err, server.ErrBusy) {
				d.Fatalf("got %v, want %v", err, server.ErrBusy)
			}
			release()
			d.cycle("t", 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDatabase(t, peers.StartPostgresRelease(t, peers.NewestPostgres).Create(t))
			d.begin()
			d.sql("insert into t values (4, 'v4')")
			check(d, d.holdSlot())
		})
	}
}

// Creating a slot takes until all open write transactions have ended.
func TestAReaderWaitsForASlotThatIsBeingCreated(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgresRelease(t, peers.NewestPostgres).Create(t))
	creator, reader := d.connect(), d.connect()
	commit := d.hold("create table t ()")
	results := make(chan error, 2)
	go func() { results <- creator.CreateSlot(t.Context(), "lake") }()
	for d.slot("slot_name") == "" && len(results) == 0 {
		time.Sleep(10 * time.Millisecond)
	}
	var slot server.Slot
	go func() {
		var err error
		slot, err = reader.SettledSlot(t.Context(), "lake")
		results <- err
	}()
	time.Sleep(5 * time.Second) // beyond the wait for a reader that has left
	commit()
	d.Must(errors.Join(<-results, <-results))
	d.Equal("whether the slot has a position", slot.Confirmed != 0, true)
}

func (d *database) connect() *server.Conn {
	address, err := server.Parse(d.db.Address())
	d.Must(err)
	conn, err := address.Connect(d.Context())
	d.Must(err)
	d.Cleanup(conn.Close)
	return conn
}

// holdSlot opens a stream that confirms nothing, and keeps it open until release or the end of the test.
func (d *database) holdSlot() (release func()) {
	stream, err := d.connect().Stream(d.Context(), d.slot("slot_name"), "lake", 0)
	d.Must(err)
	d.Cleanup(stream.Close)
	return stream.Close
}
