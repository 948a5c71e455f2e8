package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

func (f *fakeServer) wantError(err, kind error, words string) {
	f.Helper()
	if !errors.Is(err, kind) || !strings.Contains(fmt.Sprint(err), words) {
		f.Errorf("the error is %v, want %v with %q", err, kind, words)
	}
}

func (f *fakeServer) wantCount(words string, want int) {
	f.Helper()
	if got := f.count(words); got != want {
		f.Errorf("%d statements have %q, want %d", got, words, want)
	}
}

func TestEachRefusalHasItsKind(t *testing.T) {
	f := startFake(t)
	c := f.connect()
	for code, kind := range map[string]error{
		"55006": ErrBusy, "55P03": ErrWaited, "42P01": ErrUndefined, "53300": ErrFull, "3D000": ErrSetup,
		"42501": failure.ErrDenied, "28000": failure.ErrDenied, "72000": failure.ErrUnreachable, "40001": failure.ErrUnreachable,
	} {
		f.on("select 1", refusal(code))
		f.wantError(c.Exec(t.Context(), "select 1"), kind, "Postgres says: no.")
	}
	f.on("select 1", reply{&pgproto3.ErrorResponse{Code: "XX000", Message: "Broken.", Detail: "Twice.", Hint: "Restart."}})
	if err := c.Exec(t.Context(), "select 1"); fmt.Sprint(err) != "Postgres says: Broken. Twice. Restart (SQLSTATE XX000)" {
		t.Errorf("an unknown error is %v", err)
	}
}

func TestALoginThatFailsSaysWhetherToTryAgain(t *testing.T) {
	t.Setenv("PGPASSWORD", "")
	for _, c := range []struct {
		prepare    func(*fakeServer)
		parameters string
		kind       error
		words      string
	}{
		{func(f *fakeServer) { f.on("login", refusal("28P01")) }, "", failure.ErrDenied, "nor the password file has a password"},
		{func(f *fakeServer) { f.on("login", refusal("42704")) }, "", ErrSetup, "does not know a parameter"},
		{func(f *fakeServer) { f.on("login", refusal("57P03")) }, "", failure.ErrUnreachable, "connect to"},
		{func(f *fakeServer) { f.on("login", reply{&pgproto3.CopyDone{}}) }, "", failure.ErrUnreachable, ""},
		{func(*fakeServer) {}, "&require_auth=scram-sha-256", failure.ErrDenied, "require_auth"},
		{func(f *fakeServer) { f.version = "13.9" }, "", ErrSetup, "through Debezium"},
		{func(f *fakeServer) { f.settings["jit"] = "on" }, "", ErrSetup, "behind a pooler"},
	} {
		f := startFake(t)
		c.prepare(f)
		_, err := f.parse(c.parameters).Connect(t.Context())
		f.wantError(err, c.kind, c.words)
	}
}

func TestOnlyTheFirstConnectionWaitsForAFreeOne(t *testing.T) {
	f := startFake(t)
	admitted := f.answer("login", nil)
	f.on("login", refusal("53300"), refusal("53300"), admitted, refusal("53300"), admitted)
	_, err := f.connect().Again(t.Context())
	f.wantError(err, ErrFull, "")
}

func slotAt(position string) reply {
	return table(`{"exists":true,"isusable":true,"confirmed":"` + position + `"}`)
}

const slotQuery = "from pg_replication_slots s where"

func keepAlive(position uint64) *pgproto3.CopyData {
	return &pgproto3.CopyData{Data: append(binary.BigEndian.AppendUint64([]byte("k"), position), make([]byte, 9)...)}
}

