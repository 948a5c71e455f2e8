package jobs

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// typedKey is a key as it was given, with what it can mean in a topic, the likeliest first.
type typedKey struct {
	text     []byte
	meanings [][]byte
}

func meaningsOf(keys []typedKey) (all [][]byte) {
	for _, k := range keys {
		all = append(all, k.meanings...)
	}
	return all
}

// speller understands keys as the imports of one topic do.
type speller struct {
	topic  *manifest.Topic
	log    *slog.Logger
	survey *erase.Survey // finds the earlier topics of a renamed table; it can be nil

	// Set by load, unless the keys are exact:
	newest    *manifest.Manifest
	spelling  keyspell.Spelling
	normalize func(key []byte) []byte
	hasEvents bool // of a database, so its rows may have had other keys

	// Set by spell:
	followed         []string // other keys of the rows, which it has added
	linked           []string // keys that the rows may have had, and that it has not added
	hasUnreadSegment bool

	// The history still has keys that the topic has forgotten. These are nil if there is none.
	history       *manifest.Topic
	historyNewest *manifest.Manifest
}

// spell returns the keys of the topic that are meant by keys and by the list of o.
func (s *speller) spell(ctx context.Context, keys [][]byte, o EraseOptions) (all []typedKey, err error) {
	if o.Exact || o.Finish {
		for _, key := range keys {
			all = append(all, typedKey{key, [][]byte{key}})
		}
		return all, s.followExact(ctx, all)
	}
	if err := s.load(ctx); err != nil {
		return nil, err
	}
	if o.List != nil {
		if all, err = o.List.keysIn(ctx, s); err != nil {
			return nil, err
		}
		for i, k := range all {
			if o.List.isLiteral(k.text) {
				all[i] = s.key(k.text)
			}
		}
	}
	for _, key := range keys {
		all = append(all, s.key(key))
	}
	if err := s.choose(ctx, all); err != nil {
		return all, err
	}
	s.linked, err = s.followMoves(ctx, all)
	return all, err
}

// followExact follows the moves of keys that are given as they are stored. It loads nothing into s, which so knows no other spelling.
func (s *speller) followExact(ctx context.Context, keys []typedKey) error {
	if len(keys) == 0 {
		return nil
	}
	follower := speller{topic: s.topic, log: s.log, survey: s.survey}
	if err := follower.load(ctx); err != nil {
		return err
	}
	linked, err := follower.followMoves(ctx, keys)
	s.linked, s.followed = linked, follower.followed
	return err
}

// load reads how the topic spells its keys.
func (s *speller) load(ctx context.Context) (err error) {
	if s.newest, err = s.topic.Latest(ctx); err != nil {
		return err
	}
	if s.newest.History.State != manifest.HistoryNone {
		s.history, s.historyNewest, err = s.topic.OpenHistory(ctx)
		if err != nil && !isUnreadable(err) { // the erasure reports a damaged history, and still clears the topic
			return err
		}
	}
	memory, err := reading.Of(ctx, s.newest)
	if err != nil {
		return err
	}
	if s.spelling, err = reading.Spelling(ctx, s.topic, s.newest); err != nil {
		return err
	}
	s.normalize, s.hasEvents = s.spelling.Normalize, len(memory.Keys) > 0 || memory.HasEvents() || s.newest.Database() != nil
	if memory.Spelling == "" { // the keys may not be made of columns, and then 17 is not {"id":17}
		s.normalize = keyspell.AsWritten.Normalize
	}
	return nil
}

// subject names whose keys s spells. One without a topic is for the tables of deleted topics.
func (s *speller) subject() string {
	if s.topic == nil {
		return "the tables of deleted topics"
	}
	return fmt.Sprintf("topic %q", s.topic.Name())
}

// key returns a key that was given as text, which may also stand for some others.
func (s *speller) key(text []byte, others ...[]byte) typedKey {
	k := typedKey{text: text}
	for _, form := range append([][]byte{text}, others...) {
		for _, c := range s.spelling.Candidates(form) {
			if !containsKey(k.meanings, c) {
				k.meanings = append(k.meanings, c)
			}
		}
	}
	return k
}

// choose keeps of each key the first meaning that the topic has, or has erased, in all its spellings: the other
// meanings may be keys of other customers. If there is none, another place may have any of them.
func (s *speller) choose(ctx context.Context, keys []typedKey) error {
	ambiguous := slices.DeleteFunc(slices.Clone(keys), func(k typedKey) bool { return len(k.meanings) == 1 })
	isKnown, alike, err := s.search(ctx, meaningsOf(ambiguous), meaningsOf(keys))
	if err != nil {
		return err
	}
	rowOf := func(key []byte) string { return string(s.normalize(key)) }
	stored, isChosen := make(map[string][][]byte), make(map[string]bool) // by row
	for _, key := range alike {
		row := rowOf([]byte(key))
		stored[row] = append(stored[row], []byte(key))
	}
	for i, k := range keys {
		if n := slices.IndexFunc(k.meanings, func(key []byte) bool { return isKnown(key) || stored[rowOf(key)] != nil }); n >= 0 {
			row := rowOf(k.meanings[n])
			same := slices.DeleteFunc(k.meanings, func(key []byte) bool { return rowOf(key) != row })
			keys[i].meanings, isChosen[row] = append(same, stored[row]...), true
		}
	}
	if left := slices.DeleteFunc(alike, func(key string) bool { return isChosen[rowOf([]byte(key))] }); len(left) > 0 {
		s.log.Warn("similar keys stay, because the topic takes them for other keys; erase them too if they mean the same",
			"topic", s.topic.Name(), "keys", len(left), "first", left[:min(len(left), 10)])
	}
	return nil
}

// search returns erase.Known of the ambiguous keys, and storedAlike of all keys, for the topic and its history together.
func (s *speller) search(ctx context.Context, ambiguous, all [][]byte) (isKnown func([]byte) bool, alike []string, err error) {
	inTopic, err := erase.Known(ctx, s.topic, ambiguous)
	if err != nil {
		return nil, nil, err
	}
	alike, err = s.storedAlike(ctx, all)
	if err != nil || s.history == nil {
		return inTopic, alike, err
	}
	inHistory, more, err := s.ofHistory().search(ctx, ambiguous, all)
	return func(key []byte) bool { return inTopic(key) || inHistory(key) }, Unique(append(alike, more...)), err
}

// ofHistory returns a speller that searches the history of the topic.
func (s *speller) ofHistory() *speller {
	return &speller{topic: s.history, log: s.log, newest: s.historyNewest, spelling: s.spelling, normalize: s.normalize}
}

// notFound returns the texts of the keys of which all meanings are missing.
func notFound(keys []typedKey, missing [][]byte) (texts [][]byte) {
	isMissing := make(map[string]bool)
	for _, key := range missing {
		isMissing[string(key)] = true
	}
	for _, k := range keys {
		if !slices.ContainsFunc(k.meanings, func(key []byte) bool { return !isMissing[string(key)] }) {
			texts = append(texts, k.text)
		}
	}
	return texts
}
