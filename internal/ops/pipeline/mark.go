package pipeline

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/staged"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// mark is what a cycle leaves for the next one about a topic. It only saves work and orders it: without a
// mark, each job finds out by itself what is left to do. All of it is in the key of an object, so one listing
// reads the marks of a thousand topics:
//
//	sync/<kind of table>/<escaped name>/<version>.<turn>.<kept>.<verified>.<due>.<source>.<read>.<settled>.<table>.<named>.<named by>
type mark struct {
	version uint64 // that the topic had

	turn     instant // when its last turn began
	kept     instant // when it was last trimmed and collected
	verified instant
	due      instant // when rows expire, or its table has old files; 0: never

	source  uint64 // see source.id
	read    uint64 // digest of that version, and of a state of the match that it has whole; or 0
	settled uint64 // digest of that version and of its table, if it is compacted and published; or 0, or updatePending
	table   uint64 // 1 + the version with which the log of its table ended then; 0: not known

	named   settingSet // by the sync file, at the last turn
	namedBy uint64     // see task.fileID
}

// updatePending is set when a cycle hit its deadline before it could compact and publish. The next cycle does that first.
const updatePending = 1

// instant is a time in milliseconds since 1970.
type instant uint64

func instantOf(t time.Time) instant { return instant(max(0, t.UnixMilli())) }

// isOlder reports whether at least age has passed. A time far ahead is that of a wrong clock, and must not put
// work off.
func (i instant) isOlder(age time.Duration, now time.Time) bool {
	passed := now.Sub(time.UnixMilli(int64(i)))
	return age != time.Duration(manifest.Forever) && (passed >= age || passed < -time.Hour)
}

const markFormat = "%016x.%016x.%016x.%016x.%016x.%016x.%016x.%016x.%016x.%x.%x"

// oldMarkFields is the number of fields that release 0.3.0 writes. It ignores further ones.
const oldMarkFields = 8

func (m mark) String() string {
	return fmt.Sprintf(markFormat, m.version, m.turn, m.kept, m.verified, m.due, m.source, m.read, m.settled, m.table, m.named, m.namedBy)
}

// marks are those of one topic. Cycles that run at once can leave several, and the last one counts.
type marks struct {
	mark
	keys []string
}

// listMarks returns the marks in a folder, by the folders of their topics.
func listMarks(ctx context.Context, store objstore.Store, folder string) (map[string]marks, error) {
	all := make(map[string]marks)
	for e, err := range store.List(ctx, folder, "") {
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", folder, err)
		}
		var m mark
		topic, name := path.Split(e.Key)
		fields, _ := fmt.Sscanf(name, markFormat, &m.version, &m.turn, &m.kept, &m.verified, &m.due, &m.source, &m.read, &m.settled, &m.table, &m.named, &m.namedBy)
		if fields >= oldMarkFields {
			all[topic] = marks{m, append(all[topic].keys, e.Key)}
		}
	}
	return all, nil
}

// save makes the mark the only one in the folder of its topic.
func (m *marks) save(ctx context.Context, store objstore.Store, folder string) error {
	ctx = staged.With(ctx)
	key := folder + m.String()
	if !slices.Contains(m.keys, key) {
		if err := store.Put(ctx, key, strings.NewReader("\n")); err != nil && !errors.Is(err, objstore.ErrExists) {
			return fmt.Errorf("put a mark in %s: %w", folder, err)
		}
	}
	for _, old := range m.keys {
		if old != key {
			if err := store.Delete(ctx, old); err != nil {
				return fmt.Errorf("delete a mark in %s: %w", folder, err)
			}
		}
	}
	m.keys = []string{key}
	return nil
}
