package ingest_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func numberedRows(name string, count int) (file []byte) {
	row := `{"id":"k%d","n":"%[1]d"}` + "\n"
	if name == format.CSV {
		file, row = []byte("id,n\n"), "k%d,%[1]d\n"
	}
	for i := range count {
		file = fmt.Appendf(file, row, i)
	}
	return file
}

func TestOnlyTypedRowsInANewTopicNameColumnChecksums(t *testing.T) {
	for _, c := range []struct {
		topic   manifest.NewTopic
		format  string
		source  string
		isNamed bool
	}{
		{manifest.NewTopic{}, format.CSV, "file", true},
		{manifest.NewTopic{}, format.CSV, "", true},
		{manifest.NewTopic{}, format.NDJSON, "file", false},
		{manifest.NewTopic{WithoutColumnChecksums: true}, format.CSV, "file", false},
		{manifest.NewTopic{WithoutColumnChecksums: true}, format.CSV, "", false},
		{manifest.NewTopic{Set: []string{"layout=rows"}}, format.CSV, "file", false},
	} {
		c.topic.Name = "t"
		topic, err := manifest.Create(t.Context(), new(mem.Store), c.topic, manifest.Env{})
		if err != nil {
			t.Fatal(err)
		}
		s := ingest.Settings{Source: c.source, Format: format.Settings{Name: c.format, Key: "id"}}
		if _, err := ingest.Run(t.Context(), topic, bytes.NewReader(numberedRows(c.format, 5000)), s); err != nil {
			t.Fatal(err)
		}
		m, err := topic.Latest(t.Context())
		if err != nil || slices.Contains(m.Features(), "column_checksums") != c.isNamed ||
			slices.Contains(m.Features(), "source_sums") != (m.ColumnChecksums != "" && c.source != "") {
			t.Errorf("%+v: the features are %v, %v", c, m.Features(), err)
		}
	}
}

// An earlier release begins a source with a checksum of texts, also in a topic with column checksums.
func TestAResyncKeepsTheKindOfChecksumOfASource(t *testing.T) {
	for _, name := range []string{format.NDJSON, format.CSV} {
		load := func(topic manifest.NewTopic, resyncOf *manifest.Manifest) (*manifest.Manifest, string) {
			w := worldOf(t, topic)
			s := ingest.Settings{Source: "file", Format: format.Settings{Name: name, Key: "id"}, ResyncOf: resyncOf}
			if _, err := ingest.Run(t.Context(), w.topic, bytes.NewReader(numberedRows(name, 5000)), s); err != nil {
				t.Fatal(err)
			}
			m, err := w.topic.Latest(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			source, _, err := m.Source(t.Context(), "file")
			if err != nil {
				t.Fatal(err)
			}
			return m, source.Origin
		}
		real, want := load(manifest.NewTopic{WithoutColumnChecksums: true}, nil)
		if _, got := load(manifest.NewTopic{}, real); got != want || want == "" {
			t.Errorf("%s: the resync has the checksum %q, want %q", name, got, want)
		}
	}
}

// JSON lines begin a checksum of values, and CSV one of members.
func TestASourceKeepsItsKindOfChecksumInAnyFormat(t *testing.T) {
	for _, names := range [][]string{{format.NDJSON, format.CSV}, {format.CSV, format.NDJSON}} {
		topic, err := manifest.Create(t.Context(), new(mem.Store), manifest.NewTopic{Name: "t", Set: []string{"batch_bytes=4KiB"}}, manifest.Env{})
		if err != nil {
			t.Fatal(err)
		}
		run := func(name string, file []byte) (ingest.Result, error) {
			if name == format.NDJSON {
				file = append([]byte("\n"), file...) // in place of the header, so that the rows have the same lines
			}
			return ingest.Run(t.Context(), topic, bytes.NewReader(file), ingest.Settings{Source: "file", Format: format.Settings{Name: name, Key: "id"}})
		}
		for i := range 4 {
			name := names[i%2]
			file := numberedRows(name, 1000*(i+1))
			if r, err := run(name, file); err != nil || r.Messages != 1000 {
				t.Fatalf("%v, run %d: %s, %v", names, i, brief(r), err)
			}
			changed := bytes.Replace(file, fmt.Append(nil, "k", 1000*i+500), []byte("other"), 1)
			if r, err := run(name, changed); !errors.Is(err, ingest.ErrBadInput) {
				t.Fatalf("%v, run %d with a changed row: %s, %v", names, i, brief(r), err)
			}
		}
	}
}

func TestAFileIsRecognizedByAnyKindOfChecksum(t *testing.T) {
	for _, name := range []string{format.CSV, format.NDJSON} {
		checkRecognition(t, name)
	}
}

func checkRecognition(t *testing.T, name string) {
	file, s := numberedRows(name, 2000), format.Settings{Name: name, Key: "id"}
	tally := func(changedKeys ...string) *cursor.Tally {
		changed := file
		for _, key := range changedKeys {
			changed = bytes.Replace(changed, []byte(key), []byte("other"), 1)
		}
		records, err := format.Open(bytes.NewReader(changed), s)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { records.Close() })
		return cursor.NewTally(records)
	}
	for _, isOld := range []bool{false, true} {
		w := worldOf(t, manifest.NewTopic{Set: []string{"batch_bytes=4KiB"}, WithoutColumnChecksums: isOld})
		if _, err := ingest.Run(t.Context(), w.topic, bytes.NewReader(file), ingest.Settings{Source: "file", Format: s}); err != nil {
			t.Fatal(err)
		}
		known := w.source("file")
		isSame, _ := tally().Reaches(known)
		isChangedSame, _ := tally("k700").Reaches(known)
		if !isSame || isChangedSame {
			t.Errorf("by %s, the file is recognized: %v, and with a changed row: %v", known.Origin, isSame, isChangedSame)
		}
		onlyLast, _ := tally("k1999").FindLast(known)
		twoLast, _ := tally("k1998", "k1999").FindLast(known)
		if onlyLast != known.Lines || twoLast != 0 {
			t.Errorf("by %s, the file is new behind line %d if its last row has changed, and behind %d if two have", known.Origin, onlyLast, twoLast)
		}
	}
}
