package logical

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// lane is one table's part of the stream.
type lane struct {
	table  *catalog.Table
	record *catalog.Record // what the topic remembers of it, or nil
	from   manifest.LSN    // the topic has the transactions that commit before it

	// queue has the changes, each behind the Begin of its transaction and the Relation that describes it. It is nil without any.
	queue          *database.Queue
	changes, bytes int64
	first, last    manifest.PostgresCommit // of the queue
	before         manifest.PostgresCommit // the last transaction before from that the stream has had

	// The queue is divided into sections; see sections.go.
	sections    []*section // that have ended
	endedChunks int        // which these have
	open        *section

	// These are nil unless sections are decoded while they arrive; see early.go.
	sectionBytes int // if it is less than the constant; 0 otherwise
	decodeEarly  func(s *section, buffered database.Framed)
	earlyDecoder *runDecoder

	// misfit is the last transaction that shows what the catalog no longer does, or 0: other columns or another key, a partition that has come
	// and gone, a label of an enum, or that the table was a partition itself. The table then needs a repair, as it does for a new row that
	// lacks values.
	misfit manifest.LSN

	isRemembered bool // see fingerprint
	hasParent    bool // the table has become a partition, so the changes under its parent's name are not for this topic

	// wasDiverted says that changes before from have arrived under the name of a table that their partition has left since, and that this
	// is one of the two. Then before does not tell what the topic has got.
	wasDiverted bool

	// The partitions in former have left the table. Those in taken are the ones whose changes are queued although they arrive under
	// their own OIDs. hasFormerChanges says that the window has a change of a former partition, which may have come after it left.
	former, taken    []uint32
	hasFormerChanges bool

	isPartitioned bool
	writes        partWrites // only if it is

	misnamed     map[string]bool // see layout.misnamed; of all changes in the queue
	relabeled    map[string]bool // the columns in which one of them may have a former label of an enum
	mayShareKeys bool            // one of them does not show that the key was unique; see layout.IsKeyUnique

	truncates // see truncate.go

	described map[uint32]*relation // what the queue last said of each OID
}

// relation is a Relation message.
type relation struct {
	message     []byte
	fits        bool // see layout.fits
	misnamed    []string
	nameBytes   int  // see layout
	isKeyUnique bool // likewise
	tellsRow    bool // an update or a delete says which row it has changed

	enums []snapshot.Field // the columns that have labels
}

// noteFormerLabels reports whether a change may have a label that was renamed since, and notes the columns with one.
func (l *lane) noteFormerLabels(rel *relation, m *pgoutput.Message, by pgoutput.Xid) (hasAny bool) {
	for _, row := range [...][]pgoutput.Value{m.Old, m.New} {
		for i := range rel.enums {
			if f := &rel.enums[i]; f.At < len(row) && f.Type.MayHaveFormerLabel(row[f.At].Text, by) {
				l.relabeled[f.Name] = true
				hasAny = true
			}
		}
	}
	return hasAny
}

// router divides a stream among the lanes of its tables.
type router struct {
	spool *database.Spool
	types pgtype.Definitions

	decodeNames func(*pgoutput.Message) error // may be nil

	lanes map[uint32][]*lane // by the OIDs of their tables and partitions

	watching map[uint32][]*lane // by the OIDs of their former partitions

	// A dropped table may have had a partition that no cycle has seen, and only the names of the columns tell whose its changes are.
	exists  func(oid uint32) bool // in the catalog
	dropped []*lane               // of partitioned tables
	unseen  map[uint32][]*lane    // some of those, by the OID of such a partition

	relations map[uint32]*relation // the latest for each OID
	describes uint32               // OID of the message before if that was a Relation, else 0
	begin     []byte               // of the transaction that is arriving; empty between two
	commit    manifest.PostgresCommit
	xid       pgoutput.Xid
	message   pgoutput.Message
}

func newRouter(s *database.Spool, types pgtype.Definitions) *router {
	return &router{
		spool: s, types: types, relations: make(map[uint32]*relation),
		lanes: make(map[uint32][]*lane), watching: make(map[uint32][]*lane), unseen: make(map[uint32][]*lane),
	}
}

func (r *router) add(l *lane) {
	l.isPartitioned = l.table.IsPartitioned()
	l.writes = newPartWrites()
	if l.isRemembered && l.isPartitioned {
		r.dropped = append(r.dropped, l)
	}
	r.lanes[l.table.OID] = append(r.lanes[l.table.OID], l)
	for _, part := range l.table.Parts {
		if part.OID != l.table.OID {
			r.lanes[part.OID] = append(r.lanes[part.OID], l)
		}
	}
	for _, oid := range l.taken {
		r.lanes[oid] = append(r.lanes[oid], l)
	}
	for _, oid := range l.former {
		r.watching[oid] = append(r.watching[oid], l)
	}
}

