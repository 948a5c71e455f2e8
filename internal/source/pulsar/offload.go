package pulsar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
	"github.com/ledgerfold/ledgerfold/internal/store/checked"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// offloaded is the source.Source of what the offloader of Pulsar has put into a bucket of one topic.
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

func (o *offloaded) Backlog(ctx context.Context, _ *source.Job, m *manifest.Manifest, isImported func(string) bool) (b source.Backlog, err error) {
	b.Lag, b.State = source.NoLag, fmt.Sprintln(len(o.ledgers), o.ledgers[len(o.ledgers)-1].key)
	if !isImported(b.State) {
		b.Lag, err = o.beyond(ctx, m)
	}
	b.HasWork = b.Records > 0
	return b, err
}

// Import adds the ledgers that the topic lacks, in order.
func (o *offloaded) Import(ctx context.Context, to *source.Import) error {
	working, stop := to.Env.Grace(ctx)
	defer stop()
	ctx, done := to.Stoppable(ctx)
	result, err := o.ingest(ctx, working, to)
	err = done(err)
	to.Add(&result)
	if err != nil {
		to.Result.Lag = to.LeftAfter(working, o.beyond)
	}
	return err
}

func (o *offloaded) DryRun(ctx context.Context, _ *source.Job, to *source.Import) error {
	if to == nil {
		return nil
	}
	_, err := to.LogSettings(ctx, to.Format)
	return err
}

// beyond returns the entries that a version lacks. Nil lacks all.
func (o *offloaded) beyond(ctx context.Context, m *manifest.Manifest) (left source.Lag, err error) {
	var list []int
	if m != nil {
		list, err = o.lacking(ctx, m)
	}
	for i, l := range o.ledgers {
		if _, lacks := slices.BinarySearch(list, i); lacks || m == nil {
			left.Records += l.Last + 1
			if lacks && l.number == m.Last.Ledger {
				left.Records -= m.Last.Entry + 1
			}
		}
	}
	left.IsKnown = err == nil
	return left, err
}

// findLedgers finds the ledgers of each topic of Pulsar by their index objects, which are written last.
func findLedgers(ctx context.Context, address string) (map[string]*offloaded, error) {
	store, err := checked.Open(ctx, address, os.Getenv)
	if err != nil {
		return nil, source.WrongAddress(err)
	}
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
	slices.SortStableFunc(all, func(a, b offloadedLedger) int { return cmp.Compare(a.number, b.number) })
	topics := make(map[string]*offloaded)
	for _, l := range all {
		o := cmp.Or(topics[l.Topic], &offloaded{store: store, topic: l.Topic})
		// An offload whose result was lost is done again. Both objects have the same entries.
		if n := len(o.ledgers); n == 0 || o.ledgers[n-1].number != l.number {
			o.ledgers, topics[l.Topic] = append(o.ledgers, l), o
		}
	}
	return topics, nil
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
func (o *offloaded) ingest(ctx, working context.Context, t *source.Import) (ingest.Result, error) {
	list, err := o.lacking(ctx, t.Latest)
	if err != nil || len(list) == 0 {
		return t.Nothing(ingest.AlreadyIngested), err
	}
	s, err := t.LogSettings(ctx, t.Format)
	if err != nil {
		return ingest.Result{}, err
	}
	s.Source, s.Origin = "", o.topic
	// Nothing is skipped before older ledgers were tried.
	for older, strict := 0, true; ; {
		in, ledgers := o.open(ctx, list)
		s.Format.Ledgers, s.Format.AllowIncomplete = ledgers, !strict
		result, err := ingest.Run(working, t.Topic, in, s)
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
func (o *offloaded) open(ctx context.Context, list []int) (in io.ReadCloser, numbers []int64) {
	var objects []*files.File
	for _, i := range list {
		l := o.ledgers[i]
		objects, numbers = append(objects, files.Object(o.store, l.key, l.Bytes)), append(numbers, l.number)
	}
	return files.Join(ctx, objects), numbers
}