func TestAStreamNeverEndsWithoutAnError(t *testing.T) {
	change := &pgproto3.CopyData{Data: []byte("w" + strings.Repeat("\x00", dataHeader-1) + "B")}
	for end, kind := range map[pgproto3.BackendMessage]error{
		&pgproto3.CopyDone{}:                                                   failure.ErrUnreachable,
		&pgproto3.CopyData{Data: []byte("?")}:                                  failure.ErrProtocol,
		&pgproto3.ErrorResponse{Code: "57P01"}:                                 failure.ErrUnreachable,
		&pgproto3.ErrorResponse{Code: "42704", Routine: "get_publication_oid"}: ErrUnpublished,
		&pgproto3.NoticeResponse{Code: "55000", Routine: "LoadPublications"}:   ErrUnpublished,
	} {
		f := startFake(t)
		f.on(slotQuery, slotAt("0/5"))
		f.on("START_REPLICATION", refusal("55006"), streaming(change, &pgproto3.NoticeResponse{Code: "01000"}, keepAlive(7), end))
		s, err := f.connect().Stream(t.Context(), "slot", "lake", 5)
		f.must(err)
		if message, _, err := s.Next(); string(message) != "B" || s.Confirmed != 5 {
			t.Errorf("behind %v comes %q: %v", s.Confirmed, message, err)
		}
		if message, passed, err := s.Next(); message != nil || passed != 7 {
			t.Errorf("the keep-alive is %q at %v: %v", message, passed, err)
		}
		_, _, err = s.Next()
		f.wantError(err, kind, "")
		s.Close()
	}
}

func TestAStreamThatDoesNotBeginIsAnError(t *testing.T) {
	f := startFake(t)
	_, err := f.connect().Stream(t.Context(), "slot", "lake", 5)
	f.wantError(err, failure.ErrProtocol, "has not begun")
}

func TestAWaitingStreamEndsWithItsContext(t *testing.T) {
	f := startFake(t)
	f.on("START_REPLICATION", streaming())
	ctx, cancel := context.WithCancel(t.Context())
	s, err := f.connect().Stream(ctx, "slot", "lake", 5)
	f.must(err)
	defer s.Close()
	cancel()
	_, _, err = s.Next()
	f.wantError(err, context.Canceled, "")
}

func TestAStreamThatStandsStillAsksWhetherAStandbyHoldsItBack(t *testing.T) {
	f := startFake(t)
	f.on("START_REPLICATION", streaming())
	f.on("WaitForStandbyConfirmation", table(), table("{}"))
	s, err := f.connect().Stream(t.Context(), "slot", "lake", 5)
	f.must(err)
	defer s.Close()
	f.must(s.checkStall(7))
	s.stalledSince = s.stalledSince.Add(-time.Hour)
	f.must(s.checkStall(7))
	s.asked = s.asked.Add(-time.Hour)
	f.wantError(s.checkStall(7), ErrStandby, "")
	f.must(s.checkStall(8))
}

func TestASlotOnlyMovesForward(t *testing.T) {
	for version, releases := range map[string]int{"18.1": 2, "14.17": 0} {
		f := startFake(t)
		f.version = version
		f.on("START_REPLICATION", streaming())
		f.on(slotQuery, slotAt("0/5"), slotAt("0/5"), slotAt("0/9"))
		c := f.connect()
		f.must(c.Advance(t.Context(), "slot", "lake", 9))
		f.wantCount(slotQuery, 3)
		f.must(c.Advance(t.Context(), "slot", "lake", 8))
		f.wantCount("confirm 0/8", 0)
		f.wantCount("pg_replication_slot_advance", releases)
	}
}

func TestASlotIsCreatedAndDroppedAsItsServerAllows(t *testing.T) {
	for version, options := range map[string]string{"17.5": "FAILOVER true", "16.9": "NOEXPORT_SNAPSHOT"} {
		f := startFake(t)
		f.version = version
		c := f.connect()
		f.wantError(c.CreateSlot(t.Context(), "slot"), failure.ErrProtocol, "no result")
		f.on(options, table("slot|0/5|"))
		f.must(c.CreateSlot(t.Context(), "slot"))

		f.on(slotQuery, slotAt("0/0"), slotAt("0/5"))
		slot, err := c.SettledSlot(t.Context(), "slot")
		if err != nil || slot.Confirmed != 5 {
			t.Errorf("the slot is %+v: %v", slot, err)
		}
		f.on("pg_drop_replication_slot", refusal("55006"), table())
		f.must(c.DropSlotIfSame(t.Context(), "slot", slot))
		f.wantCount("= '0/5'", 2)
		f.must(c.DropSlot(t.Context(), "it's"))
		f.wantCount("('it''s')", 1)
	}
}

