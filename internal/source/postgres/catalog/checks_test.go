package catalog

import (
	"errors"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// wantReason fails unless a reason has some words, or is empty if they are.
func wantReason(t *testing.T, reason, words string) {
	t.Helper()
	if !strings.Contains(reason, words) || words == "" && reason != "" {
		t.Errorf("the reason is %q, want %q", reason, words)
	}
}

func TestATableWhoseChangesWouldBeMissingIsRefused(t *testing.T) {
	logged := &relation{SQLName: "t", Kind: "r", IsLogged: true}
	wantReason(t, refusalOf(logged, []*relation{logged}), "")
	wantReason(t, refusalOf(&relation{HidesRows: true, Role: "lake"}, nil), "ALTER ROLE lake BYPASSRLS")
	wantReason(t, refusalOf(logged, []*relation{logged, {SQLName: "p", Kind: "f"}}), "p is a foreign table")
	wantReason(t, refusalOf(logged, []*relation{logged, {SQLName: "p", Kind: "r"}}), "ALTER TABLE p SET LOGGED")
}

func TestAPublicationThatBreaksUpdatesIsNamed(t *testing.T) {
	id, other := []string{"id"}, []string{"other"}
	for _, c := range []struct {
		relation
		words string
	}{
		{relation{Identity: "d", PrimaryKey: id, Published: id, FilterUses: id}, ""},
		{relation{Identity: "f", FilterUses: other}, ""},
		{relation{Identity: "f", Published: id}, "remove one of them"},
		{relation{Identity: "n", PrimaryKey: id}, "has no replica identity"},
		{relation{Identity: "i", PrimaryKey: id, IdentityKey: other, Published: id}, "lacks a part of its replica identity (other)"},
		{relation{Identity: "d", PrimaryKey: id, FilterUses: other}, "the row filter"},
	} {
		wantReason(t, c.breaks(&c.relation), c.words)
	}
}

func TestOnlyPostgres14MustNotRearrangeTheRowsOfAPartition(t *testing.T) {
	a, b, dropped := attribute{Number: 1, Name: "a"}, attribute{Number: 2, Name: "b"}, attribute{Number: 3, IsDropped: true}
	for _, c := range []struct {
		partition []attribute
		isMoved   bool
	}{
		{[]attribute{a, b}, false},
		{[]attribute{a, b, dropped}, false},
		{[]attribute{{Number: 1, Name: "b"}, {Number: 2, Name: "a"}}, true},
		{[]attribute{a, {Number: 2, IsDropped: true}, {Number: 3, Name: "b"}}, true},
	} {
		for _, version := range []int{14, 15} {
			r := reader{version: version, publication: publication{IsViaRoot: true}, attributes: map[uint32][]attribute{1: {a, b}, 2: c.partition}}
			err := r.checkConversion(&relation{OID: 1}, []*relation{{OID: 2}})
			if errors.Is(err, server.ErrSetup) != (c.isMoved && version == 14) {
				t.Errorf("%+v in version %d: %v", c.partition, version, err)
			}
		}
	}
}
