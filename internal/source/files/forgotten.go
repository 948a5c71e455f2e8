package files

import (
	"errors"

	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// forgottenLoad is what a topic keeps of the first file of a full load when a resync forgets the files that are gone. A file
// that appears under that name later is either the old one, which comes late, or a new full load. Only its rows tell which.
type forgottenLoad struct {
	Cursor manifest.Source `json:"cursor"`
	State  manifest.Source `json:"state"`
	Memory reading.Memory  `json:"reading"` // that the cursor fits; the resync may have changed the options
}

// forgottenLoads returns the sources that a resync stores for the full loads that are gone. memory is that of the topic.
func forgottenLoads(set setName, full *fullInventory, memory reading.Memory) (notes []manifest.Source, _ error) {
	for _, d := range full.deliveries {
		if !d.matters() || d.isListed() || !d.first.isFullLoad() || !d.first.isFirstPart() {
			continue
		}
		k := d.furthest()
		s, err := sourceOfRecord(set.forgotten(d.first.ID), forgottenLoad{k.cursor, k.state, memory}, 1)
		if err != nil {
			return nil, err
		}
		notes = append(notes, s)
	}
	return notes, nil
}

// stateAfterResync is partStateOf for a file that the topic does not know. It is partNew unless the file differs from a
// forgottenLoad with its name.
func (p *planner) stateAfterResync(f *File) (partState, error) {
	if !f.isFirstPart() || p.summary.Forgotten != "" { // a sweep may have forgotten a later load
		return partNew, nil
	}
	record, err := loadRecord(p.set.forgotten(p.folder.standIn(f.resolved).ID), p.inv.stored)
	if !record.IsStored {
		return partNew, err
	}
	old := record.V
	if cursor.HasRejects(old.Cursor) {
		return partNew, nil // the file may be a correction
	}
	then, err := p.probe.withMemory(old.Memory)
	if err != nil {
		return partNew, err
	}
	state, err := comparePart(then, f, old.Cursor, old.State)
	switch {
	case errors.Is(err, reading.ErrContradicts): // the file has another format now, so the two cannot be compared
		return partNew, nil
	case state == partReplaced, state == partGrown:
		return state, err
	}
	return partNew, err
}
