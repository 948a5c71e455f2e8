package delta

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/ahead"
	"github.com/ledgerfold/ledgerfold/objstore"
)

var (
	// ErrConflict says that another writer has committed since the state was read.
	ErrConflict = errors.New("the table was changed at the same time")

	// ErrOvertaken says that another writer may have cleaned up the log meanwhile. A commit may count or
	// not. Read the table again.
	ErrOvertaken = errors.New("the log of the table was cleaned up at the same time")

	// ErrUnsupported says that another program has made something of the table that this one
	// can't continue.
	ErrUnsupported = errors.New("the table can't be written by this program")
)

// Table is the folder of a table. Nothing is requested before Latest.
type Table struct{ Objects objstore.Store }

// State is a version of a table. It must not be changed.
type State struct {
	Version int64 // -1: there is no table
	Files   map[string]*File

	protocol *protocol
	metadata *metadata
	txns     map[string]*transaction
	removed  map[string]*removed

	checkpoint int64 // version of the last one, or -1
	lowered    int64 // version that has lowered the protocol, or 0
	owner      Owner // can be nil
}

const (
	logFolder     = "_delta_log/"
	lastKey       = logFolder + "_last_checkpoint"
	commitEnd     = ".json"
	checkpointEnd = ".checkpoint.parquet"
	maxLogBytes   = 1 << 30
)

func versionKey(v int64) string { return fmt.Sprintf("%s%020d.json", logFolder, v) }

func checkpointKey(v int64) string { return fmt.Sprintf("%s%020d%s", logFolder, v, checkpointEnd) }

// logName matches commits, checksums, checkpoints and compacted commits, whichever engine wrote them.
var logName = regexp.MustCompile(`^` + logFolder + `(\d{20})(\.json|\.crc|\.checkpoint(?:\.\d{10}\.\d{10})?\.parquet|\.\d{20}\.compacted\.json)$`)

// logObject returns the version of an object of the log, and the end of its name. For any other key
// the end is "".
func logObject(key string) (version int64, end string) {
	parts := logName.FindStringSubmatch(key)
	if parts == nil {
		return 0, ""
	}
	version, err := strconv.ParseInt(parts[1], 10, 64)
	if err != nil {
		return 0, ""
	}
	return version, parts[2]
}

// Latest reads the newest version. It costs two GET and a LIST, and a GET for each commit since
// the last checkpoint.
func (t *Table) Latest(ctx context.Context) (*State, error) {
	s, err := t.latest(ctx)
	if errors.Is(err, objstore.ErrNotFound) {
		err = fmt.Errorf("%w: %w", ErrOvertaken, err)
	}
	if err != nil {
		return nil, fmt.Errorf("read Delta table: %w", err)
	}
	return s, nil
}

func (t *Table) latest(ctx context.Context) (*State, error) {
	first, err := t.lastCheckpoint(ctx)
	if err != nil {
		return nil, err
	}
	return t.readFrom(ctx, first)
}

// readFrom reads the newest version from the part of the log that begins with the version first.
func (t *Table) readFrom(ctx context.Context, first int64) (*State, error) {
	s := &State{
		Version: -1, Files: map[string]*File{}, txns: map[string]*transaction{}, removed: map[string]*removed{},
		checkpoint: -1,
	}
	var commits []int64
	for e, err := range t.Objects.List(ctx, logFolder, fmt.Sprintf("%s%020d", logFolder, first)) {
		if err != nil {
			return nil, err
		}
		switch v, end := logObject(e.Key); end {
		case checkpointEnd:
			s.checkpoint = v
		case commitEnd:
			commits = append(commits, v)
		}
	}
	if first > 0 && s.checkpoint < 0 {
		// Another engine may have written it in several parts. An older one does as well.
		if s, err := t.readFrom(ctx, 0); err != nil || s.Version >= first {
			return s, err
		}
		return nil, fmt.Errorf("%w: its checkpoint %d is gone or is not listed", ErrUnsupported, first)
	}
	var versions []int64
	if s.checkpoint >= 0 {
		versions = append(versions, s.checkpoint)
	}
	versions = append(versions, slices.DeleteFunc(commits, func(v int64) bool { return v <= s.checkpoint })...)
	reader := ahead.Reader[int64, logPart]{MaxJobs: checkpointEvery, Do: func(ctx context.Context, v int64) logPart {
		return t.readPart(ctx, v, v == s.checkpoint)
	}}
	for part := range reader.Run(ctx, slices.Values(versions)) {
		if part.version != s.checkpoint && part.version != s.Version+1 {
			return nil, fmt.Errorf("%w: its log has no version %d", ErrUnsupported, s.Version+1)
		}
		if part.err != nil {
			return nil, part.err
		}
		s.apply(part.version, part.actions)
	}
	return s, s.check()
}

