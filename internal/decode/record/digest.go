package record

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/cespare/xxhash/v2"
	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Sources store fingerprints and checksums that are made of these digests, and all releases since 0.2.0 compare them. So they
// must not change.

// Digester makes the digests of records. The zero value is ready to use. It is not safe for concurrent use.
type Digester struct {
	parts []byte // of the current record, since the last that went into long
	long  *xxhash.Digest

	members shred.MemberDigester
}

// Digest returns a digest of what the input says of a record. It depends neither on the clock nor on the topic.
func (d *Digester) Digest(rec *Record) uint64 {
	messages := Former(rec)
	if rec.Offset.Valid { // kcat, rpk and segments differ in the rest, and in whether a key or a value is null
		m := &messages[0]
		d.addNumber(uint64(m.PublishTime))
		d.addBytes(m.Key)
		d.addBytes(m.Value)
		return d.sum()
	}
	d.addNumber(uint64(rec.Kind))
	if rec.Kind != segments.KindMessage {
		d.addNumber(rec.Txn.Most)
		d.addNumber(rec.Txn.Least)
	}
	for i := range messages {
		m := &messages[i]
		d.addMessage(m.Key, m.Value, m.PublishTime, m.EventTime)
	}
	return d.sum()
}

// DigestOfRow is Digest for a record with one message that has no publish time.
func (d *Digester) DigestOfRow(key, value []byte, event segments.Null[segments.Millis]) uint64 {
	return d.DigestOfMessage(key, value, Untimed, event)
}

// DigestOfMessage is Digest for a record with one message and without an offset.
func (d *Digester) DigestOfMessage(key, value []byte, published segments.Millis, event segments.Null[segments.Millis]) uint64 {
	size := 4*8 + len(key) + len(value)
	if size+8 > cap(d.parts) || key == nil || value == nil {
		d.addNumber(uint64(segments.KindMessage))
		d.addMessage(key, value, published, event)
		return d.sum()
	}
	// The same parts, without a test for room before each.
	parts, little := d.parts[:size], binary.LittleEndian
	little.PutUint64(parts, uint64(segments.KindMessage))
	little.PutUint64(parts[8:], uint64(len(key)))
	rest := parts[16+copy(parts[16:], key):]
	little.PutUint64(rest, uint64(len(value)))
	copy(rest[8:], value)
	little.PutUint64(parts[size-8:], uint64(published))
	if event.Valid {
		parts = little.AppendUint64(parts, uint64(event.V))
	}
	return xxhash.Sum64(parts)
}

// SumKind says of which digests the checksum of a source is made. An import continues with the kind that its source has.
type SumKind uint8

const (
	// SumOfTexts takes the digests that fingerprints have, which need the JSON of each row.
	SumOfTexts SumKind = iota

	// SumOfMembers takes the member digests of package shred, which typed columns give without JSON. Their seed is KeySeed. A record that
	// is more than a key and a JSON object has the digest of its fingerprint.
	SumOfMembers

	// SumOfValues takes DigestOfValue, which needs no copy of a row. A record that is more than a key and a value has the digest of its
	// fingerprint.
	SumOfValues

	// SumOfTimedMembers is SumOfMembers with TimedSeed, so a record can also have an event time.
	SumOfTimedMembers

	SumKinds // counts them
)

// DigestOfValue returns the digest that a message has with SumOfValues, from its key and the HashOfValue of its value.
func DigestOfValue(key []byte, hash uint64) uint64 { return 3*KeySeed(key) + hash }

// HashOfValue is for DigestOfValue.
func HashOfValue(value []byte) uint64 { return xxh3.Hash(value) }

// InSum returns the digest that a record has in a checksum. fingerprint is its Digest.
func (d *Digester) InSum(kind SumKind, rec *Record, fingerprint uint64) uint64 {
	if rec.WasBad {
		return DigestOfBad(rec.Text)
	}
	m := Former(rec)
	if len(m) != 1 || rec.Kind != segments.KindMessage || m[0].PublishTime != Untimed {
		return fingerprint
	}
	return d.RowInSum(kind, m[0].Key, m[0].Value, m[0].EventTime, fingerprint)
}

