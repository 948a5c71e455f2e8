package iceberg

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/iceberg-go"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/publish"
)

// add appends messages, as "a=1", in one segment, and publishes them.
func (o *ownedTable) add(messages ...string) publish.Result {
	o.Helper()
	for i, m := range messages {
		messages[i] = fmt.Sprintf("0:%d %s", o.entry, m)
		o.entry++
	}
	o.Add(messages...)
	_, err := compactor.Run(context.Background(), o.Topic.Topic, compactor.Job{})
	o.Must(err)
	result, err := o.publish(false)
	o.Must(err)
	return result
}

func (o *ownedTable) latest() *publish.Snapshot {
	o.Helper()
	s, err := o.log.Latest(context.Background())
	o.Must(err)
	return s
}

func TestEachVectorHasAFileThatStaysWhileItIsNeeded(t *testing.T) {
	o := newOwnedTable(t)
	o.Set("segment_bytes=32KiB") // each file fills most of a segment, so none is joined or split
	for file := range 3 {
		var messages []string
		for row := range 5 * collectEvery {
			messages = append(messages, fmt.Sprintf("k%d-%d=%s", file, row, strings.Repeat("x", 500)))
		}
		o.add(messages...)
	}
	for row := range collectEvery { // one of these commits collects
		o.add(fmt.Sprint("k0-", row), fmt.Sprint("k1-", row), fmt.Sprint("k2-", row))
		s, exists, vectors := o.latest(), o.keys(), make(map[string]bool)
		for _, f := range s.Files {
			if exists[f.Vector.Key] {
				vectors[f.Vector.Key] = true
			}
		}
		list := s.Own.(*state).metadata.CurrentSnapshot().ManifestList
		if len(vectors) != 3 || s.IsAltered || !strings.Contains(list, "/snap-2.") {
			t.Fatalf("update %d has the vectors %v and the list %s; altered: %t", row, vectors, list, s.IsAltered)
		}
	}
	_, err := o.publish(true)
	o.Must(err)
	left := 0
	for key := range o.keys() {
		if strings.HasSuffix(key, ".puffin") {
			left++
		}
	}
	if left != 3 {
		t.Errorf("a purge leaves %d vectors, want 3", left)
	}
}

func TestAReservedNameIsRenamedAndKeepsItsNumberAndComment(t *testing.T) {
	was := iceberg.NewSchema(0, iceberg.NestedField{ID: 7, Name: "_deleted", Type: iceberg.PrimitiveTypes.Int64, Doc: "comment", Required: true})
	var fields []arrow.Field
	for _, name := range []string{"_deleted", "_Pos", "_POS_", "_change_type"} {
		fields = append(fields, arrow.Field{Name: name, Type: arrow.PrimitiveTypes.Int64})
	}
	var got []string
	for _, f := range newSchema(was, number(was, 7, arrow.NewSchema(fields, nil))).Fields() {
		got = append(got, strings.TrimSpace(fmt.Sprintln(f.ID, f.Name, f.Doc)))
	}
	if want := []string{"7 _deleted_ comment", "8 _Pos__", "9 _POS_", "10 _change_type"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := fmt.Sprint(requiredColumns(was)); got != "[[_deleted_]]" {
		t.Errorf("%s are checked for nulls", got)
	}
}

func TestAFileIsWrittenAgainWhenTheNameOfItsColumnPassesToAnotherField(t *testing.T) {
	o := newOwnedTable(t)
	o.Set("segment_bytes=1KiB")
	padding := strings.Repeat("x", 900)
	if r := o.add(fmt.Sprintf(`a={"_deleted":1,"text":%q}`, padding)); !strings.Contains(r.Surprises, "_deleted is called _deleted_") {
		t.Errorf("got the warning %q", r.Surprises)
	}
	if r := o.add(fmt.Sprintf(`b={"other":2,"text":%q}`, padding)); r.Wrote.Rows != 1 || r.Surprises != "" {
		t.Errorf("a new column gives %+v, want one written row and no warning", r)
	}
	first := o.latest().Files
	if r := o.add(fmt.Sprintf(`c={"_deleted":2,"_deleted_":3,"text":%q}`, padding)); !strings.Contains(r.Surprises, "_deleted is called _deleted__ and no longer _deleted_") {
		t.Errorf("got the warning %q", r.Surprises)
	}
	for _, f := range o.latest().Files {
		if slices.ContainsFunc(first, func(old *publish.File) bool { return old.Path == f.Path }) {
			t.Errorf("%s stays, and gives _deleted_ the values of _deleted", f.Path)
		}
	}
}
