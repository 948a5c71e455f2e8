package change

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// earlier reads what the topic has of the keys of one segment. It looks all keys up together, so the usual segment costs one batched
// lookup in the compacted view. The log is searched only for resent changes, for key updates whose delete came earlier, and under
// folds whose view does not show the last message.
type earlier struct {
	topic    *manifest.Topic
	values   *values
	maxBytes int64 // of the rows of one lookup
	keys     map[string]*key

	// They are nil until something is read. The version is the latest one, because the files of an older one may be gone.
	reader  *readerlib.Reader
	version *manifest.Manifest
}

// key is what is known of the messages of one key. They are linked from the last to the first:
//
//	lastRow -> ... -> firstRow -> lastStored -> ... -> oldest
//	\----- in the segment ----/   \------ in the topic -----/
type key struct {
	text string

	firstRow, lastRow  *message
	lastStored, oldest *message
	oldestAt           segments.Position

	isLookedUp bool
	winner     *message // what the key holds in the compacted view, or nil
	winnerAt   segments.Position
	winnerTxn  segments.Null[segments.TxnID] // only while that is open

	// Under order=event_time: the winner, or a change with a greater id that has lost to it.
	newest *message
	copies []storedMessage // the first and the last of its copies that have lost
}

// storedMessage is a message of the topic with its position.
type storedMessage struct {
	*message
	at segments.Position
}

// view is what the stage reads of a topic. An open transaction is usually that of the import itself.
var view = readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted}

func newEarlier(t *manifest.Topic, v *values, maxBytes int64) *earlier {
	return &earlier{topic: t, values: v, maxBytes: maxBytes, keys: make(map[string]*key)}
}

func (e *earlier) key(text []byte) *key {
	k := e.keys[string(text)]
	if k == nil {
		k = &key{text: string(text)}
		e.keys[k.text] = k
	}
	return k
}

func (k *key) addRow(m *message) {
	m.previous, k.lastRow = k.lastRow, m
	if k.firstRow == nil {
		k.firstRow = m
	}
}

// messages returns the linked messages in the order of their arrival.
func (k *key) messages() (linked []*message) {
	for m := cmp.Or(k.lastRow, k.lastStored); m != nil; m = m.previous {
		linked = append(linked, m)
	}
	slices.Reverse(linked)
	return linked
}

// setLastStored makes a message the only stored one that is known.
func (k *key) setLastStored(m *message, at segments.Position) {
	k.lastStored, k.oldest, k.oldestAt = m, m, at
	if k.firstRow != nil {
		k.firstRow.previous = m
	}
}

func (e *earlier) open(ctx context.Context) (err error) {
	if e.reader != nil {
		return nil
	}
	e.reader, err = readerlib.Open(ctx, e.topic, view)
	if err == nil {
		e.version = e.reader.Snapshot()
	}
	return err
}

func (e *earlier) keep(m *segments.Message) (_ *message, err error) {
	kept := new(messageOf(m, stored))
	if !kept.deletes {
		kept.value, err = e.values.keep(m.Value)
	}
	return kept, err
}

// lookUp reads the winners of some keys, each only once. The size of the rows is not known in advance, so it begins with a few, and
// then takes as many at once as are likely to fit into maxBytes.
func (e *earlier) lookUp(ctx context.Context, keys []*key) error {
	const firstKeys, maxKeys = 256, 1 << 16
	var left []*key
	for _, k := range keys {
		if !k.isLookedUp {
			k.isLookedUp = true
			left = append(left, k)
		}
	}
	if len(left) == 0 {
		return nil
	}
	if err := e.open(ctx); err != nil {
		return err
	}
	for n := firstKeys; len(left) > 0; {
		some := left[:min(n, len(left))]
		left = left[len(some):]
		texts := make([][]byte, len(some))
		for i, k := range some {
			texts[i] = []byte(k.text)
		}
		found, err := e.reader.Winners(ctx, texts)
		if err != nil {
			return err
		}
		var rows, size int64
		for i, k := range some {
			if !found[i].Valid {
				continue
			}
			m := &found[i].V
			rows++
			size += m.Bytes()
			if k.winner, err = e.keep(m); err != nil {
				return err
			}
			k.winnerAt = m.Position
			if k.winnerTxn, err = e.openTxnOf(ctx, m); err != nil {
				return err
			}
		}
		n = min(16*n, maxKeys)
		if size > 0 {
			n = int(max(1, min(maxKeys, e.maxBytes*rows/size)))
		}
	}
	return nil
}