// messages is a server.Stream.
type messages interface {
	Next() (message []byte, passed manifest.LSN, _ error)
}

// read routes the transactions that commit before end, and returns end. It returns an earlier position if isEnough says so between two
// transactions, but only one that takes each lane forward.
func (r *router) read(stream messages, end manifest.LSN, isEnough func() bool) (reached manifest.LSN, _ error) {
	least := r.firstProgress(end)
	var stall stall
	for {
		data, passed, err := stream.Next()
		if err == nil && data != nil {
			passed, err = r.route(data)
		}
		if err != nil {
			return 0, err
		}
		isBetween := len(r.begin) == 0 || data != nil && r.message.Kind == pgoutput.Begin
		switch {
		case !isBetween:
		case passed >= end:
			return end, nil
		case passed >= least && (isEnough() || data == nil && stall.isAt(passed, end)):
			return passed, nil
		}
	}
}

// firstProgress returns the least position that takes each lane forward, of those that begin before end.
func (r *router) firstProgress(end manifest.LSN) (furthest manifest.LSN) {
	for _, lanes := range r.lanes {
		for _, l := range lanes {
			if l.from < end {
				furthest = max(furthest, l.from+1)
			}
		}
	}
	return furthest
}

// stall notices that the end of the log lies inside a record. Postgres flushes whole pages, and the rest of such a record may be
// flushed only much later. No commit waits for it.
type stall struct {
	at    manifest.LSN
	since time.Time
}

func (s *stall) isAt(passed, end manifest.LSN) bool {
	const pageBytes, patience = 8192, time.Second
	if passed != s.at {
		s.at, s.since = passed, time.Now()
	}
	return end%pageBytes == 0 && end-passed < 16*pageBytes && time.Since(s.since) > patience
}

// route takes a message. For a Begin or a Commit it returns a position before which all transactions have arrived.
func (r *router) route(data []byte) (passed manifest.LSN, _ error) {
	m := &r.message
	if err := m.Parse(data); err != nil {
		return 0, fmt.Errorf("%w: %w", failure.ErrProtocol, err)
	}
	describes := r.describes
	r.describes = 0
	switch m.Kind {
	case pgoutput.Begin:
		r.begin, r.commit = append(r.begin[:0], data...), m.Commit
		r.xid = m.Xid
		return m.Commit.LSN, nil
	case pgoutput.Commit:
		r.begin = r.begin[:0]
		return m.End, nil
	case pgoutput.Relation:
		r.describes = m.Table
		return 0, r.describe(data)
	case pgoutput.Insert, pgoutput.Update, pgoutput.Delete:
		r.noteDiverted(describes, m.Table)
		for _, l := range r.unseen[m.Table] {
			l.misfit = r.commit.LSN
		}
		for _, l := range r.watching[m.Table] {
			l.hasFormerChanges = l.hasFormerChanges || r.commit.LSN >= l.from
		}
		for _, l := range r.lanes[m.Table] {
			// A change under the name of a partitioned table comes right behind the description of its partition, the first time.
			isOfPart := (describes == 0 || l.table.HasPart(describes)) && !slices.Contains(l.taken, m.Table)
			if l.isPartitioned && r.commit.LSN >= l.from {
				l.writes.note(cmp.Or(describes, m.Table), m, r.xid)
			}
			if err := r.addChange(l, data, isOfPart); err != nil {
				return 0, err
			}
		}
	case pgoutput.Truncate:
		return 0, r.addTruncate(data)
	}
	return 0, nil
}

// describe takes a Relation message.
func (r *router) describe(data []byte) error {
	m := &r.message
	lanes := r.lanes[m.Table]
	mayBeUnseen := len(lanes) == 0 && len(r.dropped) > 0 && !r.exists(m.Table)
	if len(lanes) == 0 && !mayBeUnseen {
		return nil
	}
	if r.decodeNames != nil {
		if err := r.decodeNames(m); err != nil {
			return err
		}
	}
	if mayBeUnseen {
		r.unseen[m.Table] = slices.DeleteFunc(slices.Clone(r.dropped), func(l *lane) bool { return !hasColumnsOf(m, l.table) })
		return nil
	}
	l := layoutOfRelation(m, lanes[0].table, lanes[0].record, r.types, nil)
	r.relations[m.Table] = &relation{
		message: bytes.Clone(data), fits: l.Fits, misnamed: l.Misnamed, isKeyUnique: l.IsKeyUnique, tellsRow: len(l.Key) > 0 || m.HasFullIdentity,
		nameBytes: l.NameBytes, enums: slices.DeleteFunc(l.Fields, func(f snapshot.Field) bool { return !f.Type.HasLabels() }),
	}
	return nil
}

