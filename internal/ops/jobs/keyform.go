package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/source"
)

// ErrKeyForm says that a key cannot be one of the topic, because it does not name the columns of the primary key.
var ErrKeyForm = errors.New("wrong form of key")

// compositeForm shows how the topic writes a key of several columns, as in {"id":...,"region":...}. It is empty for other keys.
func (s *speller) compositeForm() string {
	var members []string
	for _, name := range s.spelling.Names() {
		members = append(members, fmt.Sprintf("%q:...", name))
	}
	if len(members) < 2 {
		return ""
	}
	return "{" + strings.Join(members, ",") + "}"
}

// checkForm returns ErrKeyForm if the topic is a database table with a composite key, and one of the keys lacks that form.
func (s *speller) checkForm(ctx context.Context, keys []typedKey) error {
	form := s.compositeForm()
	if form == "" || s.newest.Database() == nil {
		return nil
	}
	binding, err := source.BindingOf(ctx, s.newest)
	if err != nil || binding.HasEarlierKeys {
		return err
	}
	columns := slices.Sorted(slices.Values(s.spelling.Names()))
	hasForm := func(key []byte) bool {
		var members map[string]json.RawMessage
		return json.Unmarshal(key, &members) == nil && slices.Equal(slices.Sorted(maps.Keys(members)), columns)
	}
	others := slices.DeleteFunc(slices.Clone(keys), func(k typedKey) bool { return slices.ContainsFunc(k.meanings, hasForm) })
	isKnown, err := erase.Known(ctx, s.topic, meaningsOf(others)) // another writer may have added such a key
	if err != nil {
		return err
	}
	for _, k := range others {
		if !slices.ContainsFunc(k.meanings, isKnown) {
			return fmt.Errorf("%w: %q; the keys of %s have several columns, and are written as %s", ErrKeyForm, k.text, s.subject(), form)
		}
	}
	return nil
}