// logPart is a commit or a checkpoint.
type logPart struct {
	version int64
	actions []action
	err     error
}

func (t *Table) readPart(ctx context.Context, v int64, isCheckpoint bool) logPart {
	what, key, decode := "version", versionKey(v), decodeCommit
	if isCheckpoint {
		what, key, decode = "checkpoint", checkpointKey(v), decodeCheckpoint
	}
	body, err := t.Objects.Get(ctx, key, maxLogBytes)
	if err != nil {
		return logPart{version: v, err: err}
	}
	actions, err := decode(body)
	if err != nil {
		return logPart{version: v, err: fmt.Errorf("%s %d: %w", what, v, err)}
	}
	return logPart{version: v, actions: actions}
}

// lastCheckpoint returns the version of a checkpoint from which on the log can be read. The
// object that has it is only there to save requests.
func (t *Table) lastCheckpoint(ctx context.Context) (int64, error) {
	body, err := t.Objects.Get(ctx, lastKey, 1<<20)
	if errors.Is(err, objstore.ErrNotFound) {
		return 0, nil
	}
	var last struct{ Version int64 }
	if err == nil && json.Unmarshal(body, &last) != nil {
		return 0, nil
	}
	return last.Version, err
}

// apply makes s the version that has the actions.
func (s *State) apply(v int64, actions []action) {
	s.Version = v
	for _, a := range actions {
		switch {
		case a.Protocol != nil:
			if s.protocol != nil && a.Protocol.MinReader < s.protocol.MinReader {
				s.lowered = v
			}
			s.protocol = a.Protocol
		case a.Metadata != nil:
			s.metadata = a.Metadata
		case a.Txn != nil:
			s.txns[a.Txn.App] = a.Txn
		case a.Remove != nil:
			delete(s.Files, a.Remove.id())
			s.removed[a.Remove.id()] = a.Remove
		case a.Add != nil:
			delete(s.removed, a.Add.id())
			s.Files[a.Add.id()] = a.Add
		}
	}
}

// ID returns the UUID of the table, or "" if there is no table.
func (s *State) ID() string {
	if s.metadata == nil {
		return ""
	}
	return s.metadata.ID
}

// Property returns a property of the table, as Commit has set it, or as others have changed it.
func (s *State) Property(name string) string {
	if s.metadata == nil {
		return ""
	}
	return s.metadata.Configuration[name]
}

// Change is what a commit changes. A file in both Remove and Add gets another deletion vector.
type Change struct {
	ID         string    // of this commit; no other has it
	Time       time.Time // for readers that ask for the version of a time
	Schema     *arrow.Schema
	Name       string            // of the table
	Properties map[string]string // are added to those that the table has
	App        string            // name of the writer
	AppVersion int64             // how far the writer is
	Remove     []*File
	Add        []*File

	// DropVectors makes the table one for readers of version 1. No file may have a deletion vector after
	// the commit. AllowVectors takes that back. A new table allows them.
	DropVectors, AllowVectors bool
}

