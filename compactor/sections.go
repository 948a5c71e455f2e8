package compactor

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/store/keypages"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The rounds of a shuffle pass on files of numbered sections. The plan says how many a file has.
//
//	| directory | section 0 | section 1 | ... |
//
// The directory has an item for each section: its offset as a uint64, and as uint32 its length, its CRC-32C, and the CRC-32C of these
// 16 bytes, which starts from the section's number.
const directoryItemBytes = 20

var (
	little     = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// sectionWriter makes a file whose sections come in pieces. It keeps the memory of the pieces.
type sectionWriter struct {
	pieces [][][]byte // by section
	bytes  int64      // that it holds
}

func newSectionWriter(sections int) *sectionWriter {
	return &sectionWriter{pieces: make([][][]byte, sections)}
}

// add appends a piece to a section.
func (w *sectionWriter) add(section int, piece []byte) {
	const overhead = 80 // of a piece, here and in a segments.Buffer
	if len(piece) > 0 {
		w.pieces[section] = append(w.pieces[section], piece)
		w.bytes += int64(len(piece)) + overhead
	}
}

// take returns the file, and begins the next one.
func (w *sectionWriter) take() *segments.Buffer {
	directory := make([]byte, 0, len(w.pieces)*directoryItemBytes)
	offset := uint64(cap(directory))
	for i, pieces := range w.pieces {
		var size, crc uint32
		for _, piece := range pieces {
			size, crc = size+uint32(len(piece)), crc32.Update(crc, castagnoli, piece)
		}
		directory = little.AppendUint64(directory, offset)
		directory = little.AppendUint32(directory, size)
		directory = little.AppendUint32(directory, crc)
		directory = little.AppendUint32(directory, crc32.Update(uint32(i), castagnoli, directory[i*directoryItemBytes:]))
		offset += uint64(size)
	}
	file := new(segments.Buffer)
	file.WriteWithoutCopy(directory)
	for _, pieces := range w.pieces {
		for _, piece := range pieces {
			file.WriteWithoutCopy(piece)
		}
	}
	clear(w.pieces)
	w.bytes = 0
	return file
}

// joinSections returns the file of some sections, whose memory it keeps.
func joinSections(sections [][]byte) *segments.Buffer {
	w := newSectionWriter(len(sections))
	for i, s := range sections {
		w.add(i, s)
	}
	return w.take()
}

// sectionFile reads a file of a sectionWriter.
type sectionFile struct {
	name   string
	source segments.Source
}

// section says where a section is.
type section struct {
	offset     int64
	bytes, crc uint32
}

func (f sectionFile) corrupt(what string) error {
	return &segments.CorruptError{Object: f.name, Batch: -1, Err: fmt.Errorf("the checksum of %s is wrong", what)}
}

// locate returns the sections [g.from, g.to).
func (f sectionFile) locate(ctx context.Context, g group) ([]section, error) {
	directory := make([]byte, (g.to-g.from)*directoryItemBytes)
	if err := f.source.ReadAt(ctx, directory, int64(g.from)*directoryItemBytes); err != nil {
		return nil, err
	}
	list := make([]section, g.to-g.from)
	for i := range list {
		item := directory[i*directoryItemBytes:]
		if crc32.Update(uint32(g.from+i), castagnoli, item[:16]) != little.Uint32(item[16:]) {
			return nil, f.corrupt("its directory")
		}
		list[i] = section{int64(little.Uint64(item)), little.Uint32(item[8:]), little.Uint32(item[12:])}
	}
	return list, nil
}

// read returns the bytes of neighbouring sections, with one request. They lie in room if that is large enough.
func (f sectionFile) read(ctx context.Context, list []section, room []byte) ([]byte, error) {
	last := list[len(list)-1]
	size := int(last.offset + int64(last.bytes) - list[0].offset)
	if cap(room) < size {
		room = make([]byte, size+size/8)
	}
	all := room[:size]
	if len(all) == 0 {
		return nil, nil
	}
	if err := f.source.ReadAt(ctx, all, list[0].offset); err != nil {
		return nil, err
	}
	for _, s := range list {
		if crc32.Checksum(all[s.offset-list[0].offset:][:s.bytes], castagnoli) != s.crc {
			return nil, f.corrupt("a section")
		}
	}
	return all, nil
}

// sectionRead is some neighbouring sections of a file.
type sectionRead struct {
	file     sectionFile
	sections []section
}

func (r sectionRead) bytes() (n int64) {
	for _, s := range r.sections {
		n += int64(s.bytes)
	}
	return n
}

// locatedFiles is how many directories are read at once.
const locatedFiles = 64

// readAll yields the same sections of each of some files, in reads of about policy.ReadBytes. Each is valid until the next.
func readAll(ctx context.Context, files []sectionFile, g group, policy Policy) iter.Seq2[sectionBytes, error] {
	return func(yield func(sectionBytes, error) bool) {
		for some := range slices.Chunk(files, locatedFiles) {
			located, err := locateAll(ctx, some, g, policy)
			if err != nil {
				yield(sectionBytes{}, err)
				return
			}
			var reads []sectionRead
			var firsts []int
			for _, whole := range located {
				for first := 0; first < len(whole.sections); {
					end, size := first+1, int64(whole.sections[first].bytes)
					for ; end < len(whole.sections) && size+int64(whole.sections[end].bytes) <= policy.ReadBytes; end++ {
						size += int64(whole.sections[end].bytes)
					}
					reads, firsts = append(reads, sectionRead{whole.file, whole.sections[first:end]}), append(firsts, first)
					first = end
				}
			}
			i := 0
			for bytes, err := range readSections(ctx, slices.Values(reads), policy) {
				if !yield(sectionBytes{firsts[i], reads[i].sections, bytes}, err) || err != nil {
					return
				}
				i++
			}
		}
	}
}

// sectionBytes is the contents of neighbouring sections.
type sectionBytes struct {
	first    int // counts from the first section that was asked for
	sections []section
	bytes    []byte
}

// mergeBytes is the size at which a file that merges others ends.
func (p Policy) mergeBytes() int64 { return min(p.FoldBytes/2, 256<<20) }

// fetch copies the same sections of some files to a temporary file, with a few large requests for each. The copies count their sections
// from g.from, and there are fewer of them: the sections of neighbouring files are concatenated.
func fetch(ctx context.Context, files []sectionFile, g group, policy Policy, to *keypages.Store) (copies []sectionFile, _ error) {
	merged := newSectionWriter(g.to - g.from)
	flush := func() error {
		kept, err := to.Spill(merged.take())
		if err != nil {
			return fmt.Errorf("%w: %w", errNoDisk, err)
		}
		copies = append(copies, sectionFile{"a temporary file", kept})
		return nil
	}
	for read, err := range readAll(ctx, files, g, policy) {
		if err == nil && merged.bytes >= policy.mergeBytes() {
			err = flush()
		}
		if err != nil {
			return nil, err
		}
		rest := bytes.Clone(read.bytes)
		for i, s := range read.sections {
			merged.add(read.first+i, rest[:s.bytes])
			rest = rest[s.bytes:]
		}
	}
	err := cmp.Or(ctx.Err(), flush())
	return copies, err
}

// directReads is how often a task reads from the same files before it pays to fetch them.
const directReads = 2

// locateAll locates the same sections in each of some files.
func locateAll(ctx context.Context, files []sectionFile, g group, policy Policy) ([]sectionRead, error) {
	reads := make([]sectionRead, len(files))
	err := inParallel(ctx, len(files), policy.smallRequests(), func(ctx context.Context, i int) (err error) {
		reads[i].file = files[i]
		reads[i].sections, err = files[i].locate(ctx, g)
		return err
	})
	return reads, err
}

// sectionRooms has the memory of reads that are over. With little memory, new ones would keep the garbage collector busy.
var sectionRooms = sync.Pool{New: func() any { return new([]byte) }}

// readSectionsInto fills to with the bytes of reads, which have its size together.
func readSectionsInto(ctx context.Context, to []byte, reads []sectionRead) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(smallReads)
	for _, r := range reads {
		room := to[:r.bytes()]
		to = to[r.bytes():]
		g.Go(func() error {
			_, err := r.file.read(ctx, r.sections, room)
			return err
		})
	}
	return g.Wait()
}

