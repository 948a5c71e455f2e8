package jobs

import (
	"context"
	"iter"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// keyLog is what the log has of one key. A life is the time for which one row has the key: from its insert through its delete.
type keyLog struct {
	starts   []segments.Position // the entry at which each life begins
	messages []loggedMessage     // those that can be a half of a move

	isUnsure bool // a change has come after a later one, or messages may be missing, so the lives may be wrong

	isDeleted bool
	deletedIn segments.Position // with fold=partial, a delete and a value in one entry are an update
	newest    segments.ChangeID
	seen      map[changeOfKey]bool
	wasResent bool // the last message; a stray delete counts, too
}

type changeOfKey struct {
	id   segments.ChangeID
	kind segments.Kind
}

// loggedMessage has no value.
type loggedMessage struct {
	segments.Message
	life life

	beginsLife bool

	// isStray says that it is a late delete from a time at which the key had no row in the log. A resent TRUNCATE leaves one
	// under each key that was inserted after its first copy. It ends no life, and makes the lives unsure only as a half of a move.
	isStray bool
}

type life struct {
	key    string
	number int // among those of the key
}

func hasID(m *segments.Message) bool { return m.Change != segments.ChangeID{} }

// add takes the next message. mayFollowGap says that the ones before it may have been compacted away.
func (l *keyLog) add(m *segments.Message, mayFollowGap bool) {
	deletes := m.Kind == segments.KindTombstone
	l.isUnsure = l.isUnsure || (mayFollowGap && !deletes && len(l.starts) > 0)
	followsResent := l.wasResent && deletes && !hasID(m) // the null after a delete event
	l.wasResent = l.seen[changeOfKey{m.Change, m.Kind}]
	if l.wasResent || followsResent {
		return
	}
	if hasID(m) {
		l.seen[changeOfKey{m.Change, m.Kind}] = true
		if next, isStray := l.lifeBegunAfter(m); deletes && isStray {
			l.messages = append(l.messages, loggedMessage{Message: m.Clone(), life: next, isStray: true})
			l.wasResent = true
			return
		}
		l.isUnsure = l.isUnsure || m.Change.Compare(l.newest) < 0
		l.newest = m.Change
	}
	entry := m.Position.EntryPosition()
	isInsert := !deletes && l.isDeleted && l.deletedIn != entry
	beginsLife := isInsert || len(l.starts) == 0
	if beginsLife {
		l.starts = append(l.starts, entry)
	}
	// The insert of a move need not begin a life: a snapshot may have brought its row before.
	if beginsLife || deletes || hasID(m) || m.BatchSize == 2 {
		header := m.Clone()
		header.Value = nil
		l.messages = append(l.messages, loggedMessage{Message: header, life: life{string(m.Key), len(l.starts) - 1}, beginsLife: beginsLife})
	}
	if deletes && !l.isDeleted {
		l.deletedIn = entry
	}
	l.isDeleted = deletes
}

// lifeBegunAfter returns the life that the database has begun with its next change of the key after m. It returns false if the log
// lacks that change, or if it is no insert.
func (l *keyLog) lifeBegunAfter(m *segments.Message) (life, bool) {
	if m.Change.Compare(l.newest) >= 0 {
		return life{}, false
	}
	for i := range l.messages {
		if next := &l.messages[i]; !next.isStray && next.Change.Compare(m.Change) >= 0 {
			isInsert := next.beginsLife && next.Kind != segments.KindTombstone
			return next.life, isInsert && next.Change != m.Change
		}
	}
	return life{}, false
}

// readLogs adds the logs of the keys that are not there yet. It uses the key indexes.
func (s *speller) readLogs(ctx context.Context, logs map[string]*keyLog, keys []string) error {
	var digests []segments.Digest
	for _, key := range keys {
		if logs[key] == nil {
			logs[key] = &keyLog{seen: make(map[changeOfKey]bool)}
			digests = append(digests, s.topic.Hasher().Digest([]byte(key)))
		}
	}
	if len(digests) == 0 {
		return nil
	}
	slices.SortFunc(digests, segments.Digest.Compare)
	read := func(file *segments.File) iter.Seq2[segments.Message, error] { return file.MessagesOf(ctx, digests) }
	return s.eachLogged(ctx, read, func(m *segments.Message) {
		isTrimmed := s.history == nil && !m.Position.EntryPosition().After(s.newest.RetainedAfter)
		logs[string(m.Key)].add(m, isTrimmed)
	})
}

func headersOf(ctx context.Context, file *segments.File) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		for rows, err := range file.ScanAll(ctx, segments.Headers) {
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			for i := range rows.Len() {
				if !yield(rows.Message(i), nil) {
					return
				}
			}
		}
	}
}

// readSegment yields some messages of a segment, in order.
type readSegment func(*segments.File) iter.Seq2[segments.Message, error]

// eachLogged calls do with the messages that read finds in the log, in order. The history supplies those that were trimmed, or
// else the compacted segments.
func (s *speller) eachLogged(ctx context.Context, read readSegment, do func(*segments.Message)) (err error) {
	trimmed, last := segments.Range{After: segments.None, Through: s.newest.RetainedAfter}, segments.None
	ifTrimmed := func(m *segments.Message) {
		if trimmed.Contains(m.Position) {
			last = m.Position
			do(m)
		}
	}
	switch {
	case trimmed.IsEmpty():
	case s.history != nil:
		history := s.ofHistory()
		err = history.eachLogged(ctx, read, ifTrimmed)
		s.hasUnreadSegment = s.hasUnreadSegment || history.hasUnreadSegment
	default:
		err = s.eachMessage(ctx, s.newest.Compacted(ctx, trimmed), read, ifTrimmed)
	}
	if err != nil {
		return err
	}
	return s.eachMessage(ctx, s.newest.Originals(ctx, manifest.All), read, func(m *segments.Message) {
		if m.Position.After(last) {
			do(m)
		}
	})
}

// eachMessage calls do with the messages that read finds in some segments.
func (s *speller) eachMessage(ctx context.Context, list iter.Seq2[*manifest.Segment, error], read readSegment, do func(*segments.Message)) error {
	search := func(segment *manifest.Segment) error {
		file, err := s.topic.OpenSegment(ctx, segment)
		if err != nil {
			return err
		}
		for m, err := range read(file) {
			if err != nil {
				return err
			}
			m.Change = record.UniqueID(&m) // any other id would link keys that have nothing in common
			do(&m)
		}
		return nil
	}
	for segment, err := range list {
		if err != nil {
			return err
		}
		if segment.Object == "" {
			continue
		}
		if err := search(segment); isUnreadable(err) {
			s.hasUnreadSegment = true
			s.log.Warn("a segment cannot be searched for earlier keys of the rows", "topic", s.topic.Name(), "err", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}
