package delta

import (
	"context"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/store/staged"
)

// A log that has lost its last commits is a valid older log, and engines show old rows without an error. So
// each commit leaves a witness outside the log, and deletes the witness of the commit before:
//
//	_ledgerfold/<version>.<id of the table>
//
// Engines and their VACUUM ignore folders that begin with an underscore. A missing witness means nothing.

const witnessFolder = "_ledgerfold/"

// witness says that a table has had a version.
type witness struct {
	version int64
	table   string
}

func (w witness) key() string { return fmt.Sprintf("%s%020d.%s", witnessFolder, w.version, w.table) }

// parseWitness reports whether a key is that of a witness.
func parseWitness(key string) (w witness, ok bool) {
	_, err := fmt.Sscanf(key, witnessFolder+"%20d.%36s", &w.version, &w.table)
	return w, err == nil && w.key() == key
}

// IsWitness reports whether a key shows that this package has committed to the table in its folder.
func IsWitness(key string) bool {
	_, ok := parseWitness(key)
	return ok
}

func (t *Table) witnesses(ctx context.Context) (all []witness, err error) {
	for e, err := range t.Objects.List(ctx, witnessFolder, "") {
		if err != nil {
			return nil, err
		}
		if w, ok := parseWitness(e.Key); ok {
			all = append(all, w)
		}
	}
	return all, nil
}

// leaveWitness records a version that was just committed. The commit counts whether or not this succeeds, and
// a witness that stays behind is collected later.
func (t *Table) leaveWitness(ctx context.Context, w witness) {
	ctx = staged.With(ctx)
	err := t.Objects.Put(ctx, w.key(), strings.NewReader("\n"))
	if err == nil && w.version > 0 {
		_ = t.Objects.Delete(ctx, witness{w.version - 1, w.table}.key())
	}
}
