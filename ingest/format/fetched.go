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

	// Those of the Reader, if IsBare.
	bare *Settings
	in   *source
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
}

// IsBare reports whether the Reader decodes and maps nothing. Its records then differ only in their places in the log, their single
// messages and Record.Unsure, unless they are markers or bad. It is for the packages of this module.
func (f *Fetched) IsBare() bool { return f.bare != nil }

// Twin returns another input like one that IsBare, and its Reader, which needs no Close. Each can be used on another goroutine. It is
// for the packages of this module.
func (f *Fetched) Twin() (*Fetched, *Reader) {
	twin := &Fetched{bare: f.bare, in: f.in}
	r := &Reader{format: twin.open(f.bare), in: f.in}
	r.addLastLayers(f.bare)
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