// readSections yields the bytes of reads in order, each valid until the next. It reads ahead by about policy.ReadBytes.
func readSections(ctx context.Context, reads iter.Seq[sectionRead], policy Policy) iter.Seq2[[]byte, error] {
	type result struct {
		bytes []byte
		err   error
	}
	reader := ahead.Reader[sectionRead, result]{MaxJobs: smallReads, MaxBytes: policy.ReadBytes, Size: sectionRead.bytes}
	reader.Do = func(ctx context.Context, r sectionRead) result {
		bytes, err := r.file.read(ctx, r.sections, *sectionRooms.Get().(*[]byte))
		return result{bytes, err}
	}
	return func(yield func([]byte, error) bool) {
		for r := range reader.Run(ctx, reads) {
			if !yield(r.bytes, r.err) || r.err != nil {
				return
			}
			sectionRooms.Put(&r.bytes)
		}
	}
}

// exchange keeps the files that the rounds of a shuffle pass on.
type exchange interface {
	put(ctx context.Context, name string, file *segments.Buffer) error
	open(name string) sectionFile
}

// localExchange is for a process that does all tasks. It has a temporary file.
type localExchange struct {
	store *keypages.Store
	files sync.Map // of segments.Source, by name
}

func (e *localExchange) put(_ context.Context, name string, file *segments.Buffer) error {
	kept, err := e.store.Spill(file)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoDisk, err)
	}
	e.files.Store(name, kept)
	return nil
}

