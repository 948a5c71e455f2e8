package format

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/segments"
)

// PulsarEntries is an input of the format PulsarOffload whose entries come one by one, of any partitions: the messages of
// brokers. Give it to Open. The Reader returns io.EOF at the end of each entry, and goes on after the next Set.
//
// A broker sends only committed messages and no markers, so the records belong to no transaction. Their ID has the
// message id, but is not Valid: the caller decides which positions they get.
type PulsarEntries struct {
	// Schema returns a version of the topic's schema, or the latest for nil. Its error is schema.ErrData if there is no such
	// version, which makes bad records of the messages that name it. It may be nil, and is not called if Settings.Schemas is set.
	Schema func(version []byte) (PulsarSchema, error)

	settings   *Settings
	partitions map[int]*pulsarLedger // each has its own chunks
	current    *pulsarLedger
	schemas    map[string][]*pulsarDecoder // by version; see fetchDecoders
	header     pulsarLedger                // of which Inspect uses the metadata

	entry []byte // until it was taken
	at    segments.Position
	after segments.Position
}

// PulsarHeader is what an entry says about itself. Of a corrupt entry it has only the checksum, and one message.
type PulsarHeader struct {
	Checksum    uint32 // of the entry without what a broker adds; never 0
	Messages    int    // that it has, as flow control counts them
	PublishTime segments.Millis
	Sequence    int64 // of its first message
}

// Read has nothing: the entries come by Set.
func (f *PulsarEntries) Read([]byte) (int, error) { return 0, io.EOF }

func (f *PulsarEntries) open(s *Settings) format {
	f.settings, f.partitions, f.schemas = s, make(map[int]*pulsarLedger), make(map[string][]*pulsarDecoder)
	return pulsarLive{f}
}

// Inspect reads the metadata of an entry. It can be called before Open.
func (f *PulsarEntries) Inspect(entry []byte) PulsarHeader {
	payload, err := f.header.open(entry)
	if err != nil {
		return PulsarHeader{Checksum: crc32.Checksum(entry, castagnoli) | 1, Messages: 1}
	}
	m := &f.header.metadata
	return PulsarHeader{
		Checksum:    crc32.Update(uint32(m.number[publishTime]), castagnoli, payload) | 1,
		Messages:    int(min(max(1, m.number[numMessages]), math.MaxInt32)),
		PublishTime: segments.Millis(m.number[publishTime]),
		Sequence:    int64(m.number[sequenceID]),
	}
}

// Set makes an entry the next piece of the input. The Reader must have reached the end of the one before it. Messages with
// ids through after are passed over; their chunks still count for later messages.
func (f *PulsarEntries) Set(partition int, at segments.Position, entry []byte, after segments.Position) {
	if f.partitions[partition] == nil {
		ledger := newPulsarLedger(nil, f.settings).(*pulsarLedger)
		ledger.object = f
		f.partitions[partition] = ledger
	}
	next := f.partitions[partition]
	if f.current != nil && f.current != next { // one entry is decoded at a time, so all partitions share the buffers
		next.inflater, f.current.inflater = f.current.inflater, next.inflater
	}
	f.current, f.entry, f.at, f.after = next, entry, at, after
}

// FirstUnfinished returns the first entry of a partition that has a chunk of an incomplete message, or None. It leaves out
// messages that were published before a time.
func (f *PulsarEntries) FirstUnfinished(partition int, since segments.Millis) segments.Position {
	if f.partitions[partition] == nil {
		return segments.None
	}
	return f.partitions[partition].chunks.firstUnfinished(since)
}

func (f *PulsarEntries) next() ([]byte, error) {
	entry := f.entry
	if entry == nil {
		return nil, io.EOF
	}
	f.entry = nil
	return entry, nil
}

func (f *PulsarEntries) position() segments.Position { return f.at }

func (f *PulsarEntries) placeOfEntry() string { return fmt.Sprint("entry ", f.at) }

type pulsarLive struct{ *PulsarEntries }

func (f pulsarLive) Next(rec *Record) error {
	for {
		err := f.current.Next(rec)
		if err != nil && !errors.Is(err, ErrBadRecord) {
			return err
		}
		isOld := !rec.ID.V.After(f.after) && (err == nil || f.after == f.after.EndOfEntry() || rec.ID.V.Batch >= 0)
		if isOld || rec.Kind.IsMarker() {
			continue
		}
		rec.ID.Valid = false
		if len(rec.Messages) == 0 {
			return err
		}
		rec.Messages[0].Txn = segments.Null[segments.TxnID]{}
		if err != nil {
			return err
		}
		return f.applySchema(rec)
	}
}