// hasColumnsOf reports whether a Relation message has all columns of a table.
func hasColumnsOf(m *pgoutput.Message, t *catalog.Table) bool {
	var names []string
	for _, c := range m.Columns {
		names = append(names, c.Name)
	}
	return catalog.ContainsAll(names, t.ColumnNames())
}

// noteDiverted takes the OIDs of a description and of the change right behind it. If they belong to different tables, the described one
// was a partition of the other for a while, and its own lane lacks the changes of that time.
func (r *router) noteDiverted(described, changed uint32) {
	for _, l := range r.lanes[described] {
		switch {
		case l.table.HasPart(changed):
		case l.hasParent && r.commit.LSN >= l.from:
		case r.commit.LSN < l.from:
			l.wasDiverted = true
		default:
			l.misfit = r.commit.LSN
		}
	}
}

// enter makes a lane ready for a message of the transaction. It reports false if the topic has that transaction.
func (r *router) enter(l *lane) (isNew bool, _ error) {
	switch {
	case len(r.begin) == 0:
		return false, fmt.Errorf("%w: a change outside of a transaction", failure.ErrProtocol)
	case r.commit.LSN < l.from:
		l.before = r.commit
		return false, nil
	case l.queue == nil:
		l.queue, l.first = r.spool.NewQueue(), r.commit
		l.described, l.misnamed = make(map[uint32]*relation), make(map[string]bool)
		l.relabeled = make(map[string]bool)
	case l.last == r.commit:
		return true, nil
	}
	l.last = r.commit
	return true, l.add(r.begin)
}

func (r *router) addChange(l *lane, data []byte, isOfPart bool) error {
	if isNew, err := r.enter(l); !isNew || err != nil {
		l.wasDiverted = l.wasDiverted || !isOfPart
		return err
	}
	oid := r.message.Table
	rel := r.relations[oid]
	if rel == nil {
		return fmt.Errorf("%w: a change of %s before its description", failure.ErrProtocol, l.table.Name)
	}
	if l.described[oid] != rel {
		l.described[oid] = rel
		l.mayShareKeys = l.mayShareKeys || !rel.isKeyUnique
		for _, name := range rel.misnamed {
			l.misnamed[name] = true
		}
		if err := l.add(rel.message); err != nil {
			return err
		}
	}
	l.hasFormerChanges = l.hasFormerChanges || !isOfPart
	// An update that brings a row into a row filter arrives as an insert, and still lacks the unchanged large columns.
	lacksValues := r.message.Kind == pgoutput.Insert && slices.ContainsFunc(r.message.New, func(v pgoutput.Value) bool { return v.IsUnsent })
	hasFormerLabel := !l.isRemembered && l.noteFormerLabels(rel, &r.message, r.xid)
	if !rel.fits || !isOfPart || lacksValues || hasFormerLabel || r.message.Kind != pgoutput.Insert && !rel.tellsRow {
		l.misfit = r.commit.LSN
	}
	l.truncates.noteChange(&r.message, r.xid)
	l.changes++
	l.bytes += int64(len(data))
	if r.message.Kind == pgoutput.Delete {
		return l.add(data)
	}
	return l.addWithNames(data, rel.nameBytes)
}

// addTruncate queues a TRUNCATE for each lane of its tables and partitions, once.
func (r *router) addTruncate(data []byte) error {
	isQueued := make(map[*lane]bool)
	for _, oid := range r.message.Tables {
		for _, l := range r.lanes[oid] {
			isNew, err := r.enter(l)
			if err != nil {
				return err
			}
			if !isNew || isQueued[l] {
				continue
			}
			isQueued[l] = true
			l.truncates.note(l, r.message.Tables, r.xid)
			l.changes++
			if err := l.add(data); err != nil {
				return err
			}
		}
	}
	return nil
}

// hasChangesFrom reports whether a transaction in the queue commits at a position or later.
func (l *lane) hasChangesFrom(at manifest.LSN) bool { return l.queue != nil && l.last.LSN >= at }

// contradicts reports whether the stream, which began at confirmed, has had other transactions before from than a topic with a last one.
func (l *lane) contradicts(last manifest.PostgresCommit, confirmed manifest.LSN) bool {
	if last.Micros != 0 && last.LSN >= confirmed {
		return l.before != last
	}
	return l.before.LSN >= last.LSN
}