func (e *localExchange) open(name string) sectionFile {
	kept, _ := e.files.Load(name)
	return sectionFile{"a temporary file", kept.(segments.Source)}
}

// sharedExchange is for the tasks of a saved plan. Its files are spread over the folders of the job, and are deleted with its results.
type sharedExchange struct{ *checkpoint }

// exchangeSuffix tells these files from the results, which are JSON.
const exchangeSuffix = ".sections"

func (e sharedExchange) key(name string) string {
	folder := manifest.SpreadFolder(e.job, int(crc32.Checksum([]byte(name), castagnoli)>>1))
	return manifest.CheckpointKey(folder, e.name(name+exchangeSuffix))
}

func (e sharedExchange) put(ctx context.Context, name string, file *segments.Buffer) error {
	_, err := e.topic.PutOwn(ctx, e.key(name), file)
	if errors.Is(err, objstore.ErrExists) { // the file of another process is as good
		return nil
	}
	return err
}

// exists reports whether any process has put a file.
func (e sharedExchange) exists(ctx context.Context, name string) (bool, error) {
	if e.done[e.name(name+exchangeSuffix)] {
		return true, nil
	}
	err := e.topic.Object(e.key(name)).ReadAt(ctx, make([]byte, 1), 0)
	if errors.Is(err, manifest.ErrMissing) {
		return false, nil
	}
	return err == nil, err
}

func (e sharedExchange) open(name string) sectionFile {
	object := e.topic.Object(e.key(name))
	return sectionFile{object.String(), jobObject{object, e.job}}
}

// jobObject is an object that is deleted when its job ends.
type jobObject struct {
	manifest.Object
	job manifest.JobID
}

// ReadAt implements segments.Source.
func (o jobObject) ReadAt(ctx context.Context, p []byte, off int64) error {
	err := o.Object.ReadAt(ctx, p, off)
	if errors.Is(err, manifest.ErrMissing) {
		return errEnded(o.job)
	}
	return err
}
