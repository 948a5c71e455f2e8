package files

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"

	"github.com/ledgerfold/ledgerfold/internal/appender/cursor"
	"github.com/ledgerfold/ledgerfold/internal/source/reading"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// forgottenLoad is what a topic keeps of the first file of a full load when a resync forgets the files that are gone. A file
// that appears under that name later is either the old one, which comes late, or a new full load. Only its rows tell which.
type forgottenLoad struct {
	Cursor manifest.Source `json:"cursor"`
	State  manifest.Source `json:"state"`
	Memory reading.Memory  `json:"reading"` // that the cursor fits; the resync may have changed the options
}

func (s *fileSet) forgottenName(standIn *File) string {
	return "\x00forgotten:" + s.name(":", standIn.ID)
}

// forgottenLoads returns the sources that a resync stores for the full loads that are gone.
func (s *fileSet) forgottenLoads(v *inventory) (notes []manifest.Source, _ error) {
	for _, d := range v.deliveries {
		if !d.matters() || d.isListed() || !d.first.isFullLoad() || !d.first.isFirstPart() {
			continue
		}
		k := d.furthest()
		text, err := json.Marshal(forgottenLoad{k.cursor, k.state, s.Saved.Memory}, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
		if err != nil {
			return nil, err
		}
		notes = append(notes, manifest.Source{Name: s.forgottenName(d.first), Lines: 1, Origin: string(text)})
	}
	return notes, nil
}

// stateAfterResync is partStateOf for a file that the topic does not know. It is partNew unless the file differs from a
// forgottenLoad with its name.
func (s *fileSet) stateAfterResync(ctx context.Context, f *File) (partState, error) {
	if !f.isFirstPart() || s.summary.Forgotten != "" { // a sweep may have forgotten a later load
		return partNew, nil
	}
	stored, isKnown, err := s.Latest.Source(ctx, s.forgottenName(s.standIn(f.resolved)))
	if !isKnown {
		return partNew, err
	}
	var old forgottenLoad
	if err := json.Unmarshal([]byte(stored.Origin), &old); err != nil {
		return partNew, errors.Join(manifest.ErrUnsupported, err)
	}
	if cursor.HasRejects(old.Cursor) {
		return partNew, nil // the file may be a correction
	}
	then := *s
	then.target, err = withoutOptions(s.Job).targetFor(ctx, s.Topic, s.Latest)
	if err != nil {
		return partNew, err
	}
	then.Saved.Memory = old.Memory
	state, err := then.partStateOf(ctx, f, &knownFile{cursor: old.Cursor, state: old.State})
	switch {
	case errors.Is(err, reading.ErrContradicts): // the file has another format now, so the two cannot be compared
		return partNew, nil
	case state == partReplaced, state == partGrown:
		return state, err
	}
	return partNew, err
}
