package jobs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An erasure is incomplete while the rows may also be stored under other keys. These cannot be erased without asking: they may be
// those of other people. The erasure removes the messages that have led to them, so it records that it is incomplete, and
// stays so until a call says that it names all keys.

const byOtherKey = "other_key"

// findOtherKeys returns what an erasure of some keys would leave, or nil. linked are the keys that followMoves has not followed.
func findOtherKeys(ctx context.Context, t *manifest.Topic, keys []typedKey, followed, linked []string) (*erase.Held, error) {
	m, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	binding, err := source.BindingOf(ctx, m)
	switch {
	case err != nil:
		return nil, err
	case binding.HasEarlierKeys:
		return &erase.Held{
			By:      byOtherKey,
			Reason:  "the key of the topic has changed, so a row has its history under its earlier key, and its state under the present one",
			Command: eraseBoth(t, "EARLIER", "PRESENT"),
		}, nil
	case len(linked) == 0:
		return nil, nil
	}
	var named []string // all keys that the erasure records as incomplete
	for _, k := range keys {
		named = append(named, string(k.text))
	}
	all := slices.Concat(named, followed, linked)
	if slices.ContainsFunc(all, isBinary) { // with --key-base64, only the stored spellings count
		all = nil
		for _, key := range meaningsOf(keys) {
			all = append(all, string(key))
		}
		all = append(all, linked...)
	}
	return &erase.Held{
		By:      byOtherKey,
		Reason:  "updates link the rows to other keys, which may also have belonged to other rows; leave out those that must stay",
		Command: eraseBoth(t, all...),
	}, nil
}

// findRecordedOtherKeys returns what earlier erasures have left, or nil. Without keys it looks at all erasures.
func findRecordedOtherKeys(ctx context.Context, t *manifest.Topic, keys [][]byte) (*erase.Held, error) {
	m, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	erasures := m.Erasures(ctx)
	if len(keys) > 0 {
		erasures = func(yield func(manifest.Erasure, error) bool) {
			for _, key := range keys {
				if e, _, err := m.Erasure(ctx, t.Hasher().Digest(key)); !yield(e, err) {
					return
				}
			}
		}
	}
	for e, err := range erasures {
		if err != nil {
			return nil, err
		}
		if e.LeavesOtherKeys {
			return &erase.Held{
				By:      byOtherKey,
				Reason:  fmt.Sprintf("the erasure of %s has left other keys of the same rows", e.Time.Format("2006-01-02 15:04")),
				Command: eraseBoth(t, "ERASED", "OTHER"),
			}, nil
		}
	}
	return nil, nil
}

func eraseCommand[Key string | []byte](t *manifest.Topic, keys ...Key) string {
	words := []string{"compact erase", shell.Quote(t.Name())}
	hasBinary := slices.ContainsFunc(keys, func(key Key) bool { return isBinary(string(key)) })
	for _, key := range keys {
		text := string(key)
		if hasBinary {
			text = base64.StdEncoding.EncodeToString([]byte(key))
		}
		words = append(words, "--key", shell.Quote(text))
	}
	if hasBinary {
		words = append(words, "--key-base64")
	}
	return strings.Join(words, " ")
}

// isBinary reports whether a key cannot be typed as the value of --key.
func isBinary(key string) bool {
	return key == "" || !utf8.ValidString(key) || strings.ContainsFunc(key, unicode.IsControl)
}

func eraseBoth(t *manifest.Topic, keys ...string) string {
	return eraseCommand(t, keys...) + " --both-keys"
}

// hold makes a result incomplete.
func hold(r *erase.Result, isDryRun bool, held ...erase.Held) {
	if len(held) == 0 {
		return
	}
	r.Held = append(r.Held, held...)
	r.State = erase.Waiting
	if isDryRun {
		r.State = erase.Planned
	}
}

// eraseInTopicsOfSameTable repeats an erasure in the topics that have the rows of a database table from before it was renamed. A topic
// that follows the table now is only named, since its rows are current. So is one that may be of another table.
func (j *Runner) eraseInTopicsOfSameTable(ctx context.Context, t *manifest.Topic, o EraseOptions, r *Erased) error {
	former, present, err := o.Survey.TopicsOfSameTable(ctx, t)
	if err != nil {
		return err
	}
	isDryRun := o.DryRun
	o.ChecksForm, o.List = false, nil
	for _, name := range slices.Concat(former, present) {
		other, err := t.Sibling(ctx, name)
		if err != nil {
			return err
		}
		isPresent := slices.Contains(present, name)
		o.DryRun = isDryRun || isPresent
		keys := slices.CompactFunc(slices.SortedFunc(slices.Values(meaningsOf(r.keys)), bytes.Compare), bytes.Equal)
		there, err := j.eraseInTopic(ctx, other, keys, o)
		if err != nil {
			return err
		}
		if isPresent && there.Messages > 0 {
			found := without(keys, there.NotFound)
			hold(&r.Result, isDryRun, erase.Held{By: byOtherKey, Place: name, Reason: "it may have the same table under another name", Command: eraseCommand(other, found...)})
		}
		if !isPresent {
			r.addFormer(name, there, isDryRun)
		}
	}
	return nil
}

func (r *Erased) addFormer(name string, there Erased, isDryRun bool) {
	for i := range there.Held {
		there.Held[i].Place = cmp.Or(there.Held[i].Place, name)
	}
	if there.Messages > 0 {
		r.Places = append(r.Places, erase.Held{By: "former_topic", Place: name})
	}
	if r.State == erase.NothingToDo {
		r.State = there.State
	}
	notFoundThere := notFound(r.keys, there.NotFound)
	r.NotFound = without(r.NotFound, without(r.NotFound, notFoundThere))
	r.keys = append(r.keys, there.keys...) // an even earlier topic may have the keys that were followed there
	hold(&r.Result, isDryRun, there.Held...)
}

func containsKey(keys [][]byte, key []byte) bool {
	return slices.ContainsFunc(keys, func(other []byte) bool { return bytes.Equal(other, key) })
}

// without returns the keys that are not among some others.
func without[Key string | []byte](keys [][]byte, others []Key) [][]byte {
	isOther := make(map[string]bool, len(others))
	for _, key := range others {
		isOther[string(key)] = true
	}
	return slices.DeleteFunc(slices.Clone(keys), func(key []byte) bool { return isOther[string(key)] })
}
