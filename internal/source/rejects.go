package source

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/util/fsync"
	"github.com/ledgerfold/ledgerfold/internal/util/lockedfile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// rejects keeps the records that cannot be added to a topic, in the topic or the file that --rejects names.
// It opens or creates this for the first of them.
type rejects struct {
	of      *manifest.Topic // nil: they are dropped
	isKnown bool            // of has noted where they are
	env     *Env
	name    string
	folder  string          // of a file with the name
	file    string          // from which records come, if there are several
	topic   *manifest.Topic // nil: a file, or not known yet

	hold        func(context.Context, []segments.Message) error // see RejectsOf.Hold
	areRepeated bool                                            // an earlier import has kept the same records; see Import.RepeatsRejects
}

// keep is an ingest.Settings.Reject.
func (r *rejects) keep(ctx context.Context, list []segments.Message) error {
	for _, m := range list {
		for i := range m.Properties {
			if p := &m.Properties[i]; r.file != "" && p.Key == appender.RejectPlace {
				p.Value = slices.Concat([]byte(r.file), []byte(": "), p.Value)
			}
		}
	}
	if r.hold != nil {
		return r.hold(ctx, list)
	}
	if r.of == nil {
		return nil
	}
	if !r.isKnown {
		if err := r.open(ctx); err != nil {
			return err
		}
		r.areRepeated = r.areRepeated && r.hasAny(ctx)
	}
	if r.areRepeated {
		return nil
	}
	if r.topic == nil {
		return appendLines(r.name, list)
	}
	_, err := ingest.Append(ctx, r.topic, slices.Values(list), ingest.Settings{Writer: r.env.Writer})
	return err
}

// hasAny reports whether the place is known to have rejects. A user may have deleted it since the last import.
func (r *rejects) hasAny(ctx context.Context) bool {
	if r.topic == nil {
		info, err := os.Stat(r.name)
		return err == nil && info.Size() > 0
	}
	m, err := r.topic.Latest(ctx)
	return err == nil && !m.Last.IsNone()
}

// open finds the place of the rejects, and notes it in their topic, so that an erasure reaches them.
func (r *rejects) open(ctx context.Context) error {
	place := manifest.Place{Kind: manifest.PlaceRejects, Address: r.name}
	err := r.findTopic(ctx)
	if err == nil && r.topic == nil {
		place.Kind, r.name, r.folder = manifest.PlaceRejectFile, InFolder(r.folder, r.name), ""
		place.Address, err = filepath.Abs(r.name)
	}
	if err == nil {
		err = r.of.AddPlace(ctx, place)
	}
	r.isKnown = err == nil
	return err
}

// findTopic opens the topic with the name. If there is none, it creates one, unless the name looks like
// that of a file.
func (r *rejects) findTopic(ctx context.Context) (err error) {
	if !IsFileName(r.name) {
		r.topic, err = r.of.OpenCompanion(ctx, r.env.Store, r.name, r.env.Topics)
		return err
	}
	r.topic, err = r.env.OpenTopic(ctx, r.name, false)
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return nil
	}
	return err
}

// IsFileName reports whether rejects with a name go to a file, unless there is such a topic.
func IsFileName(name string) bool { return strings.ContainsAny(name, "./") }

// appendLines adds messages to a file, and returns when they are on the disk.
func appendLines(name string, list []segments.Message) error {
	f, err := lockedfile.Open(name, os.O_CREATE|os.O_RDWR|os.O_APPEND)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var lines []byte
	if last := make([]byte, 1); info.Size() > 0 {
		if _, err := f.ReadAt(last, info.Size()-1); err != nil {
			return err
		}
		if last[0] != '\n' { // a run was killed while it wrote
			lines = append(lines, '\n')
		}
	}
	fields := slices.DeleteFunc(ndjson.SettledFields(), func(f ndjson.Field) bool { return f == ndjson.ID })
	for i := range list {
		lines = append(ndjson.Append(lines, &list[i], fields), '\n')
	}
	if _, err := f.Write(lines); err != nil {
		return err
	}
	if err := fsync.File(f); err != nil || info.Size() > 0 {
		return err
	}
	folder, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer folder.Close()
	return fsync.File(folder)
}

// errRejected returns an error if records were rejected.
func (r *rejects) errRejected(result *ingest.Result) error {
	if result.Rejected == 0 {
		return nil
	}
	kind := "file"
	if r.topic != nil {
		kind = "topic"
	}
	return fmt.Errorf("%w: %d; they are in the %s %s", ingest.ErrRejected, result.Rejected, kind, r.name)
}
