package format

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

// Fetched is an input of the format KafkaLog that comes in pieces, of any partitions: the replies of brokers. Give it
// to Open. The Reader returns io.EOF at the end of each piece, and goes on after the next Set.
type Fetched struct {
	From int64 // records below this offset are passed over

	log   kafkaLog
	piece bytes.Reader
	whole []byte // that piece reads
	keep  func(*Record) bool
	drop  func() // forgets what was read ahead; may be nil

	isSeeking bool // only the record at From is wanted

	// Those of the Reader, if it HasTwins.
	settings *Settings
	in       *source
	voucher  *voucher // nil if it IsBare

	drafter *drafter // only of a twin that is not bare
}

// Read has nothing: the pieces come by Set.
func (f *Fetched) Read([]byte) (int, error) { return 0, io.EOF }

func (f *Fetched) open(s *Settings) format {
	f.log = *newKafkaLog(bufio.NewReader(&f.piece), s).(*kafkaLog)
	f.log.unread = func() []byte { return f.whole[len(f.whole)-f.piece.Len()-f.log.in.Buffered():] }
	return fetchedFormat{Fetched: f}
}

// Set replaces what is left of the last piece by some whole batches. keep sees each of their records in its turn,
// with key and value as they came, also markers and bad ones, and reports whether the Reader returns it.
func (f *Fetched) Set(batches []byte, keep func(*Record) bool) {
	if f.drop != nil {
		f.drop()
	}
	f.whole = batches
	f.piece.Reset(batches)
	f.log.in.Reset(&f.piece)
	f.log.least, f.log.line, f.log.gapEnd, f.log.left, f.keep = 0, 0, 0, 0, keep
	f.isSeeking = false
	if f.drafter != nil {
		f.drafter.kinds = f.drafter.kinds[:0]
	}
}

// Seek makes the record at an offset the next one that the Reader returns. It lies in the first of some whole batches. Seeking forward
// within a batch is cheap. Seek is for the packages of this module.
func (f *Fetched) Seek(batches []byte, offset int64) {
	isSamePiece := len(batches) > 0 && len(batches) == len(f.whole) && &batches[0] == &f.whole[0]
	if !f.isSeeking || !isSamePiece || offset <= f.From {
		f.Set(batches, func(rec *Record) bool { return rec.Offset.V == f.From })
	}
	f.From, f.isSeeking = offset, true
}

// IsBare reports whether the Reader decodes and maps nothing. Its records then differ only in their places in the log, their single
// messages and Record.Unsure, unless they are markers or bad. It is for the packages of this module.
func (f *Fetched) IsBare() bool { return f.settings != nil && f.voucher == nil && f.drafter == nil }

// HasTwins reports whether the Reader maps and drops nothing, so that Twin may be called. It is for the packages of this module.
func (f *Fetched) HasTwins() bool { return f.settings != nil }

// Twin returns another input like one that HasTwins, and its Reader, which decodes nothing and needs no Close. Each can be used on another
// goroutine. It is for the packages of this module.
func (f *Fetched) Twin() (*Fetched, *Reader) {
	twin := &Fetched{settings: f.settings, in: f.in}
	r := &Reader{format: twin.open(f.settings), in: f.in}
	if !f.IsBare() {
		twin.drafter = &drafter{worker: newWorker(f.settings)}
		twin.log.leaveLarge() // the import's decoder reads each batch again, so each twin would only add a copy
	}
	r.addLastLayers(f.settings)
	return twin, r
}

// keeps reports whether the Reader returns a record, or the error of reading it.
func (f *Fetched) keeps(rec *Record, err error) bool {
	return err != nil && !errors.Is(err, ErrBadRecord) || f.keep(rec)
}

type fetchedFormat struct {
	*Fetched
	isAhead bool // its caller asks keeps later
}

func (f fetchedFormat) Next(rec *Record) error {
	for {
		err := f.log.Next(rec)
		if isOld := err == nil && rec.Offset.V < f.From; !isOld && (f.isAhead || f.keeps(rec, err)) {
			return err
		}
	}
}
