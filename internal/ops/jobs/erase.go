package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// EraseOptions can be empty.
type EraseOptions struct {
	Ages     *Ages // nil: no job and no reader is given up
	DryRun   bool
	Mentions bool // see erase.Settings
	Exact    bool // the keys are bytes as the topic has them, and not as a person may write them
	Finish   bool // in place of keys: those of all earlier erasures, see erase.Finish
	BothKeys bool // the keys include all that each row has had

	ChecksForm bool // the keys are meant for this very topic, so one that it cannot have is ErrKeyForm

	List   *KeyList      // more keys; not with Exact
	Survey *erase.Survey // for several topics of one store; it can be nil
}

// Erased is what Erase has done, or would do.
type Erased struct {
	erase.Result
	Table *Published `json:"table,omitempty"` // the Delta table in the store, if it was purged

	KeyForm string `json:"-"` // how the topic writes its keys if they have several columns, or ""

	keys []typedKey
}

// Erase removes all messages of some keys from every place that has data of a topic. If the error is nil,
// and this is no dry run, none of them has the keys. With erase.ErrHeld, the result says what is left.
func (j *Runner) Erase(ctx context.Context, t *manifest.Topic, keys [][]byte, o EraseOptions) (Erased, error) {
	ctx = file.WithReserve(ctx)
	o.Survey = cmp.Or(o.Survey, new(erase.Survey))
	r, err := j.eraseInTopic(ctx, t, keys, o)
	if err == nil {
		err = j.eraseInTopicsOfSameTable(ctx, t, o, &r)
	}
	if err == nil && r.State == erase.Waiting {
		err = fmt.Errorf("erase keys of %q: %w", t.Name(), erase.ErrHeld)
	}
	return r, err
}

// eraseInTopic is Erase for one topic and its places. What is left is no error.
func (j *Runner) eraseInTopic(ctx context.Context, t *manifest.Topic, keys [][]byte, o EraseOptions) (r Erased, err error) {
	s, done, err := j.eraseSettings(ctx, t, o.Survey)
	if err != nil {
		return r, err
	}
	defer done()
	speller := speller{topic: t, log: j.log(), survey: s.Survey}
	typed, err := speller.spell(ctx, keys, o)
	if err != nil {
		return r, err
	}
	r.KeyForm, r.keys = speller.compositeForm(), typed
	if o.ChecksForm {
		if err := speller.checkForm(ctx, typed); err != nil {
			return r, err
		}
	}
	if err := j.warnOfKeyless(ctx, t); err != nil {
		return r, err
	}
	s.DryRun, s.Mentions, s.Normalize = o.DryRun, o.Mentions, speller.normalize
	if o.Ages != nil {
		keep := o.Ages.At(t.Now())
		s.MinJob, s.PinsSince = keep.MinJob, keep.PinsSince
	}
	var otherKeys *erase.Held
	if !o.BothKeys && !o.Finish {
		if otherKeys, err = findOtherKeys(ctx, t, typed, speller.followed, speller.linked); err != nil {
			return r, err
		}
	}
	s.LeavesOtherKeys, s.HasAllKeys = otherKeys != nil, o.BothKeys && !o.Finish
	if o.Finish {
		r.Result, err = erase.Finish(ctx, t, s)
	} else {
		r.Result, err = erase.Keys(ctx, t, meaningsOf(typed), s)
		r.NotFound = notFound(typed, r.NotFound)
	}
	if err != nil {
		return r, err
	}
	if table := r.Result.Table; table != nil {
		r.Table = &Published{*table, j.addressOf(manifest.TableFolder(manifest.PlaceDelta, t.Name()))}
	}
	for _, part := range slices.Concat([]erase.Result{r.Result}, r.DeadLetters, r.Rejects) {
		setUntil(part.Held, o.Ages)
	}
	if r.History != nil {
		setUntil(r.History.Held, o.Ages)
	}
	if r.State == erase.Erased || r.State == erase.Waiting {
		j.warnOfVersioning(ctx, t, &r.Result)
	}
	if otherKeys == nil && !s.HasAllKeys {
		if otherKeys, err = findRecordedOtherKeys(ctx, t, meaningsOf(typed)); err != nil {
			return r, err
		}
	}
	if otherKeys != nil {
		hold(&r.Result, o.DryRun, *otherKeys)
	}
	return r, nil
}

// eraseSettings returns how Erase and Verify reach the places of a topic. Call done afterwards.
func (j *Runner) eraseSettings(ctx context.Context, t *manifest.Topic, survey *erase.Survey) (s erase.Settings, done func(), err error) {
	bare, err := j.bareStore(ctx, t)
	s = erase.Settings{Writer: j.Writer, OpenStore: j.openStore, Survey: cmp.Or(survey, new(erase.Survey))}
	s.Uploads, _ = bare.(objstore.Uploader)
	known := len(s.Survey.Unread)
	return s, func() {
		for _, name := range s.Survey.Unread[known:] {
			j.log().Warn("a topic cannot be read, so it is not known whether it has dead letters or rejects", "topic", name)
		}
	}, err
}

// setUntil says when jobs and readers are given up.
func setUntil(held []erase.Held, ages *Ages) {
	for i, h := range held {
		switch {
		case ages == nil || h.Since.IsZero():
		case h.Job != "":
			held[i].Until = h.Since.Add(ages.Keep)
		default:
			held[i].Until = h.Since.Add(ages.Hold)
		}
	}
}

// warnOfKeyless tells that an event table has rows which no erasure reaches.
func (j *Runner) warnOfKeyless(ctx context.Context, t *manifest.Topic) error {
	m, err := t.Recent(ctx)
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return nil // the tables of a deleted topic can still be erased
	}
	if err == nil && m.IsEventTable() && m.OriginalTotals().Counts.Keyless+m.CompactedTotals().Counts.Keyless > 0 {
		j.log().Warn("rows without a key cannot be erased, and the topic has some; they stay until value_retention and retention drop them", "topic", t.Name())
	}
	return err
}
