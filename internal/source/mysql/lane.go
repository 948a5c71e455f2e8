package mysql

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/values"
)

// cause is why a table is stale.
type cause int

const (
	byDDL cause = iota
	byMisfit
	byStatement
	byPartialImage
	byLabel
	byXARows
	byCascade
	byXACommit
	byParentDDL
	byUnguardedKey
	causeCount
)

// causes says what each means for a topic.
var causes = [causeCount]struct {
	reason string

	endsDefinition bool // the later row images cannot be read with the topic's definition
	missesWrites   bool // the log lacks changes, whether a comparison finds any or not
}{
	byDDL:          {"a statement may have altered, truncated or replaced the table", true, false},
	byMisfit:       {"some changes have other columns than the table had", true, true},
	byStatement:    {"the log has a statement in place of its rows, or rows that were rolled back", false, true},
	byPartialImage: {"a session has logged only parts of rows", false, true},
	byLabel:        {"a row has a label with a question mark, which may stand for another character", false, true},
	byXARows:       {"an XA transaction has changed rows", false, true},
	byCascade:      {"a foreign key may have deleted or updated rows, which the server does not log", false, false},
	byXACommit:     {"an XA transaction was committed", false, false},
	byParentDDL:    {"a table that its foreign keys depend on was altered", false, false},
	byUnguardedKey: {"no index keeps its key unique", false, false},
}

// lane is what one reading of the log has for one table.
type lane struct {
	// From the cursor that was loaded. changes is nil if there is none, or if the log does not continue it.
	from    *cursor
	changes *changeLog
	lost    string // why the log does not continue the cursor, or ""

	stale    [causeCount]gtid.ID // the last transaction after the cursor with each cause; zero: none
	endedAt  gtid.ID             // the first one that has ended the definition. changes has nothing from there on
	hasSkips bool                // the table has had changes since
	hasMasks bool                // it has had changes after a cascade that can hide what that did
	newNames map[string]bool     // the tables that a RENAME has named since one has named this table; nil if none has

	renames          [][]rename // of columns, for each statement
	mayBeReplaced    bool       // by another table, whose migration the lane has not seen
	hasHiddenUpdates bool       // a cascade may have updated rows

	// For the snapshot. overlap is nil if the table is not read in it.
	overlap    *changeLog
	isSpoiled  bool // the overlap makes the table stale
	isOutdated bool // DDL may have followed the last reading of the catalog
}

func (l *lane) hasEnded() bool { return l.endedAt != gtid.ID{} }

// follows reports whether the topic lacks a transaction.
func (l *lane) follows(id gtid.ID) bool { return l.changes != nil && !l.from.position.Has(id) }

// lose gives the changes up.
func (l *lane) lose(why string) { *l = lane{from: l.from, lost: why} }

// causesAfter returns those that a position lacks.
func (l *lane) causesAfter(position gtid.Set) (found []cause) {
	for c, id := range l.stale {
		if id != (gtid.ID{}) && !position.Has(id) {
			found = append(found, cause(c))
		}
	}
	return found
}

// changeLog has row images that one definition can read, in the order of the log.
type changeLog struct {
	definition *catalog.Definition
	columns    []values.Column
	labelled   []int // the columns whose labels may be unknown
	key        []int

	queue  *database.Queue
	images []*values.Image

	count, bytes int64
	firstMicros  int64
	last         gtid.ID

	before, after [][]byte
	room          []byte
}

func newChangeLog(d *catalog.Definition, spool *database.Spool) *changeLog {
	l := &changeLog{definition: d, queue: spool.NewQueue()}
	for i, c := range d.Columns {
		typ, _ := values.Parse(c.Type, c.Charset) // Define has checked it
		l.columns = append(l.columns, typ)
		if typ.MayHideLabels() {
			l.labelled = append(l.labelled, i)
		}
	}
	for _, name := range d.Key {
		l.key = append(l.key, catalog.Find(d.Columns, name))
	}
	return l
}

