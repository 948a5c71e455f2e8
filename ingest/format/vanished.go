package format

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/record"
)

// vanished are the keys whose last event is an update of MongoDB without its document. By default Debezium looks
// a document up after its update, and finds none if it was deleted meanwhile. Then the delete follows, and the
// update does not matter. With capture.mode=change_streams no update has its document, and nothing follows.
type vanished map[string]struct{}

// maxVanished is how many documents can wait for their deletes.
const maxVanished = 1_000_000

const sendDocuments = "set capture.mode=change_streams_update_full for the connector, and take a new snapshot"

func (v vanished) add(key []byte) error {
	if v[string(key)] = struct{}{}; len(v) > maxVanished {
		return record.WrongInput{Err: fmt.Errorf(`more than %d documents were updated without "after", and not deleted; %s`, maxVanished, sendDocuments)}
	}
	return nil
}

// warn tells of the keys that are left at the end of an input.
func (v vanished) warn(warn func(string)) {
	if len(v) > 0 && warn != nil {
		warn(fmt.Sprintf(`%d documents of MongoDB keep their older values, because their updates have no "after", such as %s. `+
			"If they were deleted, their deletes follow. Otherwise %s", len(v), quote(slices.Min(slices.Collect(maps.Keys(v)))), sendDocuments))
	}
}
