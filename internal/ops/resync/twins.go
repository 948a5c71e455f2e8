package resync

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The rows of a database table without a key get generated keys: a digest of their values, followed by where they were read. A second
// snapshot thus gives each row a new key, and a comparison by key would replace them all. So each wanted row first takes the key of a stored
// row with the same digest, if one is left.
//
// That only saves work. Any pairing gives the right table, as long as no two wanted rows get one key. Therefore a key that both sides have
// is not paired.

// hasGeneratedKeys reports whether two versions are of the same table without a key. After an erasure, the sieve relies on the new keys.
func hasGeneratedKeys(base, wanted *manifest.Manifest) bool {
	was, now := base.Database(), wanted.Database()
	return was.IsKeyless() && now.IsKeyless() && was.IsOfSameTable(now) && base.ErasedIn == 0
}

// wantedMessages yields the messages of the scratch topic, whose latest version is wanted, with the keys under which they are compared.
func (r *run) wantedMessages(ctx context.Context, base, wanted *manifest.Manifest) iter.Seq2[segments.Message, error] {
	if !hasGeneratedKeys(base, wanted) {
		return r.scratch.messages(ctx)
	}
	return func(yield func(segments.Message, error) bool) {
		pairs := reconcile.NewSorter(r.env.MaxMemory)
		defer pairs.Close()
		next, err := r.pairTwins(ctx, base, pairs)
		if err != nil {
			yield(segments.Message{}, err)
			return
		}
		var pair spill.Record
		err = next(&pair)
		var number uint64
		for m, readErr := range r.scratch.messages(ctx) {
			number++
			if err == nil && pair.Key[0] == number {
				m.Key = bytes.Clone(pair.Data)
				err = next(&pair)
			}
			if err != nil && err != io.EOF {
				readErr = err
			}
			if !yield(m, readErr) || readErr != nil {
				return
			}
		}
	}
}

// isWanted marks the numbers of the messages of the scratch topic, so that they sort after the stored ones of the same key.
const isWanted = 1 << 63

// pairTwins returns a record for each wanted message that takes a stored key, in their order. Its key is the number of the message, and its
// data the stored key.
func (r *run) pairTwins(ctx context.Context, base *manifest.Manifest, pairs *spill.Sorter) (spill.Reader, error) {
	both := reconcile.NewSorter(r.env.MaxMemory)
	defer both.Close()
	stored := readerlib.Options{View: readerlib.Compacted, Version: readerlib.Numbered(base.Version), HeadersOnly: true}
	if err := r.sortKeys(both, source.Read(ctx, r.topic, stored), 0); err != nil {
		return nil, err
	}
	if err := r.sortKeys(both, r.scratch.messages(ctx), isWanted); err != nil {
		return nil, err
	}
	next, err := both.Sorted(ctx)
	if err != nil {
		return nil, err
	}
	waiting := twinQueue{pairs: pairs}
	var last keyState
	for {
		var record spill.Record
		err := next(&record)
		if err != nil && err != io.EOF {
			return nil, err
		}
		isAtEnd := err == io.EOF
		if isAtEnd || !bytes.Equal(record.Data[1:], last.key) {
			if err := waiting.add(last); err != nil {
				return nil, err
			}
			if isAtEnd {
				return pairs.Sorted(ctx)
			}
			last = keyState{key: bytes.Clone(record.Data[1:])}
		}
		last.messages++
		last.number = record.Key[2]
		last.hasValue = segments.Kind(record.Data[0]) == segments.KindMessage
	}
}

// sortKeys adds the kind and the key of each message with a generated key. They sort by the digest of the values, by key, and by number.
func (r *run) sortKeys(to *spill.Sorter, messages iter.Seq2[segments.Message, error], number uint64) error {
	var data []byte
	for m, err := range messages {
		if err != nil {
			return err
		}
		number++
		values, isGenerated := database.DigestInKey(m.Key)
		if !isGenerated {
			continue
		}
		key := r.topic.Hasher().Digest(m.Key)
		data = append(append(data[:0], byte(m.Kind)), m.Key...)
		if err := to.Add(spill.Key{binary.BigEndian.Uint64(values[:]), binary.BigEndian.Uint64(key[:]), number}, data); err != nil {
			return err
		}
	}
	return nil
}

// keyState sums up the messages that both sides have of one key.
type keyState struct {
	key      []byte
	messages int
	number   uint64 // of the last message
	hasValue bool   // after it
}

func (k keyState) isWanted() bool { return k.number&isWanted != 0 }

// twinQueue has the keys of one side that wait for a twin on the other. All have the same digest.
type twinQueue struct {
	pairs  *spill.Sorter
	values segments.Digest
	keys   []keyState
}

// maxWaiting bounds the memory of a twinQueue. Further twins keep their new keys.
const maxWaiting = 100_000

func (q *twinQueue) add(k keyState) error {
	if !k.hasValue || (k.isWanted() && k.messages > 1) {
		return nil
	}
	if values, _ := database.DigestInKey(k.key); values != q.values {
		q.values, q.keys = values, q.keys[:0]
	}
	if len(q.keys) == 0 || q.keys[0].isWanted() == k.isWanted() {
		if len(q.keys) < maxWaiting {
			q.keys = append(q.keys, k)
		}
		return nil
	}
	wanted, stored := k, q.keys[len(q.keys)-1]
	q.keys = q.keys[:len(q.keys)-1]
	if stored.isWanted() {
		wanted, stored = stored, wanted
	}
	return q.pairs.Add(spill.Key{wanted.number &^ isWanted}, stored.key)
}
