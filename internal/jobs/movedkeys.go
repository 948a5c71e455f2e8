package jobs

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A row can have had several keys. An erasure of the new key alone would leave the history of the row, and one of the old key the
// row itself. So the erasure follows each move, which is a delete under the old key and a value under the new one:
//
//	a re-keying, or an UPDATE of a key in Postgres   they share an entry, and the delete has a producer of package primarykey
//	the same UPDATE through Debezium                 they share a change id
//	that of another database                         a header names the other key, or they share an entry
//
// An erasure removes all messages of a key. So it follows a move only if that cannot hit another row, and names the other keys.

// evidence says how a move is known.
type evidence int

const (
	byRekeying evidence = iota // all rows have moved at once, so the two keys stand for each other
	byUpdate                   // the keys belong to the same row only while they are not reused
	byHint                     // it may not be a move, or the key may be spelled otherwise
)

// move links a key that is erased to another one.
type move struct {
	evidence
	known, other string
	at           segments.Position // the entry of the half under the known key
}

// keyLog is what the log has of one key.
type keyLog struct {
	lives  []segments.Position // the entries at which a row has got the key
	halves []segments.Message  // its deletes and inserts, without their values

	isDeleted bool
	deletedIn segments.Position // with fold=partial, a delete and a value in one entry are an update
	newest    segments.ChangeID
}

func (l *keyLog) add(m *segments.Message) {
	if m.Change != (segments.ChangeID{}) {
		if m.Change.Compare(l.newest) <= 0 {
			return // it was sent again
		}
		l.newest = m.Change
	}
	entry, deletes := m.Position.EntryPosition(), m.Kind == segments.KindTombstone
	isInsert := !deletes && l.isDeleted && l.deletedIn != entry
	if len(l.lives) == 0 || isInsert {
		l.lives = append(l.lives, entry)
	}
	// Under a key that was deleted before the log begins, the first message can be an insert, too.
	if len(l.halves) == 0 || isInsert || deletes {
		half := m.Clone()
		half.Value = nil
		l.halves = append(l.halves, half)
	}
	if deletes && !l.isDeleted {
		l.deletedIn = entry
	}
	l.isDeleted = deletes
}

// followMoves adds to each key the other keys that its row has had. It returns those that may also belong to other rows.
func (s *speller) followMoves(ctx context.Context, keys []typedKey) (left []string, _ error) {
	owners := make(map[string]int) // the index in keys
	for i, k := range keys {
		for _, key := range k.meanings {
			owners[string(key)] = i
		}
	}
	logs := make(map[string]*keyLog)
	next := slices.Sorted(maps.Keys(owners))
	if err := s.readLogs(ctx, logs, next); err != nil {
		return nil, err
	}
	for len(next) > 0 {
		moves, err := s.findMoves(ctx, logs, next)
		if err != nil {
			return nil, err
		}
		others := make([]string, len(moves))
		for i, m := range moves {
			others[i] = m.other
		}
		if err := s.readLogs(ctx, logs, others); err != nil {
			return nil, err
		}
		next = nil
		for _, m := range moves {
			if _, isKnown := owners[m.other]; isKnown || len(logs[m.other].lives) == 0 {
				continue
			}
			if !m.isSafe(logs[m.known], logs[m.other]) {
				left = append(left, m.other)
				continue
			}
			owner := owners[m.known]
			owners[m.other] = owner
			keys[owner].meanings = append(keys[owner].meanings, []byte(m.other))
			next = append(next, m.other)
		}
	}
	slices.Sort(left)
	return slices.DeleteFunc(slices.Compact(left), func(key string) bool {
		_, isFollowed := owners[key]
		return isFollowed
	}), nil
}

// isSafe reports whether all messages of the other key are of the row that is erased.
func (m move) isSafe(known, other *keyLog) bool {
	switch m.evidence {
	case byRekeying:
		return !other.lives[len(other.lives)-1].After(m.at)
	case byUpdate:
		return len(known.lives) == 1 && len(other.lives) == 1
	}
	return false
}

// readLogs adds the logs of the keys that are not there yet. It uses the key indexes.
func (s *speller) readLogs(ctx context.Context, logs map[string]*keyLog, keys []string) error {
	var digests []segments.Digest
	for _, key := range keys {
		if logs[key] == nil {
			logs[key] = new(keyLog)
			digests = append(digests, s.topic.Hasher().Digest([]byte(key)))
		}
	}
	if len(digests) == 0 {
		return nil
	}
	slices.SortFunc(digests, segments.Digest.Compare)
	read := func(file *segments.File) iter.Seq2[segments.Message, error] { return file.MessagesOf(ctx, digests) }
	return s.eachLogged(ctx, read, func(m *segments.Message) { logs[string(m.Key)].add(m) })
}

// The headers in which Debezium names the other key of a move.
var otherKeyHeaders = []string{"__debezium.oldkey", "__debezium.newkey"}

// findMoves returns the moves from and to some keys. If there can be any, it reads the headers of the whole log.
func (s *speller) findMoves(ctx context.Context, logs map[string]*keyLog, keys []string) (moves []move, _ error) {
	byID, byEntry := make(map[segments.ChangeID][]*segments.Message), make(map[segments.Position]*segments.Message)
	for _, key := range keys {
		for i := range logs[key].halves {
			half := &logs[key].halves[i]
			if half.BatchSize == 2 {
				byEntry[half.Position.EntryPosition()] = half
			}
			if half.Change != (segments.ChangeID{}) {
				byID[half.Change] = append(byID[half.Change], half)
				continue
			}
			for _, p := range half.Properties {
				if slices.Contains(otherKeyHeaders, p.Key) {
					for _, other := range s.key(p.Value).meanings {
						moves = append(moves, move{byHint, key, string(other), half.Position.EntryPosition()})
					}
				}
			}
		}
	}
	if len(byID)+len(byEntry) == 0 {
		return moves, nil
	}
	link := func(how evidence, half, m *segments.Message) {
		if m.Key != nil && m.Kind != half.Kind && string(m.Key) != string(half.Key) {
			moves = append(moves, move{how, string(half.Key), string(m.Key), half.Position.EntryPosition()})
		}
	}
	read := func(file *segments.File) iter.Seq2[segments.Message, error] { return headersOf(ctx, file) }
	err := s.eachLogged(ctx, read, func(m *segments.Message) {
		for _, half := range byID[m.Change] {
			link(byUpdate, half, m)
		}
		half := byEntry[m.Position.EntryPosition()]
		if half == nil {
			return
		}
		first, second := half, m
		if m.Position.Before(half.Position) {
			first, second = m, half
		}
		switch {
		case first.Kind != segments.KindTombstone:
		case first.Producer.V == primarykey.Mover:
			link(byRekeying, half, m)
		case first.Producer.V == primarykey.Updater:
			link(byUpdate, half, m)
		case first.Change == (segments.ChangeID{}) && first.EventTime == second.EventTime:
			link(byHint, half, m)
		}
	})
	return moves, err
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
		err = s.ofHistory().eachLogged(ctx, read, ifTrimmed)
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
			s.log.Warn("a segment cannot be searched for earlier keys of the rows", "topic", s.topic.Name(), "err", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}
