package inputs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/checked"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// offloaded is what the offloader of Pulsar has put into a bucket of a topic.
type offloaded struct {
	store   objstore.Store
	topic   string // of Pulsar
	ledgers []offloadedLedger
}

type offloadedLedger struct {
	format.OffloadIndex
	number int64
	key    string // of the object with the entries
}

// fromOffload adds the ledgers that a topic lacks, in order, from the bucket of Pulsar's offloader.
func (j *job) fromOffload(ctx context.Context, topic string) error {
	store, err := checked.Open(ctx, j.From, os.Getenv)
	if err != nil {
		return wrongAddress(err)
	}
	found, err := findLedgers(ctx, store, pulsarTopic(j.PulsarTopic))
	if err != nil {
		return err
	}
	return j.into(ctx, []string{topic}, 0, func(t *target) error {
		working, stop := j.env.Grace(ctx)
		defer stop()
		result, err := found.ingest(ctx, working, t)
		if t.add(&result); err != nil {
			t.result.Lag = t.leftInLedgers(working, found)
		}
		return err
	})
}

// findLedgers finds the ledgers of a topic of Pulsar by their index objects, which are written last.
func findLedgers(ctx context.Context, store objstore.Store, topic string) (*offloaded, error) {
	var all []offloadedLedger
	for e, err := range store.List(ctx, "", "") {
		if err != nil {
			return nil, err
		}
		key, isIndex := strings.CutSuffix(e.Key, "-index")
		if ledger := format.OffloadedLedger(key); isIndex && ledger.Valid {
			all = append(all, offloadedLedger{number: ledger.V, key: key})
		}
	}
	const maxIndexBytes, parallel = 16 << 20, 16
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	for i := range all {
		g.Go(func() error {
			key := format.OffloadIndexName(all[i].key)
			b, err := store.Get(gctx, key, maxIndexBytes)
			if err != nil {
				return err
			}
			if all[i].OffloadIndex, err = format.ParseOffloadIndex(b); err != nil {
				return &format.Error{Place: key, Err: err}
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	o := &offloaded{store: store, topic: topic}
	var others []string
	for _, l := range all {
		if l.Topic == topic {
			o.ledgers = append(o.ledgers, l)
		} else {
			others = append(others, l.Topic)
		}
	}
	if len(o.ledgers) == 0 {
		slices.Sort(others)
		others = slices.Compact(others)
		return nil, missing(fmt.Errorf("no ledger of %s is offloaded there; it has those of %d other topics: %s",
			topic, len(others), strings.Join(others[:min(len(others), 10)], ", ")))
	}
	slices.SortStableFunc(o.ledgers, func(a, b offloadedLedger) int { return cmp.Compare(a.number, b.number) })
	// An offload whose result was lost is done again. Both objects have the same entries.
	o.ledgers = slices.CompactFunc(o.ledgers, func(a, b offloadedLedger) bool { return a.number == b.number })
	return o, nil
}

// lacking returns the index of each ledger that a topic lacks. Of those that it has, only the last one can
// be completed.
func (o *offloaded) lacking(ctx context.Context, m *manifest.Manifest) (list []int, err error) {
	last := make(map[int64]int64) // entry of each ledger that the topic has
	for l, err := range m.Ledgers(ctx, o.ledgers[0].number) {
		if err != nil {
			return nil, err
		}
		last[l.Ledger] = l.Last
	}
	for i, l := range o.ledgers {
		if entry, has := last[l.number]; !has || l.number == m.Last.Ledger && entry < l.Last {
			list = append(list, i)
		}
	}
	return list, nil
}

// maxOlder is how many older ledgers are read again for the first chunks of a message.
const maxOlder = 3

// ingest adds the ledgers that a topic lacks. Reading ends with ctx, and the run with working.
func (o *offloaded) ingest(ctx, working context.Context, t *target) (ingest.Result, error) {
	list, err := o.lacking(ctx, t.latest)
	if err != nil || len(list) == 0 {
		return t.nothing(ingest.AlreadyIngested), err
	}
	s, err := t.settings(ctx, t.Format)
	if err != nil {
		return ingest.Result{}, err
	}
	s.Source, s.Origin = "", o.topic
	// Nothing is skipped before older ledgers were tried.
	for older, strict := 0, true; ; {
		in, ledgers := o.open(ctx, list)
		s.Format.Ledgers, s.Format.AllowIncomplete = ledgers, !strict
		result, err := ingest.Run(working, t.topic, in, s)
		_ = in.Close()
		var missing *format.MissingChunks
		switch {
		case errors.As(err, &missing) && missing.Before.Valid && list[0] > 0 && older < maxOlder:
			older++
			list = append([]int{list[0] - 1}, list...)
		case errors.Is(err, ingest.ErrBadInput) && strict && t.Format.AllowIncomplete:
			strict = false
		default:
			return result, err
		}
	}
}

// open reads ledgers one after the other, and returns their numbers.
func (o *offloaded) open(ctx context.Context, list []int) (in *joinedFiles, numbers []int64) {
	in = &joinedFiles{ctx: ctx}
	for _, i := range list {
		l := o.ledgers[i]
		in.rest, numbers = append(in.rest, &file{name: l.key, store: o.store, key: l.key, size: l.Bytes}), append(numbers, l.number)
	}
	return in, numbers
}