// applySchema decodes the message of a record by the schema that its entry names, or else by that of the topic.
func (f pulsarLive) applySchema(rec *Record) error {
	if f.Schema == nil || f.settings.Schemas != nil {
		return nil
	}
	version := f.current.metadata.text[schemaVersion]
	decoders, isKnown := f.schemas[string(version)]
	if !isKnown {
		var err error
		if decoders, err = f.fetchDecoders(version); err != nil {
			return fmt.Errorf("entry %s: %w", rec.ID.V, err)
		}
		f.schemas[string(version)] = decoders
	}
	if len(version) == 0 {
		decodeUnversioned(rec, decoders)
		return nil
	}
	if err := decodeWithFirstFit(rec, decoders); err != nil {
		return Entries.BadRecord(rec, err)
	}
	return nil
}

// decodeUnversioned decodes a message that names no schema version. It may have been sent before the topic had a schema, and
// binary formats accept many texts by chance: as Avro, {"id":1,"name":"a"} is the number -62 and a string of 17 bytes. So
// a JSON object stays as it is, and so does a message that fits no schema. But an object behind white space is decoded if it fits,
// because that is how Avro and Protobuf begin a string that holds JSON.
func decodeUnversioned(rec *Record, decoders []*pulsarDecoder) {
	if len(decoders) == 0 {
		return
	}
	latest, sent := decoders[0], rec.Messages[0]
	isAmbiguous := !latest.isInline && (latest.key.fitsAsText(sent.Key) || latest.value.fitsAsText(sent.Value))
	changesValues := latest.isInline || latest.value.isBinary() || pulsarSizes[latest.value.kind] > 0
	isJSON := changesValues && isJSONObject(sent.Value)
	isPlain := isJSON && sent.Value[0] == '{'
	switch {
	case !isPlain && decodeWithFirstFit(rec, decoders) != nil && !isJSON:
		rec.Unsure = "a message names no schema version and does not fit the schema of its topic, so it was stored unchanged; " +
			"the option schema names another"
	case isAmbiguous:
		rec.Unsure = "a message names no schema version, and can be either text or a binary number of the topic's schema"
	}
}

// fetchDecoders returns the decoder of a version. For no version it returns those of all that the topic has, the latest first:
// Pulsar's consumers use the latest, but a producer that names none may have been written for an earlier one.
func (f pulsarLive) fetchDecoders(version []byte) ([]*pulsarDecoder, error) {
	if len(version) == 0 {
		version = nil
	}
	wanted, err := f.Schema(version)
	switch isMissing := errors.Is(err, schema.ErrData); {
	case isMissing && version == nil:
		return nil, nil
	case isMissing:
		return []*pulsarDecoder{{err: err}}, nil
	case err != nil:
		return nil, err
	}
	latest := newPulsarDecoder(wanted, f.settings)
	if len(version) == 8 {
		f.setVersion(latest, binary.BigEndian.Uint64(version))
	}
	if version != nil || !latest.key.isBinary() && !latest.value.isBinary() {
		return []*pulsarDecoder{latest}, nil
	}
	const maxVersions = 1000 // in case the latest is deleted meanwhile
	var all []*pulsarDecoder
	for number := range uint64(maxVersions) {
		earlier, err := f.Schema(binary.BigEndian.AppendUint64(nil, number))
		if errors.Is(err, schema.ErrData) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if earlier.equals(wanted) {
			f.setVersion(latest, number)
			break
		}
		// Other types, such as strings, would fit any bytes.
		if d := newPulsarDecoder(earlier, f.settings); d.key.kind == latest.key.kind && d.value.kind == latest.value.kind {
			f.setVersion(d, number)
			all = append(all, d)
		}
	}
	all = append(all, latest)
	slices.Reverse(all)
	return all, nil
}

// decodeWithFirstFit decodes a record with the first decoder that accepts it. If none does, the record stays as it is, and the error is
// that of the first. Avro has no field names in its data, so the record is Unsure if another version reads it differently.
func decodeWithFirstFit(rec *Record, decoders []*pulsarDecoder) (firstErr error) {
	undecoded, asSent := *rec, rec.Messages[0]
	for i, d := range decoders {
		if err := d.decode(rec); err != nil {
			firstErr = cmp.Or(firstErr, err)
			rec.Messages[0] = asSent
			*rec = undecoded
			continue
		}
		if d.key.kind != "AVRO" && d.value.kind != "AVRO" {
			return nil
		}
		for _, other := range decoders[i+1:] {
			trial := Record{Messages: []segments.Message{asSent}}
			m, t := &rec.Messages[0], &trial.Messages[0]
			if other.decode(&trial) == nil && !(bytes.Equal(t.Key, m.Key) && bytes.Equal(t.Value, m.Value)) {
				rec.Unsure = "a message names no schema version, and several versions read it differently; the latest of them was used, " +
					"and the option schema chooses another"
			}
		}
		return nil
	}
	return firstErr
}
