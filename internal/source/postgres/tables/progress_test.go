package tables

import (
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestRecordsOfOverlappingCyclesAreJoined(t *testing.T) {
	store := new(mem.Store)
	load := func() *Progress {
		p, err := LoadProgress(t.Context(), store, "system", "slot", SlotReader{})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	save := func(p *Progress, to manifest.LSN, facts ...Fact) {
		for _, f := range facts {
			p.Add(f)
		}
		p.Advance(to)
		if err := p.SaveIfChanged(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	first, second := manifest.PostgresCommit{LSN: 1}, manifest.PostgresCommit{LSN: 25, Micros: 1}
	save(load(), 10, Fact{Topic: "a", Last: first, Through: 10}, Fact{Topic: "b", Last: first, Through: 10}, Fact{Topic: "gone", Last: first, Through: 10})
	slow, fast := load(), load()
	save(fast, 30, Fact{Topic: "a", Last: first, Through: 30}, Fact{Topic: "b", Last: second, Through: 30})
	save(slow, 20, Fact{Topic: "a", Last: first, Through: 20}, Fact{Topic: "b", Last: first, Through: 20})
	p := load()
	got := fmt.Sprint(len(p.keys), p.Through, p.throughOf("a", first), p.throughOf("b", first), p.throughOf("b", second), p.throughOf("gone", first))
	if want := "2 0/1E 0/1E 0/14 0/1E 0/0"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	save(p, 30)
	if p = load(); len(p.keys) != 1 || len(p.Topics) != 2 {
		t.Errorf("%d records have %v, want one with a fact for each topic", len(p.keys), p.Topics)
	}
}