// RowInSum is InSum for the records of DigestOfRow.
func (d *Digester) RowInSum(kind SumKind, key, value []byte, event segments.Null[segments.Millis], fingerprint uint64) uint64 {
	if kind == SumOfTexts || (event.Valid && kind != SumOfTimedMembers) || value == nil {
		return fingerprint
	}
	if kind == SumOfValues {
		return DigestOfValue(key, HashOfValue(value))
	}
	if digest, ok := d.members.Digest(TimedSeed(key, event), value); ok {
		return digest
	}
	return fingerprint
}

// KeySeed returns the seed of the member digest of a message. Nil differs from empty.
func KeySeed(key []byte) uint64 {
	if key == nil {
		return 0
	}
	return xxh3.Hash(key)
}

// TimedSeed is KeySeed for a message that may have an event time.
func TimedSeed(key []byte, event segments.Null[segments.Millis]) uint64 {
	if !event.Valid {
		return KeySeed(key)
	}
	return KeySeed(key) + 1 + shred.Scramble(uint64(event.V))
}

func (d *Digester) addMessage(key, value []byte, published segments.Millis, event segments.Null[segments.Millis]) {
	d.addNullable(key)
	d.addNullable(value)
	d.addNumber(uint64(published))
	if event.Valid {
		d.addNumber(uint64(event.V))
	}
}

func (d *Digester) addNumber(n uint64) { d.parts = binary.LittleEndian.AppendUint64(d.parts, n) }

func (d *Digester) addNullable(b []byte) {
	if b == nil {
		d.addNumber(1<<64 - 1)
	} else {
		d.addBytes(b)
	}
}

// addBytes copies what is short: one call for all parts of a record takes a third of the time of a call for each.
func (d *Digester) addBytes(b []byte) {
	const mostCopied = 16 << 10
	d.addNumber(uint64(len(b)))
	if len(d.parts)+len(b) <= mostCopied {
		d.parts = append(d.parts, b...)
		return
	}
	if d.long == nil {
		d.long = xxhash.New()
	}
	_, _ = d.long.Write(d.parts)
	_, _ = d.long.Write(b)
	d.parts = d.parts[:0]
}

func (d *Digester) sum() uint64 {
	parts, long := d.parts, d.long
	d.parts, d.long = d.parts[:0], nil
	if long == nil {
		return xxhash.Sum64(parts)
	}
	_, _ = long.Write(parts)
	return long.Sum64()
}

// Former returns the messages of a record as earlier releases read them.
func Former(rec *Record) []segments.Message {
	if len(rec.Former) > 0 {
		return rec.Former
	}
	return rec.Messages
}

// DigestOfBad is what a record with a Text adds to a checksum if it is bad, or WasBad.
func DigestOfBad(text []byte) uint64 { return MixBytes(0, bytes.TrimSpace(text)) }

// Mix returns a digest of two digests, in their order: the XXH64 of their 16 bytes. A checksum takes two for each row, one after the
// other, so they are computed without a call.
func Mix(a, b uint64) uint64 {
	const prime1, prime2, prime3, prime4, prime5 = 0x9E3779B185EBCA87, 0xC2B2AE3D27D4EB4F, 0x165667B19E3779F9, 0x85EBCA77C2B2AE63, 0x27D4EB2F165667C5
	h := bits.RotateLeft64((prime5+16)^bits.RotateLeft64(a*prime2, 31)*prime1, 27)*prime1 + prime4
	h = bits.RotateLeft64(h^bits.RotateLeft64(b*prime2, 31)*prime1, 27)*prime1 + prime4
	h = (h ^ h>>33) * prime2
	h = (h ^ h>>29) * prime3
	return h ^ h>>32
}

// MixBytes adds bytes to a digest. Nil differs from empty.
func MixBytes(sum uint64, b []byte) uint64 {
	if b == nil {
		return Mix(sum, 0)
	}
	return Mix(sum, xxhash.Sum64(b))
}