// hasChangesAfter reports whether a position lacks any of them. l can be nil.
func (l *changeLog) hasChangesAfter(position gtid.Set) bool {
	return l != nil && l.count > 0 && !position.Has(l.last)
}

// changeHeader comes before the images of an event in a queue.
type changeHeader struct {
	txn    uint64 // its index in feed.sequence
	micros int64
	stamp  int64
	action server.Action
	image  int // its index in changeLog.images
	count  int // of its changes
}

func (h *changeHeader) appendTo(dst []byte) []byte {
	for _, n := range [...]uint64{h.txn, uint64(h.micros), uint64(h.stamp), uint64(h.action), uint64(h.image), uint64(h.count)} {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func cutHeader(message []byte) (h changeHeader, images []byte) {
	next := func() uint64 {
		n, size := binary.Uvarint(message)
		message = message[size:]
		return n
	}
	h = changeHeader{next(), int64(next()), int64(next()), server.Action(next()), int(next()), int(next())}
	return h, message
}

// add keeps an event, or returns why the table is stale. With an unguarded key it may do both.
func (l *changeLog) add(e *server.RowsEvent, txn server.Txn, index uint64) (_ cause, isStale bool, _ error) {
	image := l.imageOf(e)
	switch {
	case image == nil:
		return byMisfit, true, nil
	case e.IsPartial:
		return byPartialImage, true, nil
	}
	images, err := e.Images()
	if err != nil {
		return 0, false, err
	}
	h := changeHeader{txn: index, micros: txn.Micros, stamp: txn.Stamp, action: e.Action, image: len(l.images) - 1}
	hasNewKeys := e.Action == server.Insert
	for rest := images; len(rest) > 0; h.count++ {
		if e.Action == server.Update {
			rest, err = image.Cut(rest, l.before)
		}
		if err == nil {
			rest, err = image.Cut(rest, l.after)
		}
		if err != nil {
			return byMisfit, true, nil
		}
		if l.hidesLabel(image, l.after, e.Action == server.Delete) || (e.Action == server.Update && l.hidesLabel(image, l.before, true)) {
			return byLabel, true, nil
		}
		hasNewKeys = hasNewKeys || (e.Action == server.Update && l.definition.IsUnguarded && differIn(l.key, l.before, l.after))
	}

	if l.count == 0 {
		l.firstMicros = txn.Micros
	}
	l.count, l.bytes, l.last = l.count+int64(h.count), l.bytes+int64(len(images)), txn.ID
	message := append(h.appendTo(l.room[:0]), images...)
	if len(message) <= database.ChunkBytes {
		l.room = message
	}
	return byUnguardedKey, hasNewKeys && l.definition.IsUnguarded, l.queue.Add(message)
}

// imageOf returns the last of l.images, which is that of an event, or nil if the event does not fit the definition. The log may have
// further columns, which are those of hidden indexes.
func (l *changeLog) imageOf(e *server.RowsEvent) *values.Image {
	if last := len(l.images) - 1; last >= 0 && l.images[last].Is(e.Types, e.Meta) {
		return l.images[last]
	}
	image := values.NewImage(e.Types, e.Meta)
	if image == nil {
		return nil
	}
	for i := range l.columns {
		if !image.Fits(i, &l.columns[i]) {
			return nil
		}
	}
	l.images = append(l.images, image)
	l.before, l.after = make([][]byte, image.Width()), make([][]byte, image.Width())
	return image
}

func (l *changeLog) hidesLabel(image *values.Image, row [][]byte, isOnlyKey bool) bool {
	for _, at := range l.labelled {
		if isOnlyKey && !slices.Contains(l.key, at) {
			continue
		}
		if _, err := image.Cell(at, &l.columns[at], row[at], &l.room); errors.Is(err, values.ErrLabel) {
			return true
		}
	}
	return false
}

// differIn reports whether two images differ in one of some columns.
func differIn(columns []int, before, after [][]byte) bool {
	for _, at := range columns {
		if at >= len(before) || (before[at] == nil) != (after[at] == nil) || !bytes.Equal(before[at], after[at]) {
			return true
		}
	}
	return false
}
