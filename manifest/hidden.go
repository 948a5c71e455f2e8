package manifest

import (
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/hidden"
)

// The hidden records that this package owns.
var (
	readingRecord = hidden.Text("reading")
	bindingRecord = hidden.Text("sync")
	typesRecord   = hidden.ManifestJSON[types]("types")

	// outOfOrderRecord is stored once an append had Reading.IsOutOfOrder. It stays, as those rows do in the log.
	outOfOrderRecord = hidden.Text("out_of_order")
)

// erasureRecord has where the merged sources of a topic stood at an erasure. Other cursors record that themselves; see Source.Erasures.
func erasureRecord(in Version) hidden.Record[[]Merged] {
	return hidden.ManifestJSON[[]Merged](fmt.Sprint("erasure:", uint64(in)))
}

func (m *Manifest) hiddenItems(ctx context.Context) hidden.Getter {
	return func(name string) (hidden.Item, bool, error) {
		s, isStored, err := m.Source(ctx, name)
		return hidden.Item{Name: name, Revision: s.Lines, Text: s.Origin}, isStored, err
	}
}

// hiddenSource returns the source that stores a value of a record which has no revisions.
func hiddenSource[T any](r hidden.Record[T], value T) (Source, error) {
	item, err := r.Item(value, 1)
	return Source{Name: item.Name, Lines: item.Revision, Origin: item.Text}, err
}

func textSource(r hidden.Record[string], text string) Source {
	s, _ := hiddenSource(r, text) // a text needs no encoding
	return s
}
