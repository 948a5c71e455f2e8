package manifest

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Export identifies the files of a snapshot, which is an input with the whole state of a topic.
type Export struct {
	// Files is a digest of the names and contents of the files.
	Files string

	// Name tells the export from the others of its source. It may be empty.
	Name string

	// Details are digests of whatever else decides the rows, such as the options for reading the files.
	// They contain no spaces, and begin with a letter or a digit.
	Details []string
}

// ExportRecord is what a topic knows of the last export of a source. It is committed with the export's differences.
// The zero value is that of a source without exports.
//
// It is stored as the Origin of a Source, in a form that release 0.3.0 also understands:
//
//	<files> name<hex> <details>... =<outcome> #<sequence> ^<version> @<position>
//
// While an export is only partly applied, the record has its name, but neither details nor an outcome.
type ExportRecord struct {
	Export

	// These files were first read after version readAfter, and the topic ended at firstRead with their first commit.
	// Release 0.3.0 knows only the position.
	readAfter segments.Null[Version]
	firstRead segments.Null[segments.Position]

	outcome  string // of the version that completed the export; see Manifest.outcome and pastExpiry
	sequence uint64 // counts the changes of the record, so that no two are equal
}

// namePrefix begins the word of a record that has Export.Name in hexadecimal digits.
const namePrefix = "name"

// ExportRecord returns the record that is stored under the name of a source.
func (m *Manifest) ExportRecord(ctx context.Context, source string) (ExportRecord, error) {
	s, _, err := m.Source(ctx, source)
	var r ExportRecord
	for i, word := range strings.Fields(s.Origin) {
		switch {
		case i == 0:
			r.Files = word
		case strings.HasPrefix(word, namePrefix):
			name, _ := hex.DecodeString(word[len(namePrefix):])
			r.Name = string(name)
		case word[0] == '=':
			r.outcome = word[1:]
		case word[0] == '#':
			r.sequence, _ = strconv.ParseUint(word[1:], 10, 64)
		case word[0] == '^':
			v, err := strconv.ParseUint(word[1:], 10, 64)
			r.readAfter = segments.Null[Version]{V: Version(v), Valid: err == nil}
		case word[0] == '@':
			at, err := segments.ParsePosition(word[1:])
			r.firstRead = segments.Null[segments.Position]{V: at, Valid: err == nil}
		default:
			r.Details = append(r.Details, word)
		}
	}
	return r, err
}

func (r ExportRecord) String() string {
	words := []string{r.Files}
	if r.Name != "" {
		words = append(words, namePrefix+hex.EncodeToString([]byte(r.Name)))
	}
	words = append(words, r.Details...)
	if r.outcome != "" {
		words = append(words, "="+r.outcome)
	}
	return fmt.Sprintf("%s #%d ^%d @%s", strings.Join(words, " "), r.sequence, r.readAfter.V, r.firstRead.V)
}

// outcome differs between two versions if their states can differ for another reason than erasure or expiry.
func (m *Manifest) outcome() string {
	outcome := fmt.Sprintf("%s/%v/%t", m.Last, m.Settings.Fold, m.Settings.EventTimeOrder)
	if m.RebuiltIn != 0 {
		outcome += fmt.Sprintf("/r%d", m.RebuiltIn)
	}
	return outcome
}

// pastExpiry differs between two versions if values have expired under a TTL that the later one no longer has.
// While there is a TTL, the details of an export change with time, and so bring expired rows back.
func (m *Manifest) pastExpiry() string {
	if m.ValuesSince == 0 || m.Settings.ValueRetention != Forever {
		return ""
	}
	return fmt.Sprintf("/%d", m.ValuesSince)
}