// Commit makes the version after s. If another writer was faster, the error is ErrConflict, and
// nothing has changed. After any other error, the commit may have been made.
func (t *Table) Commit(ctx context.Context, s *State, c Change) (*State, error) {
	if err := s.checkRules(c); err != nil {
		return nil, fmt.Errorf("write Delta table: %w", err)
	}
	ms := c.Time.UnixMilli()
	actions := []action{{Info: map[string]any{
		"timestamp": ms, "operation": "MERGE", "operationParameters": map[string]any{}, "engineInfo": "Ledgerfold", "txnId": c.ID,
		"isBlindAppend": false,
	}}}
	if p := s.changedProtocol(c); p != nil {
		actions = append(actions, action{Protocol: p})
	}
	if m := s.changedMetadata(c); m != nil {
		actions = append(actions, action{Metadata: m})
	}
	actions = append(actions, action{Txn: &transaction{c.App, c.AppVersion, ms}})
	for _, f := range c.Remove {
		actions = append(actions, action{Remove: &removed{f.Path, ms, true, true, f.PartitionValues, f.Size, f.Vector}})
	}
	for _, f := range c.Add {
		add := *f
		add.PartitionValues, add.DataChange = map[string]string{}, true
		actions = append(actions, action{Add: &add})
	}
	return t.commit(ctx, s, actions)
}

func (t *Table) commit(ctx context.Context, s *State, actions []action) (*State, error) {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	for _, a := range actions {
		if err := encoder.Encode(a); err != nil {
			return nil, fmt.Errorf("write Delta table: %w", err)
		}
	}
	v := s.Version + 1
	err := objstore.PutOnce(ctx, t.Objects, versionKey(v), body.Bytes())
	if errors.Is(err, objstore.ErrExists) {
		err = ErrConflict
	}
	if err == nil {
		err = t.checkCounts(ctx, v)
	}
	if err != nil {
		return nil, fmt.Errorf("write Delta table: version %d: %w", v, err)
	}
	next := *s
	next.Files, next.removed, next.txns = maps.Clone(s.Files), maps.Clone(s.removed), maps.Clone(s.txns)
	next.apply(v, actions)
	return &next, nil
}

// checkCounts returns ErrOvertaken unless readers see the commit v, which was just put. Its number may
// have been free only because a purge has deleted the log before a later checkpoint.
func (t *Table) checkCounts(ctx context.Context, v int64) error {
	for e, err := range t.Objects.List(ctx, logFolder, versionKey(v)) {
		if err != nil {
			return err
		}
		if _, end := logObject(e.Key); end == checkpointEnd {
			return ErrOvertaken
		}
	}
	return nil
}

// changedMetadata returns the metadata after c, or nil if it stays as it is. What others have set
// is kept.
func (s *State) changedMetadata(c Change) *metadata {
	m := &metadata{
		ID: tableID(c.ID), Name: c.Name, Format: format{"parquet", map[string]string{}}, PartitionColumns: []string{},
		Created: c.Time.UnixMilli(), Configuration: map[string]string{propertyVectors: "true"},
	}
	if s.metadata != nil {
		copied := *s.metadata
		copied.Configuration = maps.Clone(copied.Configuration)
		m = &copied
	}
	m.Schema = schemaString(c.Schema, m.Schema)
	if m.Configuration == nil {
		m.Configuration = map[string]string{}
	}
	maps.Copy(m.Configuration, c.Properties)
	if c.DropVectors || c.AllowVectors {
		m.Configuration[propertyVectors] = strconv.FormatBool(c.AllowVectors)
	}
	if s.metadata != nil && m.Schema == s.metadata.Schema && maps.Equal(m.Configuration, s.metadata.Configuration) {
		return nil
	}
	return m
}

func tableID(id string) string {
	key := strings.TrimPrefix(NewVectors("table "+id).Key(), "deletion_vector_")
	return strings.TrimSuffix(key, ".bin")
}

func decodeCommit(body []byte) (actions []action, err error) {
	for d := json.NewDecoder(bytes.NewReader(body)); d.More(); {
		var a action
		if err := d.Decode(&a); err != nil {
			return nil, err
		}
		actions = append(actions, a)
	}
	return actions, nil
}
