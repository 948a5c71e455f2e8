package source

import (
	"errors"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/append/reading"
)

// Nothing is stored until each column to drop was found, since its name may be misspelled. A new Avro schema forces an early
// commit, which would be refused for good if such a column only comes later. The import then reads on as a search, through the end of its
// segment. A search commits nothing. If it finds the columns, the import begins again with that knowledge.

// foundDropped ends a search. It has the names to drop that were found.
type foundDropped []string

func (foundDropped) Error() string {
	return "the columns to drop were found, so the import begins again"
}

// BeginsAgain reports whether the error of an import only ends a search, so that the import is repeated at once.
func BeginsAgain(err error) bool { return errors.As(err, new(foundDropped)) }

// beginSearch makes the import a search if it could not commit now, and reports whether it is one. A pipe cannot be read twice, so only
// the import of a broker searches.
func (t *Import) beginSearch() bool {
	scheme, _, isURL := strings.Cut(t.From, "://")
	isBroker := isURL && (strings.HasPrefix(scheme, "kafka") || strings.HasPrefix(scheme, "pulsar"))
	t.isSearching = t.isSearching || (isBroker && t.Saved.CheckDropped(t.choice) != nil)
	return t.isSearching
}

// mayStore returns an error if the rows that were read in some way must not be stored.
func (t *Import) mayStore(choice reading.Choice) error {
	if err := t.Saved.CheckDropped(choice); err != nil || !t.isSearching {
		return err
	}
	_, found := t.Saved.Findings().Known()
	return foundDropped(found)
}