// Equals reports whether the state of m is that of an export: all of it was applied, and nothing was appended since.
// r must be a record of m. It may have more details than e, because a topic remembers how its inputs are read.
func (r ExportRecord) Equals(e Export, m *Manifest) bool {
	isUnchanged := r.outcome == m.outcome()+m.pastExpiry()
	if r.sequence == 0 { // release 0.3.0 has written it, in a commit of its own
		isUnchanged = r.firstRead.Valid && r.firstRead.V == m.Last && m.RebuiltIn == 0
	}
	lacks := func(detail string) bool { return !slices.Contains(r.Details, detail) }
	return isUnchanged && r.Files == e.Files && !slices.ContainsFunc(e.Details, lacks)
}

// Comparison marks an Append as differences between an export and the topic. These hold only for the state that was
// compared. So the append conflicts not only with other appends, but also with an erasure, a rebuild, a change of the fold,
// and with any change of the record: another writer may have found that a newer export has no differences.
type Comparison struct {
	With *Manifest // the version that was compared

	// Source names the record, and is "" if the topic keeps none. Record is the one of With, and Commits counts
	// the appends of this comparison that were committed since.
	Source  string
	Record  ExportRecord
	Commits uint64

	Export     Export
	IsComplete bool    // with this append, the state of the topic is that of the export
	ReadAfter  Version // the latest version before the export was read
	IsOld      bool    // the export was also read at some unknown time, so it counts as older than all erasures
}

// Predates reports whether the export was read before an erasure, in this import or in an earlier one. Then the export
// must not bring the key back.
func (c *Comparison) Predates(e Erasure) bool {
	r := c.Record
	if c.IsOld || e.In > c.ReadAfter {
		return true
	}
	return r.Files == c.Export.Files && (r.readAfter.Valid && e.In > r.readAfter.V || r.firstRead.Valid && e.Has(r.firstRead.V))
}

// Check returns an ErrConflict if the comparison does not hold for version m. It leaves appends to the caller.
func (c *Comparison) Check(ctx context.Context, m *Manifest) error {
	_, err := c.check(ctx, m)
	return err
}

func (c *Comparison) check(ctx context.Context, m *Manifest) (ExportRecord, error) {
	switch {
	case m.ErasedIn != c.With.ErasedIn:
		return ExportRecord{}, conflict("a key was erased since the snapshot was compared")
	case m.RebuiltIn != c.With.RebuiltIn:
		return ExportRecord{}, conflict("the topic was rebuilt since the snapshot was compared")
	case !m.Settings.FoldsAs(c.With.Settings):
		return ExportRecord{}, conflict("the fold has changed since the snapshot was compared")
	case c.Source == "":
		return ExportRecord{}, nil
	}
	record, err := m.ExportRecord(ctx, c.Source)
	isExpected := record.sequence == c.Record.sequence+c.Commits && (c.Commits > 0 || record.String() == c.Record.String())
	if err == nil && !isExpected {
		err = conflict("another snapshot was applied since this one was compared")
	}
	return record, err
}

// apply checks the comparison, and returns the sources that it changes. m has the segments of the append already.
func (c *Comparison) apply(ctx context.Context, m *Manifest) ([]Source, error) {
	if c == nil {
		return nil, nil
	}
	was, err := c.check(ctx, m)
	if err != nil || c.Source == "" {
		return nil, err
	}
	next := ExportRecord{
		Export: Export{Files: c.Export.Files, Name: c.Export.Name}, sequence: was.sequence + 1,
		readAfter: segments.Some(c.ReadAfter), firstRead: segments.Some(m.Last),
	}
	if was.Files == next.Files && was.readAfter.Valid {
		next.readAfter.V = min(next.readAfter.V, was.readAfter.V)
	}
	if was.Files == next.Files && was.firstRead.Valid {
		next.firstRead = was.firstRead
	}
	if c.IsOld {
		next.readAfter = segments.Some(Version(0))
		next.firstRead = segments.Some(segments.None)
	}
	if c.IsComplete {
		// Rows that were compared may have expired since, and then the next comparison must add them.
		next.Details, next.outcome = c.Export.Details, m.outcome()+c.With.pastExpiry()
	}
	return []Source{{Name: c.Source, Lines: 1, Origin: next.String()}}, nil
}
