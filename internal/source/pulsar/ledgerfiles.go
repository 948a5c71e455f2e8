package pulsar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
)

// LedgerFiles is the source.Driver for offloaded ledgers that are named as files.
var LedgerFiles = files.Driver{Log: &files.Log{
	Format: format.PulsarOffload, Add: addLedgers,
	IsPart: func(name string) bool { return format.OffloadedLedger(name).Valid },
}}

// addLedgers adds files with ledgers of Pulsar, as one input.
func addLedgers(ctx, working context.Context, t *source.Import, in files.Found) error {
	f, parts := t.Format, in.Files
	if err := sortLedgers(parts); err != nil {
		return err
	}
	if f.Ledgers != nil && len(parts) > 1 {
		return source.Usagef("{ledger} works with one file only, got %d", len(parts))
	}
	for _, file := range parts {
		if ledger := format.OffloadedLedger(file.Name); ledger.Valid && t.Format.Ledgers == nil {
			f.Ledgers = append(f.Ledgers, ledger.V)
		}
	}
	s, err := t.LogSettings(ctx, f)
	if err != nil {
		return err
	}
	if s.Origin, err = originOf(ctx, t, parts, t.Value(topicOption)); err != nil {
		return err
	}
	return files.AddJoined(ctx, working, t, parts, s)
}

// originOf returns the topic of Pulsar that the ledgers in files are of, which their index
// objects name. It is want if that is not empty, or "" if no file has an index beside it.
func originOf(ctx context.Context, t *source.Import, parts []*files.File, want string) (string, error) {
	origin, by := "", ""
	if want != "" {
		origin, by = pulsarTopic(want), "the option topic-name"
	}
	unknown := ""
	for _, f := range parts {
		name := f.Name
		if !format.OffloadedLedger(name).Valid {
			continue // standard input, or a streamed ledger
		}
		index := format.OffloadIndexName(name)
		b, err := f.ReadBeside(ctx, filepath.Base(index))
		if errors.Is(err, fs.ErrNotExist) {
			unknown = cmp.Or(unknown, index)
			continue
		}
		if err != nil {
			return "", err
		}
		found, err := format.ParseOffloadIndex(b)
		if err != nil {
			return "", &format.Error{Place: index, Err: err}
		}
		if found.Topic != "" && origin != "" && found.Topic != origin {
			return "", &format.Error{Place: name, Err: fmt.Errorf("it is a ledger of %s, and %s is %s; a topic takes the ledgers of one", found.Topic, by, origin)}
		}
		if found.Topic != "" {
			origin, by = found.Topic, name
		}
	}
	if origin == "" {
		t.Warn("it is not known of which topic the ledgers are; give `--topic-name persistent://tenant/namespace/name`, or put the index object beside the file",
			"index", cmp.Or(unknown, "none"))
	}
	return origin, nil
}

// pulsarTopic completes the name of a topic as Pulsar's own tools do.
func pulsarTopic(name string) string {
	switch {
	case strings.Contains(name, "://"):
		return name
	case strings.Contains(name, "/"):
		return "persistent://" + name
	}
	return "persistent://public/default/" + name
}

// sortLedgers puts files in the order of their ledgers. The names begin with random uuids, so their
// order is another one.
func sortLedgers(parts []*files.File) error {
	for _, f := range parts {
		if !format.OffloadedLedger(f.Name).Valid && len(parts) > 1 {
			return source.Usagef("%s has no ledger in its name; several files need names like <uuid>-ledger-<number>", f.Name)
		}
	}
	ledger := func(f *files.File) int64 { return format.OffloadedLedger(f.Name).V }
	slices.SortFunc(parts, func(a, b *files.File) int { return cmp.Compare(ledger(a), ledger(b)) })
	for i, f := range parts[1:] {
		if ledger(f) == ledger(parts[i]) {
			return source.Usagef("%s and %s are copies of the same ledger; use the one whose uuid Pulsar has for the ledger", parts[i].Name, f.Name)
		}
	}
	return nil
}