// openTxnOf returns the transaction of a stored message, if that is still open.
func (e *earlier) openTxnOf(ctx context.Context, m *segments.Message) (txn segments.Null[segments.TxnID], _ error) {
	if !m.Txn.Valid || !m.Position.EntryPosition().After(e.version.MaxRead) {
		return txn, nil
	}
	around, err := e.version.Transactions(ctx, m.Txn.V) // it may have been committed behind another open one
	var known txnfilter.State
	for _, v := range around {
		known.Learn(v)
	}
	if known.IsOpen(m.Txn.V) {
		txn = m.Txn
	}
	return txn, err
}

// readLast sets the last stored message of some keys, in a topic that orders by position. That is their winner, unless the fold has let
// later messages lose.
func (e *earlier) readLast(ctx context.Context, keys []*key) error {
	if err := e.lookUp(ctx, keys); err != nil || len(keys) == 0 {
		return err
	}
	var open []*key
	for _, k := range keys {
		if k.winner != nil && k.lastStored == nil {
			k.setLastStored(k.winner, k.winnerAt)
			open = append(open, k)
		}
	}
	keepsFirst, isFoldedAsSet := fold.Of(e.version.Settings).Keeps(), e.version.IsFoldedAsSet()
	if keepsFirst && isFoldedAsSet {
		open = slices.DeleteFunc(open, func(k *key) bool { return k.winner.deletes })
	} else if isFoldedAsSet {
		return nil
	}
	for segment, err := range e.version.OriginalsBackward(ctx) {
		if err != nil {
			return err
		}
		open = slices.DeleteFunc(open, func(k *key) bool { return k.lastStored != k.winner || k.hasWonAfter(segment) })
		if len(open) == 0 {
			break
		}
		for m, err := range e.messagesOf(ctx, segment, open) {
			if err != nil {
				return err
			}
			if k := e.keys[string(m.Key)]; m.Position.After(k.winnerAt) {
				later, err := e.keep(m)
				if err != nil {
					return err
				}
				k.setLastStored(later, m.Position)
			}
		}
	}
	for _, k := range open {
		isTrimmed := !k.winnerAt.EntryPosition().After(e.version.RetainedAfter)
		if keepsFirst && isTrimmed && k.lastStored == k.winner {
			k.winner.exactness = segments.Guessed // its later changes may be trimmed, too
		}
	}
	return nil
}

func (k *key) hasWonAfter(original *manifest.Segment) bool {
	return k.winnerAt.EntryPosition().After(original.Range.Through)
}

// readExpiredDeletes sets the last stored message of the keys whose delete has left the compacted view, but not the log. It follows
// readLast. since has a time for each key, before which its delete does not matter. It loses the keys that are found.
func (e *earlier) readExpiredDeletes(ctx context.Context, since map[*key]segments.Millis) error {
	if len(since) == 0 {
		return nil
	}
	for segment, err := range e.version.OriginalsBackward(ctx) {
		if err != nil || len(since) == 0 {
			return err
		}
		// A segment of resent events can follow newer ones. The time of a column can lie long before its change, unlike the publish time.
		newest, published := segment.Info.MaxEvent, segment.Info.MaxPublish
		open := slices.DeleteFunc(slices.Collect(maps.Keys(since)), func(k *key) bool { return newest.Valid && max(newest.V, published) < since[k] })
		last := make(map[*key]segments.Message)
		for m, err := range e.messagesOf(ctx, segment, open) {
			if err != nil {
				return err
			}
			last[e.keys[string(m.Key)]] = segments.Message{Position: m.Position, Kind: m.Kind, Change: m.Change, EventTime: m.EventTime}
		}
		for k, m := range last {
			delete(since, k)
			if m.Kind == segments.KindTombstone { // a value that has expired stays away
				k.setLastStored(new(messageOf(&m, stored)), m.Position)
			}
		}
	}
	return nil
}

func (e *earlier) isTrimmed() bool { return e.version != nil && !e.version.RetainedAfter.IsNone() }

// mayHaveTrimmed reports whether a trim may have removed a copy of a change. No message is published before its change,
// and a trim by age takes none that is younger than the retention, even if a lagging partition has left older ones in the log.
func (e *earlier) mayHaveTrimmed(id segments.ChangeID) bool {
	if !e.isTrimmed() {
		return false
	}
	oldest := e.version.OriginalTotals().MinPublish
	expired := segments.MillisOf(e.topic.Now().Add(-time.Duration(e.version.Settings.Retention)))
	return !oldest.Valid || id.Time <= max(oldest.V, expired)
}

