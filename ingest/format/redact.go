package format

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// A bad record is stored as a reject, together with the text of its error. This file keeps dropped columns out of both.

// withheld stands for a rejected record that cannot be parsed.
const withheld = "(not kept, because it may have a dropped column)"

// redacted is Record.Redact.
func (f *dropping) redacted(rec *Record) *Record {
	nothing := &Record{Text: []byte(withheld)}
	messages := slices.Clone(rec.Messages)
	isParsed, losesKey := len(messages) > 0, false
	for i := range messages {
		m := &messages[i]
		revealsColumn := f.keys.Member(m.Key) != "" || mapping.IsPlainKey(m.Key) && f.settings.Findings.KeyColumn() != ""
		if len(m.Value) > 0 {
			value, err := f.redactor.Append(nil, m.Value)
			m.Value, isParsed = value, isParsed && err == nil
			revealsColumn = revealsColumn || f.redactor.CopiedTo(m.Key, value) != ""
		}
		if revealsColumn {
			m.Key, losesKey = nil, true
		}
	}
	if s := f.settings; s.hasRows() && s.hasPaths() || s.Name == Debezium { // the text has the row as an object
		text, err := f.redactor.Append(nil, rec.Text)
		if err != nil || losesKey && s.Name == Debezium {
			return nothing
		}
		return &Record{Text: text}
	}
	if !isParsed {
		return nothing
	}
	return &Record{Messages: messages}
}

// masked returns the error of a bad record without the data that its reject loses. Other errors stay as they are.
func (f *dropping) masked(rec *Record, err error) error {
	if err == nil {
		return nil
	}
	bad, ok := errors.AsType[*Error](err)
	if !ok || !bad.IsRecord {
		return err
	}
	s := f.settings
	names := slices.Concat([]string{s.Key, s.Value, s.EventTime, s.TimeFormat, eventMembers}, s.Drop, s.DeleteWhen, s.Columns)
	public := strings.Join(names, " ") + " " + contentsOf(f.redacted(rec))
	return &Error{Place: bad.Place, IsRecord: true, Err: &maskedError{bad.Err, wordsOf(contentsOf(rec)), wordsOf(public)}}
}

// eventMembers are the names that the errors of change events quote.
const eventMembers = "op before after"

// contentsOf returns all data of a record.
func contentsOf(rec *Record) string {
	if string(rec.Text) == withheld {
		return ""
	}
	parts := [][]byte{rec.Text}
	for _, m := range rec.Messages {
		parts = append(parts, m.Key, m.Value)
	}
	return string(bytes.Join(parts, []byte(" ")))
}

var (
	wordPattern = lazy.Regexp(`[\pL\pN]+`)
	// numberPattern finds the words with a digit. Its first group has those that belong to the wording of errors.
	numberPattern = lazy.Regexp(`(\b(?:as(?: in)? [-+\d][-+:.\dTZ]*|since 1970|UTF-\d+|base64|byte \d+|\d+ bits))|\pL*\pN[\pL\pN]*`)
	dayPattern    = lazy.Regexp(`\b\d{1,2} (?:January|February|March|April|May|June|July|August|September|October|November|December)\b`)
	quotePattern  = lazy.Regexp(`"(?:[^"\\]|\\.)*(?:"|$)`)
)

func wordsOf(text string) map[string]bool {
	words := make(map[string]bool)
	for _, word := range wordPattern().FindAllString(text, -1) {
		words[word] = true
	}
	return words
}

// maskedError hides data in the text of an error. The errors of many decoders pass here, so it goes by the text alone.
// A quotation may be shortened, escaped or decoded from binary data, and stays only if all its words are public.
// Errors quote all data but numbers and times. So outside quotations, only words with a digit can be of the record.
type maskedError struct {
	err      error
	inRecord map[string]bool
	isPublic map[string]bool // the word is in the reject or in an option
}

const mask = "***"

func (e *maskedError) Error() string { return e.hide(e.err.Error()) }
func (e *maskedError) Unwrap() error { return e.err }

// Spell implements option.Speller.
func (e *maskedError) Spell(s option.Style) string {
	if e.Error() == e.err.Error() {
		return s.Respell(e.err).Error() // the style may put options in quotes
	}
	return e.hide(s.Respell(e.err).Error())
}

func (e *maskedError) hide(text string) string {
	text = quotePattern().ReplaceAllStringFunc(text, func(quoted string) string {
		for word := range wordsOf(quoted) {
			if !e.isPublic[word] {
				return `"` + mask + `"`
			}
		}
		return quoted
	})
	if strings.Contains(text, `"`+mask+`"`) {
		text = dayPattern().ReplaceAllString(text, mask) // the days that a hidden date can mean
	}
	return numberPattern().ReplaceAllStringFunc(text, func(word string) string {
		isWording := numberPattern().FindStringSubmatch(word)[1] != ""
		if !isWording && e.inRecord[word] && !e.isPublic[word] {
			return mask
		}
		return word
	})
}