const exported = `{"name":"ours","time":"2026-01-01T00:00:00Z"}`

func TestASnapshotHasThePositionOfItsSlot(t *testing.T) {
	f := startFake(t)
	f.on("IDENTIFY_SYSTEM", table("77|2|0/9"))
	f.on("TEMPORARY LOGICAL", table("slot|0/5|theirs"))
	f.on("pg_export_snapshot", table(exported))
	c := f.connect()
	if id, err := c.Identify(t.Context()); id != (Identity{"77", "2", 9}) {
		t.Errorf("the server is %+v: %v", id, err)
	}
	s, err := c.TakeSnapshot(t.Context())
	if err != nil || s.At != 5 {
		t.Fatalf("the snapshot is %+v: %v", s, err)
	}
	f.wantCount("snapshot 'theirs'", 1)
	f.on("snapshot 'ours'", refusal("22023"))
	f.wantError(f.connect().Enter(t.Context(), s), failure.ErrUnreachable, "")
}

func TestAPointComesFromOneServer(t *testing.T) {
	const pointQuery = "pg_snapshot_xmin"
	onA, onB := table(`{"started":"a","bound":3,"next":4}`), table(`{"started":"b","bound":1,"next":2}`)
	f := startFake(t)
	f.on("pg_postmaster_start_time", table(`{"started":"a"}`))
	f.on("pg_control_system", refusal("42501"))
	f.on("pg_backend_pid", table("C|12345|UTF8|a"))
	f.on("pg_export_snapshot", table(exported))
	f.on(pointQuery, onB, onA, onB)
	c, err := f.parse("").WithoutSession().Connect(t.Context())
	f.must(err)
	defer c.Close()
	if p, err := c.TakePoint(t.Context()); err != nil || p.Bound != 3 || p.At != 4 {
		t.Errorf("the point is %+v: %v", p, err)
	}
	_, err = c.TakePoint(t.Context())
	f.wantError(err, ErrSetup, "another server")
	f.wantCount("set session", 0)
}

func TestAScanThatBreaksOffIsAnError(t *testing.T) {
	f := startFake(t)
	whole := table("1", "2")
	f.on("from t", whole, append(whole[:2:2], refusal("40001")...))
	c := f.connect()
	count := 0
	use := func(_ Rows, rows int) error {
		count += rows
		return nil
	}
	if err := c.Scan(t.Context(), "select id from t", nil, use); err != nil || count != 2 {
		t.Errorf("%d rows: %v", count, err)
	}
	f.wantError(c.Scan(t.Context(), "select id from t", nil, use), failure.ErrUnreachable, "")
}

func TestTheServerIsAskedOnceForEachCharacter(t *testing.T) {
	f := startFake(t)
	f.settings["server_encoding"] = "EUC_JP"
	f.on("decode('a4a2'", table("e38182"))
	f.on("decode('8fa1a1'", table(""))
	f.on("convert_to", table("a4a2"))
	f.on("START_REPLICATION", streaming())
	c := f.connect()
	d := c.Decoder()
	if text, err := d.Decode(t.Context(), []byte("\xa4\xa2-\xa4\xa2")); string(text) != "あ-あ" {
		t.Errorf("the text is %q: %v", text, err)
	}
	f.wantCount("a4a2", 1)
	_, err := d.Decode(t.Context(), []byte("\x8f\xa1\xa1"))
	f.wantError(err, ErrEncoding, "0x8fa1a1")

	s, err := c.Stream(t.Context(), "slot", "あ", 5)
	f.must(err)
	s.Close()
	f.wantCount("publication_names '\"\xa4\xa2\"'", 1)

	d.encoding = "SQL_ASCII"
	_, err = d.Decode(t.Context(), []byte("\xff"))
	f.wantError(err, ErrEncoding, "SQL_ASCII")
}
