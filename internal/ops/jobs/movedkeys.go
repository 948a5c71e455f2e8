package jobs

import (
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A row can have had several keys. An erasure of the new key alone would leave the history of the row, and one of the old key the
// row itself. So the erasure follows each move, which is a delete under the old key and a value under the new one:
//
//	a re-keying, or an UPDATE of a key in Postgres   they share an entry, and the delete has a producer of package primarykey
//	the same UPDATE through Debezium                 they share a change id
//	one that moves the row to another partition      they follow each other in one transaction
//	that of another database                         a header names the other key, or they share an entry
//
// Moves link the lives of keys (see keyLog), and the lives that are linked are one row. An erasure removes all messages of a key. So it
// follows a move only if that cannot hit another row, and names all other keys that the rows have had.

// evidence says how a move is known, from the strongest to the weakest.
type evidence int

const (
	byRekeying evidence = iota // all rows have moved at once, so the two keys stand for each other
	byUpdate                   // the keys belong to the same row only while they are not reused
	byHint                     // it may not be a move, or the key may be spelled otherwise
)

// move links a life to another key.
type move struct {
	evidence
	from  life
	other string
	at    segments.Position // of the half under the other key; segments.None if that is unknown
}

// moveGraph has the moves of the keys that were searched so far, and the logs of the keys at both their ends.
type moveGraph struct {
	logs  map[string]*keyLog
	moves map[string][]move

	hasGaps func() bool
}

// followMoves adds to each key the other keys that its row has had. It returns those that may also belong to other rows.
func (s *speller) followMoves(ctx context.Context, keys []typedKey) (left []string, _ error) {
	owners := make(map[string]int) // the index in keys
	for i, k := range keys {
		for _, key := range k.meanings {
			owners[string(key)] = i
		}
	}
	g := s.newMoveGraph()
	for {
		erased := slices.Sorted(maps.Keys(owners))
		reached, err := s.explore(ctx, g, erased)
		if err != nil {
			return nil, err
		}
		isErased := func(key string) bool {
			_, is := owners[key]
			return is
		}
		var safe []move
		for _, key := range erased {
			for _, m := range g.moves[key] {
				if !isErased(m.other) && g.isSafe(m) {
					safe = append(safe, m)
				}
			}
		}
		safe, err = s.withoutKeysOfFormerTopics(ctx, safe)
		if err != nil {
			return nil, err
		}
		for _, m := range safe {
			if !isErased(m.other) {
				owner := owners[m.from.key]
				owners[m.other] = owner
				keys[owner].meanings = append(keys[owner].meanings, []byte(m.other))
				s.followed = append(s.followed, m.other)
			}
		}
		if len(owners) == len(erased) {
			left, err = s.withKeysOfFormerTopics(ctx, slices.DeleteFunc(reached, isErased))
			return slices.DeleteFunc(left, isErased), err
		}
	}
}

func (s *speller) newMoveGraph() *moveGraph {
	return &moveGraph{logs: make(map[string]*keyLog), moves: make(map[string][]move), hasGaps: s.hasGaps}
}

// hasGaps reports whether the log may lack changes, as far as it was read.
func (s *speller) hasGaps() bool {
	hasSuspectHistory := s.historyNewest != nil && s.historyNewest.IsSuspect()
	return s.hasUnreadSegment || hasSuspectHistory || s.newest.IsSuspect() || len(s.newest.LatentGaps) > 0
}

// explore extends the graph until it has all rows of some keys, and returns the sorted keys that these rows have had.
func (s *speller) explore(ctx context.Context, g *moveGraph, keys []string) (reached []string, _ error) {
	if err := s.readLogs(ctx, g.logs, keys); err != nil {
		return nil, err
	}
	for {
		reached = reached[:0]
		for l := range g.reach(g.livesOf(keys...), byHint) {
			reached = append(reached, l.key)
		}
		slices.Sort(reached)
		reached = slices.Compact(reached)
		unsearched := slices.DeleteFunc(slices.Clone(reached), func(key string) bool { return g.moves[key] != nil })
		if len(unsearched) == 0 {
			return reached, nil
		}
		moves, err := s.findMoves(ctx, g.logs, unsearched)
		if err != nil {
			return nil, err
		}
		for _, key := range unsearched {
			g.moves[key] = []move{}
		}
		var others []string
		for _, m := range moves {
			g.moves[m.from.key] = append(g.moves[m.from.key], m)
			others = append(others, m.other)
		}
		if err := s.readLogs(ctx, g.logs, others); err != nil {
			return nil, err
		}
	}
}

func (g *moveGraph) livesOf(keys ...string) (lives []life) {
	for _, key := range keys {
		for number := range g.logs[key].starts {
			lives = append(lives, life{key, number})
		}
	}
	return lives
}

// targets returns the lives that a move may lead to. The half of a resent move leads nowhere, since its first copy counts.
func (g *moveGraph) targets(m move) []life {
	log := g.logs[m.other]
	if m.at.IsNone() || log.isUnsure {
		return g.livesOf(m.other)
	}
	i, isThere := slices.BinarySearchFunc(log.messages, m.at, func(half loggedMessage, at segments.Position) int { return half.Position.Compare(at) })
	if !isThere {
		return nil
	}
	if log.messages[i].isStray {
		return g.livesOf(m.other)
	}
	return []life{log.messages[i].life}
}

// reach returns some lives, and all that moves with at least some evidence link to them. Those of an unsure key count as one.
func (g *moveGraph) reach(lives []life, weakest evidence) map[life]bool {
	reached, isExpanded := make(map[life]bool), make(map[string]bool)
	var queue []life
	add := func(lives []life) {
		for _, l := range lives {
			if !reached[l] {
				reached[l] = true
				queue = append(queue, l)
			}
		}
	}
	for add(lives); len(queue) > 0; queue = queue[1:] {
		l := queue[0]
		isUnsure := g.logs[l.key].isUnsure
		if isExpanded[l.key] {
			continue
		}
		isExpanded[l.key] = isUnsure
		for _, m := range g.moves[l.key] {
			if m.evidence <= weakest && (m.from == l || isUnsure) {
				add(g.targets(m))
			}
		}
	}
	return reached
}

// isSafe reports whether all messages of the other key are of the row that is erased. A gap in the log can hide that a key was deleted and
// given to another row, and may have been acknowledged since. So an update never leads to a row that the topic still shows.
func (g *moveGraph) isSafe(m move) bool {
	known, other := g.logs[m.from.key], g.logs[m.other]
	switch {
	case m.evidence == byHint, other.isUnsure, len(other.starts) == 0:
		return false
	case m.evidence == byRekeying:
		return !other.starts[len(other.starts)-1].After(m.at.EntryPosition())
	case !other.isDeleted, known.isUnsure, g.hasGaps():
		return false
	}
	row := g.reach([]life{m.from}, byUpdate)
	return !slices.ContainsFunc(g.livesOf(m.from.key, m.other), func(l life) bool { return !row[l] })
}

// The headers in which Debezium names the other key of a move.
var otherKeyHeaders = []string{"__debezium.oldkey", "__debezium.newkey"}

// findMoves returns the moves from and to some keys. If there can be any, it reads the headers of the whole log.
func (s *speller) findMoves(ctx context.Context, logs map[string]*keyLog, keys []string) (moves []move, _ error) {
	cursor := s.newest.Database()
	hasPartitions := cursor != nil && cursor.HasPartitions
	byID, byPosition := make(map[segments.ChangeID][]*loggedMessage), make(map[segments.Position]*loggedMessage)
	for _, key := range keys {
		for i := range logs[key].messages {
			half := &logs[key].messages[i]
			if (half.BatchSize == 2 && s.hasEvents) || hasPartitions {
				byPosition[half.Position] = half
			}
			if hasID(&half.Message) {
				byID[half.Change] = append(byID[half.Change], half)
			} else {
				moves = append(moves, s.movesInHeaders(half)...)
			}
		}
	}
	if len(byID)+len(byPosition) == 0 {
		return moves, nil
	}
	link := func(how evidence, half *loggedMessage, m *segments.Message) {
		if half != nil && m.Key != nil && m.Kind != half.Kind && string(m.Key) != half.life.key {
			moves = append(moves, move{how, half.life, string(m.Key), m.Position})
			if half.isStray { // the key has had a row that the log lacks
				logs[half.life.key].isUnsure = true
			}
		}
	}
	var deleted segments.Message // the last message if that was a delete, else without a key
	read := func(file *segments.File) iter.Seq2[segments.Message, error] { return headersOf(ctx, file) }
	err := s.eachLogged(ctx, read, func(m *segments.Message) {
		for _, half := range byID[m.Change] {
			link(byUpdate, half, m)
		}
		if how, isMove := evidenceOfNeighbours(&deleted, m, hasPartitions); isMove {
			link(how, byPosition[deleted.Position], m)
			link(how, byPosition[m.Position], &deleted)
		}
		deleted = segments.Message{}
		if m.Kind == segments.KindTombstone {
			deleted = m.Clone()
		}
	})
	return moves, err
}

func (s *speller) movesInHeaders(half *loggedMessage) (moves []move) {
	for _, p := range half.Properties {
		if slices.Contains(otherKeyHeaders, p.Key) {
			for _, other := range s.key(p.Value).meanings {
				moves = append(moves, move{byHint, half.life, string(other), segments.None})
			}
		}
	}
	return moves
}

// evidenceOfNeighbours tells whether a delete and the message after it may be a move. Postgres sends an update that moves a row
// to another partition as an ordinary delete and insert.
func evidenceOfNeighbours(deleted, next *segments.Message, hasPartitions bool) (_ evidence, isMove bool) {
	isPair := deleted.BatchSize == 2 && deleted.Position.EntryPosition() == next.Position.EntryPosition()
	switch {
	case deleted.Key == nil:
		return 0, false
	case isPair && deleted.Producer.V == primarykey.Mover:
		return byRekeying, true
	case isPair && deleted.Producer.V == primarykey.Updater:
		return byUpdate, true
	}
	return byHint, (isPair || hasPartitions) && !hasID(deleted) && deleted.EventTime == next.EventTime
}
