package readerlib_test

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TestAFailedReadLosesNothing makes each read of each object fail in turn. The call must
// return the right answer, or an error of the right kind that names the object. Then it
// can be repeated.
func TestAFailedReadLosesNothing(t *testing.T) {
	tier.Slow(t)
	topic := newTopic(t, "batch_bytes=1KiB", "max_dead_share=1")
	large := strings.Repeat("v", 1100)
	topic.add("1:0 a=1", "1:1 b="+large, "1:2 c=1", "1:3 a=2")
	topic.compact()
	topic.add("2:0 b", "2:1 c=2 txn=1,1", "2:2 abort txn=1,1", "2:3 d="+large, "2:4 e="+large)
	topic.compact()
	topic.add("3:0 f=1")

	var objects []string
	for e, err := range topic.Store.List(ctx, "", "") {
		topic.Must(err)
		if parts := strings.Split(e.Key, "/"); len(parts) > 2 && strings.Contains("bdx", parts[1]) {
			objects = append(objects, strings.Join(parts[1:], "/"))
		}
	}

	// Each call returns what it has read before an error.
	calls := map[string]func(*manifest.Topic, *readerlib.Reader) (string, error){
		"messages": func(_ *manifest.Topic, r *readerlib.Reader) (got string, err error) {
			for m, err := range r.Messages(ctx) {
				if err != nil {
					return got, err
				}
				got += m.Position.String() + " "
			}
			return got, nil
		},
		"next": func(_ *manifest.Topic, r *readerlib.Reader) (got string, err error) {
			for {
				m, err := r.Next(ctx)
				if errors.Is(err, io.EOF) {
					return got, nil
				}
				if err != nil {
					return got, err
				}
				got += m.Position.String() + " "
			}
		},
		"last message ID": func(_ *manifest.Topic, r *readerlib.Reader) (string, error) {
			last, err := r.LastMessageID(ctx)
			return shown(last, err)
		},
		"get": func(_ *manifest.Topic, r *readerlib.Reader) (string, error) {
			m, _, err := r.Get(ctx, []byte("c"))
			return shown(m.Position, err)
		},
		"seek": func(_ *manifest.Topic, r *readerlib.Reader) (string, error) {
			err := r.Seek(ctx, readerlib.Since(topic.Now))
			return shown(r.Place(), err)
		},
		"changes": func(t *manifest.Topic, r *readerlib.Reader) (got string, err error) {
			for c, err := range readerlib.Changes(ctx, t, 1, r.Snapshot().Version) {
				if err != nil {
					return "", err
				}
				got += fmt.Sprint(c.Message.Position, c.Deleted, " ")
			}
			return got, nil
		},
	}
	kinds := map[fault.Fault]error{
		fault.Before: fault.ErrInjected, fault.Missing: readerlib.ErrSnapshotExpired, fault.Wrong: segments.ErrCorrupt,
	}
	for name, call := range calls {
		failures := map[fault.Fault]int{}
		for _, o := range allViews {
			want, err := call(topic.Topic.Topic, topic.open(o))
			topic.Must(err)
			for _, object := range objects {
				for kind, wantErr := range kinds {
					for n := range int64(3) {
						through := topic.Through(fault.New(topic.Store, fault.Rule{N: n, Fault: kind, Key: object}.Hook()))
						isRight := func(err error) {
							failures[kind]++
							if !errors.Is(err, wantErr) || !strings.Contains(err.Error(), object[2:]) {
								t.Errorf("%s: read %d of %s: %v, want %v", name, n, object, err, wantErr)
							}
						}
						r, err := readerlib.Open(ctx, through, o)
						if err != nil {
							isRight(err)
							r, err = readerlib.Open(ctx, through, o)
							topic.Must(err)
						}
						got, err := call(through, r)
						if err != nil {
							isRight(err)
							rest, err := call(through, r)
							topic.Must(err)
							got += rest
						}
						if got != want {
							t.Errorf("%s: read %d of %s fails by %v: got %s, want %s", name, n, object, kind, got, want)
						}
					}
				}
			}
		}
		if len(failures) < len(kinds) {
			t.Errorf("%s: requests failed %v times, want each kind", name, failures)
		}
	}
}

func shown(v any, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return fmt.Sprint(v), nil
}