// readOlder goes back through the log. open returns the keys that need older messages; it is asked again after each segment that
// had some. A key without a stored message has none that could be found.
func (e *earlier) readOlder(ctx context.Context, open func() []*key) error {
	next := func() []*key { return slices.DeleteFunc(open(), func(k *key) bool { return k.oldest == nil }) }
	keys := next()
	if len(keys) == 0 {
		return nil
	}
	for segment, err := range e.version.OriginalsBackward(ctx) {
		if err != nil || len(keys) == 0 {
			return err
		}
		hasSome, err := e.linkOlder(ctx, segment, keys)
		if err != nil {
			return err
		}
		if hasSome {
			keys = next()
		}
	}
	return nil
}

// linkOlder links the messages of an original that lie before the oldest linked ones of some keys, and reports whether there were any.
func (e *earlier) linkOlder(ctx context.Context, original *manifest.Segment, keys []*key) (hasSome bool, _ error) {
	wanted := slices.DeleteFunc(slices.Clone(keys), func(k *key) bool { return !k.oldestAt.EntryPosition().After(original.Range.After) })
	type span struct {
		first, last *message
		firstAt     segments.Position
	}
	found := make(map[*key]span)
	for m, err := range e.messagesOf(ctx, original, wanted) {
		if err != nil {
			return false, err
		}
		k := e.keys[string(m.Key)]
		if !m.Position.Before(k.oldestAt) {
			continue
		}
		older, err := e.keep(m)
		if err != nil {
			return false, err
		}
		s, isKnown := found[k]
		if !isKnown {
			s = span{first: older, firstAt: m.Position}
		}
		older.previous, s.last = s.last, older
		found[k] = s
	}
	for k, s := range found {
		k.oldest.previous = s.last
		k.oldest, k.oldestAt = s.first, s.firstAt
	}
	return len(found) > 0, nil
}

// messagesOf yields the messages that an original has of some keys, in order, without the aborted ones.
func (e *earlier) messagesOf(ctx context.Context, original *manifest.Segment, keys []*key) iter.Seq2[*segments.Message, error] {
	digests := make([]segments.Digest, len(keys))
	for i, k := range keys {
		digests[i] = e.topic.Hasher().Digest([]byte(k.text))
	}
	slices.SortFunc(digests, segments.Digest.Compare)
	digests = slices.Compact(digests)
	return func(yield func(*segments.Message, error) bool) {
		if len(digests) == 0 || original.Object == "" { // all its messages may be erased
			return
		}
		aborted, err := e.version.AbortedOf(ctx, original)
		if err != nil {
			yield(nil, err)
			return
		}
		file, err := e.topic.OpenSegment(ctx, original)
		if err != nil {
			yield(nil, err)
			return
		}
		for m, err := range file.MessagesOf(ctx, digests) {
			if err == nil && aborted.Hides(m.Kind, m.Txn) {
				continue
			}
			if !yield(&m, err) || err != nil {
				return
			}
		}
	}
}

// searchDeletes looks in the log for the deletes with some ids, and calls found for each with its key and with what waits for it. It
// removes those ids. The search ends at a segment whose changes are all older than the ids.
func (e *earlier) searchDeletes(ctx context.Context, waiting map[segments.ChangeID][]*fill, found func(*key, []*fill)) error {
	if len(waiting) == 0 {
		return nil
	}
	if err := e.open(ctx); err != nil {
		return err
	}
	for segment, err := range e.version.OriginalsBackward(ctx) {
		if err != nil {
			return err
		}
		if segment.Info.Counts.Tombstones == 0 {
			continue
		}
		file, err := e.topic.OpenSegment(ctx, segment)
		if err != nil {
			return err
		}
		var newest segments.ChangeID
		for rows, err := range file.ScanAll(ctx, segments.Headers) {
			if err != nil {
				return err
			}
			for i := range rows.Len() {
				m := rows.Message(i)
				if id := record.UniqueID(&m); id.Compare(newest) > 0 {
					newest = id
				}
				if fills := waiting[m.Change]; fills != nil && m.Kind == segments.KindTombstone {
					found(e.key(m.Key), fills)
					delete(waiting, m.Change)
				}
			}
		}
		hasNoIDs := newest == segments.ChangeID{} // as with snapshot rows and nulls
		mayBeEarlier := false
		for id := range waiting {
			mayBeEarlier = mayBeEarlier || hasNoIDs || newest.Compare(id) >= 0
		}
		if !mayBeEarlier {
			return nil
		}
	}
	return nil
}
