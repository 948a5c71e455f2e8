package logical

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestWhatACursorNeeds(t *testing.T) {
	type facts struct {
		tables.Window
		state
		table tables.Fingerprint
	}
	const idle, whole = "100+0", "100+0 copy [a b]@0 compare sweep commit"
	copying := func(f *facts) { f.Cursor.Copy = manifest.PostgresCopy{IsActive: true, Parts: []string{"b"}, Row: 7} }
	addPart := func(f *facts) {
		f.table.Parts = []string{"a", "b", "c"}
		f.table.Definition.Parts = []catalog.Part{{ID: "a", OID: 1}, {ID: "b", OID: 2}, {ID: "c", OID: 3, Storage: catalog.Storage{File: 3}, CreatedBy: 50}}
	}
	deleteInPart := func(f *facts, by pgoutput.Xid) {
		addPart(f)
		f.table.Definition.HasOpenPublication = true
		f.writes = partWrites{firstChange: map[uint32]pgoutput.Xid{3: by}, firstRemoval: map[uint32]pgoutput.Xid{3: by}}
	}
	for name, c := range map[string]struct {
		change    func(*facts)
		want, gap string
	}{
		"nothing has changed":         {func(*facts) {}, idle, ""},
		"a new topic":                 {func(f *facts) { f.Cursor = nil }, "200+0 copy [a b]@0 commit", ""},
		"a new topic in a cut window": {func(f *facts) { f.Cursor, f.IsCut = nil, true }, "200+0 copy [a b]@0 sweep commit", ""},
		"a topic of another source":   {func(f *facts) { f.Cursor, f.HasRows = nil, true }, "200+0 copy [a b]@0 compare sweep commit", ""},
		"an idle table":               {func(f *facts) { f.Confirmed, f.Through = 150, 150 }, "150+0", ""},
		"a restored store":            {func(f *facts) { f.Confirmed, f.Through = 150, 149 }, "150+0 copy [a b]@0 compare sweep commit", "restore of the store"},
		"a new slot":                  {func(f *facts) { f.Confirmed, f.IsNewSlot = 150, true }, "150+0 copy [a b]@0 compare sweep commit", "was lost"},
		"a slot that has gone back":   {func(f *facts) { f.Confirmed = 50 }, idle, ""},
		"another cluster":             {func(f *facts) { f.System = "other" }, whole, "another cluster"},
		"a log that has gone back":    {func(f *facts) { f.Cursor.Position = 300 }, whole, "restore of the database"},
		"another history":             {func(f *facts) { f.IsDiverged = true }, whole, "restore of the database"},
		"a later cycle was faster":    {func(f *facts) { f.Cursor.Position, f.Flushed, f.table.Key = 300, 300, "k2" }, "ahead", ""},
		"half of a transaction":       {func(f *facts) { f.Cursor.Changes, f.IsOpen = 5, true }, "100+5 commit", ""},
		"the same, behind the slot":   {func(f *facts) { f.Cursor.Changes, f.Confirmed, f.Through = 5, 150, 150 }, "150+0 copy [a b]@0 compare sweep commit", "restore of the store"},
		"the same, with other parts":  {func(f *facts) { f.Cursor.Changes, f.table.Parts = 5, []string{"a"} }, "100+5 copy [a]@0 compare sweep commit", ""},
		"the table has rejoined":      {func(f *facts) { f.table.Membership = "m2" }, whole, "publication"},
		"another key":                 {func(f *facts) { f.table.Key = "k2" }, whole + " rekey", ""},
		"a column with a default":     {func(f *facts) { f.table.ShapeOf = func(int) string { return "s2" } }, whole, ""},
		"a column without a default":  {func(f *facts) { f.table.Columns, f.table.Shape = 3, "s2" }, idle + " commit", ""},
		"harmless DDL on a column":    {func(f *facts) { f.table.ColumnVersions = []string{"v2"} }, idle + " commit", ""},
		"such DDL, in a cut window":   {func(f *facts) { f.table.ColumnVersions, f.IsCut = []string{"v2"}, true }, idle, ""},
		"a change that does not fit":  {func(f *facts) { f.misfit = 100 }, whole, ""},
		"the same, before the cursor": {func(f *facts) { f.misfit = 99 }, idle, ""},
		"a truncated partition":       {func(f *facts) { f.truncated = map[uint32]bool{9: true} }, whole, ""},
		"a lost value":                {func(f *facts) { f.HasLostValue = true }, whole, ""},
		"a new partition":             {func(f *facts) { addPart(f); f.writes.firstChange = map[uint32]pgoutput.Xid{1: 51} }, "100+0 copy [c]@0 compare commit", ""},
		"the same, with changes":      {func(f *facts) { addPart(f); f.writes.firstChange = map[uint32]pgoutput.Xid{3: 51} }, "100+0 copy [c]@0 compare sweep commit", ""},
		"the same, with a delete":     {func(f *facts) { deleteInPart(f, 51) }, "100+0 copy [c]@0 compare sweep commit", ""},
		"the same, at its creation":   {func(f *facts) { deleteInPart(f, 49) }, "100+0 copy [a b c]@0 compare sweep commit", ""},
		"the same, in a cut window":   {func(f *facts) { addPart(f); f.IsCut = true }, "100+0 copy [a b c]@0 compare sweep commit", ""},
		"a detached partition":        {func(f *facts) { f.table.Parts = []string{"a"} }, "100+0 copy []@0 compare sweep commit", ""},
		"a snapshot goes on":          {copying, "100+0 copy [b]@7 commit", ""},
		"the same, with a new part":   {func(f *facts) { copying(f); f.table.Parts = []string{"0", "a", "b"} }, "100+0 copy [b 0]@7 commit", ""},
		"its part has been rewritten": {func(f *facts) { copying(f); f.table.Parts = []string{"a", "c"} }, "100+0 copy [c]@0 compare sweep commit", ""},
	} {
		table := manifest.PostgresTable{Membership: "m", Key: "k", Shape: "s", Columns: 2, Parts: []string{"a", "b"}}
		f := facts{
			tables.Window{System: "sys", Slot: "slot", Confirmed: 100, End: 200, Flushed: 200},
			state{Cursor: &manifest.Postgres{System: "sys", Slot: "slot", Position: 100, Last: manifest.PostgresCommit{LSN: 90, Micros: 1}, Table: table}},
			tables.Fingerprint{PostgresTable: table, Definition: &catalog.Table{}, ShapeOf: func(int) string { return "s" }},
		}
		c.change(&f)
		p := planOf(&f.Window, f.state, f.table)
		if got := describe(p); got != c.want || !strings.Contains(p.Gap, c.gap) || (p.Gap == "") != (c.gap == "") {
			t.Errorf("%s: got %q and the gap %q, want %q and %q", name, got, p.Gap, c.want, c.gap)
		}
	}
}

func describe(p plan) string {
	if p.IsAhead {
		return "ahead"
	}
	job := p.Next.Copy
	text := fmt.Sprintf("%d+%d", uint64(p.Next.Position), p.Next.Changes)
	words := []string{fmt.Sprintf(" copy %v@%d", job.Parts, job.Row), " compare", " sweep", " commit", " rekey"}
	for i, holds := range []bool{job.IsActive, job.Compares, job.Sweeps, p.MustCommit, p.Rekeys} {
		if holds {
			text += words[i]
		}
	}
	return text
}
