package format

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// eventKeys is a layer over change events and decoded messages, which gives their keys the spelling of the topic.
type eventKeys struct {
	format
	unit     Unit
	speller  *keyspell.Speller
	messages []segments.Message
	keys     []byte

	passesOthers bool // see Settings.PassesOtherKeys

	stepped keyspell.Spelling // that the step has
}

func (f *eventKeys) Next(rec *Record) error {
	if err := f.format.Next(rec); err != nil || !record.NotesOf(rec).HasTypedKeys {
		return err
	}
	f.messages, f.keys = f.messages[:0], f.keys[:0]
	for i := range rec.Messages {
		written := rec.Messages[i].Key
		if written == nil {
			continue
		}
		respells := f.speller.Respells(written)
		key, fits := f.speller.SpellEvent(written)
		rec.IsRespelled = respells && fits
		if !fits && f.speller.OfRows && !f.passesOthers { // without files, tables with different keys can share a topic
			return f.unit.Bad(rec, fmt.Errorf("the event has the key %s, and the rows of the topic have the key %s, so it would change none of them; "+
				"ingest the rows into a new topic with the key of the events, or if a time is a number here, send the events with their schema", quote(written), quote(strings.Join(f.speller.Names(), ","))))
		}
		if bytes.Equal(key, written) {
			continue
		}
		if len(f.messages) == 0 {
			f.messages = append(f.messages, rec.Messages...)
		}
		f.keys = append(f.keys, key...)
		f.messages[i].Key = f.keys[len(f.keys)-len(key) : len(f.keys) : len(f.keys)]
	}
	f.spellOldKeys(rec)
	if len(f.messages) > 0 {
		if rec.Former == nil {
			rec.Former = rec.Messages
		}
		rec.Messages = f.messages
	}
	return nil
}

func (f *eventKeys) hasLearned() bool { return f.stepped.Shape != f.speller.Shape }

// step is for keys that are objects.
func (f *eventKeys) step() mapping.Step {
	f.stepped = f.speller.Spelling
	spelling := f.stepped
	return func(d *mapping.Draft) record.Reason {
		switch {
		case spelling.Shape == "": // the first key decides it
			return record.FirstRows
		case !spelling.Respells(d.Keys.Text(0)):
			return ""
		}
		speller := keyspell.Speller{Spelling: spelling}
		keys := &shred.Array{Type: d.Keys.Type, Length: d.Keys.Length, Offsets: make([]int32, d.Keys.Length+1)}
		for row := range keys.Length {
			key, fits := speller.SpellEvent(d.Keys.Text(row))
			if !fits {
				return record.NewShape
			}
			keys.Data = append(keys.Data, key...)
			keys.Offsets[row+1] = int32(len(keys.Data))
		}
		d.Keys = keys
		for i := range d.Samples {
			d.Samples[i].IsRespelled = true
		}
		d.WhenTaken(func() { f.speller.HasChanged = f.speller.HasChanged || speller.HasChanged })
		return ""
	}
}

func (*eventKeys) describe(*record.ColumnBatch) {}

// spellOldKeys spells the old keys of rows that lack columns. They must not change the spelling of the topic.
func (f *eventKeys) spellOldKeys(rec *Record) {
	for i := range rec.Omissions {
		if omission := &rec.Omissions[i]; omission.OldKey != nil {
			trial := keyspell.Speller{Spelling: f.speller.Spelling}
			key, _ := trial.SpellEvent(omission.OldKey) // a key that does not fit finds no row
			omission.OldKey = bytes.Clone(key)
		}
	}
}
