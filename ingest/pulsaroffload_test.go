package ingest_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zlib"
	"github.com/pierrec/lz4/v4"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/ingest/ndjson"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments"
)

// proto is fields of a protobuf message: of a number its value, else a text.
type proto []any

// field is a field by its number.
func field(n protowire.Number, v any) proto { return proto{n, v} }

func (p proto) with(n protowire.Number, v any) proto { return append(p[:len(p):len(p)], n, v) }

// grown is with, for many: it may change p.
func (p proto) grown(n protowire.Number, v any) proto { return append(p, n, v) }

func (p proto) bytes() []byte {
	var b []byte
	for i := 0; i < len(p); i += 2 {
		n := p[i].(protowire.Number)
		switch v := p[i+1].(type) {
		case int:
			b = protowire.AppendVarint(protowire.AppendTag(b, n, protowire.VarintType), uint64(v))
		case string:
			b = protowire.AppendString(protowire.AppendTag(b, n, protowire.BytesType), v)
		case proto:
			b = protowire.AppendBytes(protowire.AppendTag(b, n, protowire.BytesType), v.bytes())
		}
	}
	return b
}

// sentBy is the metadata that every message has.
func sentBy(producer string, sequence int) proto {
	return proto{protowire.Number(1), producer, protowire.Number(2), sequence, protowire.Number(3), 1700000000000 + sequence}
}

func sized(b []byte) []byte { return append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...) }

// entry is an entry as a broker stores it, with the checksum that clients send.
func entry(metadata proto, payload string) []byte {
	checked := append(sized(metadata.bytes()), payload...)
	b := binary.BigEndian.AppendUint16(nil, 0x0e01)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(checked, crc32.MakeTable(crc32.Castagnoli)))
	return append(b, checked...)
}

// batched is the payload of a batch: of each message what is said of it, and its
// own payload.
func batched(list ...any) string {
	var b []byte
	for i := 0; i < len(list); i += 2 {
		payload := list[i+1].(string)
		b = append(append(b, sized(list[i].(proto).with(3, len(payload)).bytes())...), payload...)
	}
	return string(b)
}

func ofKey(key string) proto { return field(2, key) }

// offloaded is the data object of a ledger, in blocks of at most so many bytes.
func offloaded(blockMax int, entries ...[]byte) []byte {
	return blocks(0xfbdbabcb, nil, 0, blockMax, entries)
}

func blocks(magic uint32, ledger []byte, first, blockMax int, entries [][]byte) (object []byte) {
	for id := 0; id < len(entries); {
		rest := 128
		for _, e := range entries[id:] {
			rest += 12 + len(e)
		}
		size := min(blockMax, rest)
		b := binary.BigEndian.AppendUint32(nil, magic)
		b = binary.BigEndian.AppendUint64(b, 128)
		b = binary.BigEndian.AppendUint64(b, uint64(size))
		b = binary.BigEndian.AppendUint64(b, uint64(first+id))
		b = append(b, ledger...)
		b = append(b, make([]byte, 128-len(b))...)
		for id < len(entries) && len(b)+12+len(entries[id]) <= size {
			b = binary.BigEndian.AppendUint32(b, uint32(len(entries[id])))
			b = binary.BigEndian.AppendUint64(b, uint64(first+id))
			b = append(b, entries[id]...)
			id++
		}
		for i := 0; len(b) < size; i++ {
			b = append(b, "\xfe\xdc\xde\xad"[i%4])
		}
		object = append(object, b...)
	}
	return object
}

// indexOf is the index object of a ledger of a topic, as in tenant/namespace/persistent/name.
func indexOf(topic string, object []byte) []byte {
	metadata := field(1, 2).with(2, 2).with(3, len(object)).with(4, 9).with(5, 3).with(6, field(1, "bookie:3181").with(2, 0)).
		with(11, field(1, "application").with(2, "pulsar")).with(11, field(1, "pulsar/managed-ledger").with(2, topic)).bytes()
	b := binary.BigEndian.AppendUint32(nil, 0xde47de47)
	b = binary.BigEndian.AppendUint32(b, uint32(32+len(metadata)+20))
	b = binary.BigEndian.AppendUint64(b, uint64(len(object)))
	b = binary.BigEndian.AppendUint64(b, 128)
	b = binary.BigEndian.AppendUint32(b, 1)
	return append(append(b, sized(metadata)...), make([]byte, 20)...)
}

func TestTheIndexOfALedgerNamesItsTopic(t *testing.T) {
	for name, want := range map[string]string{
		"public/default/persistent/orders-partition-0": "persistent://public/default/orders-partition-0",
		"a/b/persistent/c%2Fd":                         "persistent://a/b/c/d",
		"a/cluster/b/persistent/c":                     "persistent://a/cluster/b/c",
		"strange":                                      "strange",
	} {
		b := indexOf(name, make([]byte, 7))
		if got, err := format.ParseOffloadIndex(b); err != nil || got != (format.OffloadIndex{Topic: want, Bytes: 7, Last: 9}) {
			t.Errorf("%s: got %+v, %v", name, got, err)
		}
		for n := range len(b) - 20 {
			if _, err := format.ParseOffloadIndex(b[:n]); err == nil {
				t.Errorf("%s: the first %d bytes are taken", name, n)
			}
		}
	}
}

func from(origin string) func(*ingest.Settings) {
	return func(s *ingest.Settings) { s.Origin = origin }
}

// TestATopicTakesTheLedgersOfOneTopic of Pulsar, as far as it is known.
func TestATopicTakesTheLedgersOfOneTopic(t *testing.T) {
	one := func(i int) []byte { return offloaded(1<<20, entry(sentBy("p", i), "x")) }
	w := newWorld(t)
	w.must(w.as(format.PulsarOffload, one(0), ledgers(5)))
	w.must(w.as(format.PulsarOffload, one(1), ledgers(7), from("persistent://a/b/orders")))
	_, err := w.as(format.PulsarOffload, one(2), ledgers(9), from("persistent://a/b/payments"))
	want := "ledgers of persistent://a/b/payments: this topic has the ledgers of persistent://a/b/orders; add these to another topic"
	if !errors.Is(err, ingest.ErrBadInput) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	w.must(w.as(format.PulsarOffload, one(3), ledgers(11)))
	wantResult(t, w.must(w.as(format.PulsarOffload, one(4), ledgers(13), from("persistent://a/b/orders"))), "ingested 13:0..13:0, 1 messages, 0 duplicates, version 4")
}

func ledgers(list ...int64) func(*ingest.Settings) {
	return func(s *ingest.Settings) { s.Format.Ledgers = list }
}

// TestALedgerOfPulsarBecomesMessages goes through what entries can be.
func TestALedgerOfPulsarBecomesMessages(t *testing.T) {
	broker := append(append([]byte{0x0e, 0x02}, sized(field(1, 5).with(2, 0).bytes())...), entry(sentBy("p", 0).with(6, "a"), "0")...)
	full := sentBy("p", 1).with(4, field(1, "x").with(2, "1")).with(4, field(1, "x").with(2, "")).with(6, "b").
		with(12, 1700000000500).with(18, "o").with(5, "another cluster").with(16, "\x00").with(19, 5)
	w := newWorld(t)
	object := offloaded(1<<20,
		broker,
		entry(full, "1"),
		entry(sentBy("p", 2).with(6, "a").with(25, 1), ""),
		entry(sentBy("p", 3).with(6, "a"), ""),
		entry(sentBy("p", 4), "no key"),
		entry(sentBy("p", 5).with(6, "").with(17, 0), "an empty key"),
		entry(sentBy("p", 6).with(6, "/w==").with(17, 1), "\xff"),
		entry(sentBy("p", 7).with(6, "k").with(30, 1), "a key that is null"),
		entry(sentBy("p", 8).with(6, "c").with(11, 3).with(12, 7), batched(
			ofKey("c").with(1, field(1, "y").with(2, "2")).with(5, 1700000000600).with(7, "o").with(8, 8), "8",
			ofKey("d").with(4, 1), "",
			ofKey("d").with(9, 1), "")),
		entry(sentBy("p", 11).with(11, 1), batched(ofKey("e"), "one")),
	)
	wantResult(t, w.must(w.as(format.PulsarOffload, object, ledgers(5))), "ingested 5:0..5:9, 11 messages, 0 duplicates, version 1")
	w.wantLog("a ledger",
		`{"id":"5:0","key":"a","value":"0","publish_time":"2023-11-14T22:13:20.000Z","producer":"p","sequence":"0"}`,
		`{"id":"5:1","key":"b","value":"1","publish_time":"2023-11-14T22:13:20.001Z","event_time":"2023-11-14T22:13:20.500Z","producer":"p","sequence":"1","ordering_key":"o","properties":[{"key":"x","value":"1"},{"key":"x","value":""}]}`,
		`tombstone {"id":"5:2","key":"a","value":null,"publish_time":"2023-11-14T22:13:20.002Z","producer":"p","sequence":"2"}`,
		`{"id":"5:3","key":"a","value":"","publish_time":"2023-11-14T22:13:20.003Z","producer":"p","sequence":"3"}`,
		`{"id":"5:4","value":"no key","publish_time":"2023-11-14T22:13:20.004Z","producer":"p","sequence":"4"}`,
		`{"id":"5:5","key":"","value":"an empty key","publish_time":"2023-11-14T22:13:20.005Z","producer":"p","sequence":"5"}`,
		`{"id":"5:6","key_base64":"/w==","value_base64":"/w==","publish_time":"2023-11-14T22:13:20.006Z","producer":"p","sequence":"6"}`,
		`{"id":"5:7","value":"a key that is null","publish_time":"2023-11-14T22:13:20.007Z","producer":"p","sequence":"7"}`,
		`{"id":"5:8:0","batch_size":3,"key":"c","value":"8","publish_time":"2023-11-14T22:13:20.008Z","event_time":"2023-11-14T22:13:20.600Z","producer":"p","sequence":"8","ordering_key":"o","properties":[{"key":"y","value":"2"}]}`,
		`tombstone {"id":"5:8:2","batch_size":3,"key":"d","value":null,"publish_time":"2023-11-14T22:13:20.008Z","producer":"p","sequence":"10"}`,
		`{"id":"5:9:0","batch_size":1,"key":"e","value":"one","publish_time":"2023-11-14T22:13:20.011Z","producer":"p","sequence":"11"}`,
	)
}

// again runs an object once more, after which nothing may be added.
func (w *world) wantAgain(object []byte, duplicates int, change ...func(*ingest.Settings)) {
	w.t.Helper()
	before := w.latest()
	r := w.must(w.as(format.PulsarOffload, object, change...))
	if r.State != ingest.AlreadyIngested || int(r.Duplicates) != duplicates || w.latest().Version != before.Version {
		w.t.Errorf("again: got %s, want %d duplicates", brief(r), duplicates)
	}
}

// TestBlocksOfAnyLengthHoldTheSameLedger cuts a ledger into blocks of every
// length, which pads them in every way.
func TestBlocksOfAnyLengthHoldTheSameLedger(t *testing.T) {
	var entries [][]byte
	for i := range 20 {
		entries = append(entries, entry(sentBy("p", i).with(6, "k"), strings.Repeat("x", i)))
	}
	longest := 128 + 12 + len(entries[19])
	for blockMax := longest; blockMax < longest+150; blockMax++ {
		w := newWorld(t)
		object := offloaded(blockMax, entries...)
		wantResult(t, w.must(w.as(format.PulsarOffload, object, ledgers(7))), "ingested 7:0..7:19, 20 messages, 0 duplicates, version 1")
		// What a download leaves that broke off where a part of an upload ended.
		if _, err := newWorld(t).as(format.PulsarOffload, object[:blockMax], ledgers(7)); err == nil && len(object) > blockMax && bytes.HasSuffix(object[:blockMax], []byte{0xfe}) {
			t.Errorf("blocks of %d bytes: the first one alone is taken for the whole", blockMax)
		}
	}
}

func TestPayloadsOfPulsarAreDecompressed(t *testing.T) {
	value := strings.Repeat("value ", 50)
	codecs := []func(string) []byte{
		1: func(s string) []byte {
			b := make([]byte, lz4.CompressBlockBound(len(s)))
			n, err := lz4.CompressBlock([]byte(s), b, nil)
			if err != nil {
				t.Fatal(err)
			}
			if n == 0 { // nothing to gain; Java's compressor writes it all the same
				return append([]byte{byte(len(s)) << 4}, s...)
			}
			return b[:n]
		},
		2: func(s string) []byte { return zlibbed(t, s, (*zlib.Writer).Close) },
		3: func(s string) []byte { return zstded(t, s) },
		4: func(s string) []byte { return s2.EncodeSnappy(nil, []byte(s)) },
		5: func(s string) []byte { // as Java's client does, which never ends the stream
			if s == "" {
				return nil
			}
			return zlibbed(t, s, (*zlib.Writer).Flush)
		},
	}
	for codec, compress := range codecs {
		switch codec {
		case 0:
			continue
		case 5:
			codec = 2
		}
		pack := func(metadata proto, payload string) []byte {
			return entry(metadata.with(8, codec).with(9, len(payload)), string(compress(payload)))
		}
		w := newWorld(t)
		w.must(w.as(format.PulsarOffload, offloaded(1<<20,
			pack(sentBy("p", 0).with(6, "a"), value),
			pack(sentBy("p", 1).with(6, "a"), ""),
			pack(sentBy("p", 2).with(6, "a").with(25, 1), ""),
			pack(sentBy("p", 3).with(11, 2), batched(ofKey("b"), value, ofKey("c"), "")),
		), ledgers(0)))
		var got []string
		for _, m := range w.rows() {
			got = append(got, fmt.Sprintf("%s %s %q %t", m.Position, m.Key, m.Value, m.Value == nil))
		}
		equal(t, fmt.Sprintf("codec %d", codec), got, []string{
			fmt.Sprintf("0:0 a %q false", value), `0:1 a "" false`, `0:2 a "" true`,
			fmt.Sprintf("0:3:0 b %q false", value), `0:3:1 c "" false`,
		})
		refuse(t, format.PulsarOffload, []refused{
			{string(offloaded(1<<20, entry(sentBy("p", 0).with(8, codec).with(9, 7), string(compress(value))))), "entry 0:0, at byte 128: it "},
			{string(offloaded(1<<20, entry(sentBy("p", 0).with(8, codec).with(9, 5000), string(compress(value))))), "entry 0:0, at byte 128: it "},
			{string(offloaded(1<<20, entry(sentBy("p", 0).with(8, codec).with(9, 5000), "\xff\xff\xff\xffno"))), "entry 0:0, at byte 128: it cannot be decompressed"},
		}, ledgers(0))
	}
}

// TestTheJavaClientsZlibIsDecompressed takes a ledger that a broker of Pulsar 4.2 has offloaded.
func TestTheJavaClientsZlibIsDecompressed(t *testing.T) {
	w := newWorld(t)
	w.must(w.as(format.PulsarOffload, recorded(t, "zlib-single-ledger-64"), ledgers(64)))
	if rows := w.rows(); len(rows) != 1 || string(rows[0].Key) != "k" || string(rows[0].Value) != strings.Repeat("a", 5000) {
		t.Errorf("got %d messages", len(rows))
	}
}

// recorded is a ledger that a broker has offloaded.
func recorded(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/pulsar-offload/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func zlibbed(t *testing.T, s string, end func(*zlib.Writer) error) []byte {
	t.Helper()
	var b bytes.Buffer
	z := zlib.NewWriter(&b)
	if _, err := io.WriteString(z, s); err != nil {
		t.Fatal(err)
	}
	if err := end(z); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// TestWhatALedgerHasIsNeverADuplicate has a producer that was started anew, and
// counts from 0 again; one that sent a message twice; and sequences of no order.
// A copy has them all, too.
func TestWhatALedgerHasIsNeverADuplicate(t *testing.T) {
	object := offloaded(1<<20,
		entry(sentBy("p", 0), "0"), entry(sentBy("p", 1), "1"),
		entry(sentBy("p", 0), "0 anew"), entry(sentBy("p", 1), "1 anew"), entry(sentBy("p", 2), "2 anew"),
		entry(sentBy("p", 2).with(11, 2), batched(field(8, 2), "2 again", field(8, 3), "3")),
		entry(sentBy("q", 0).with(2, 1<<62), "q"), entry(sentBy("q", 0).with(2, -1), "a sequence that is none"))
	w := newWorld(t)
	wantResult(t, w.must(w.as(format.PulsarOffload, object, ledgers(5))), "ingested 5:0..5:7, 9 messages, 0 duplicates, version 1")
	w.wantAgain(object, 9, ledgers(5))
	var lines, sequences []string
	for _, m := range w.rows() {
		lines = append(lines, string(ndjson.Append(nil, &m, ndjson.AllFields())))
		sequences = append(sequences, fmt.Sprintf("%s %d %t", m.Value, m.Sequence.V, m.Sequence.Valid))
	}
	equal(t, "sequences", sequences, []string{
		"0 0 true", "1 1 true", "0 anew 0 true", "1 anew 1 true", "2 anew 2 true", "2 again 2 true", "3 3 true",
		"q 4611686018427387904 true", "a sequence that is none 0 false",
	})
	copied := newWorld(t)
	wantResult(t, copied.must(copied.ingest(lines...)), "ingested 5:0..5:7, 9 messages, 0 duplicates, version 1")
	copied.wantLog("a copy", w.log()...)
}

// TestLedgersCanBeImportedAgainWhateverCameBetween tells what is in by the
// ledger, and refuses what cannot be put in its place any more.
func TestLedgersCanBeImportedAgainWhateverCameBetween(t *testing.T) {
	w := newWorld(t)
	five := offloaded(1<<20, entry(sentBy("p", 0), "5"), entry(sentBy("p", 1), "5"))
	six := offloaded(1<<20, entry(sentBy("p", 2), "6"))
	seven := offloaded(1<<20, entry(sentBy("p", 3), "7"), entry(sentBy("p", 4), "7"))
	wantResult(t, w.must(w.as(format.PulsarOffload, five, ledgers(5))), "ingested 5:0..5:1, 2 messages, 0 duplicates, version 1")
	wantResult(t, w.must(w.ingest(`{"value":"a line gets the next ledger"}`)), "ingested 6:0..6:0, 1 messages, 0 duplicates, version 2")
	// Ledger 6 is there, but it is not Pulsar's.
	_, err := w.as(format.PulsarOffload, six, ledgers(6))
	if !errors.Is(err, ingest.ErrBadInput) || !strings.Contains(err.Error(), "entry 6:0: the topic has a message with another key, value or time at position 6:0") {
		t.Errorf("a ledger of which the number is taken: got %v", err)
	}
	both := append(bytes.Clone(five), seven...)
	wantResult(t, w.must(w.as(format.PulsarOffload, both, ledgers(5, 7))), "ingested 7:0..7:1, 2 messages, 2 duplicates, version 3")
	w.wantAgain(five, 2, ledgers(5))
	w.wantAgain(both, 4, ledgers(5, 7))
	if r, err := w.as(format.PulsarOffload, append(bytes.Clone(seven), six...), ledgers(7, 6)); err == nil || r.Duplicates != 2 {
		t.Errorf("a ledger that comes too late: got %+v, %v", r, err)
	}
}

// TestALedgerIsCommittedInSegments and goes on where a run broke off.
func TestALedgerIsCommittedInSegments(t *testing.T) {
	var entries [][]byte
	for i := range 30 {
		entries = append(entries, entry(sentBy("p", 3*i).with(11, 3), batched(ofKey("a"), strings.Repeat("x", 50), ofKey("b"), strings.Repeat("y", 50), ofKey("c"), "z")))
	}
	object := offloaded(1000, entries...)
	w := newWorld(t, smallest)
	r, err := w.as(format.PulsarOffload, object[:len(object)*2/3], ledgers(5))
	if !errors.Is(err, ingest.ErrBadInput) || !strings.Contains(err.Error(), fmt.Sprintf("(entries through %s were added before, with %d messages)", r.Last, r.Messages)) || r.Messages == 0 || r.Messages%3 != 0 {
		t.Errorf("two thirds: got %+v, %v", r, err)
	}
	rest := w.must(w.as(format.PulsarOffload, object, ledgers(5)))
	if rest.Duplicates != r.Messages || rest.Messages+r.Messages != 90 || len(w.rows()) != 90 {
		t.Errorf("all of it: got %+v after %+v", rest, r)
	}
	w.wantAgain(object, 90, ledgers(5))
}

// TestWhatIsLeftOfALedgerCanBeSalvaged takes every beginning of one, wherever it was
// cut off; and the whole one adds the rest.
func TestWhatIsLeftOfALedgerCanBeSalvaged(t *testing.T) {
	var entries [][]byte
	for i := range 6 {
		entries = append(entries, entry(sentBy("p", 2*i).with(11, 2), batched(proto{}, "a", proto{}, "b")))
	}
	object := offloaded(260, entries...)
	salvage := func(s *ingest.Settings) { s.Format.AllowIncomplete = true }
	for cut := 128; cut < len(object); cut += 7 {
		w := newWorld(t)
		r := w.must(w.as(format.PulsarOffload, object[:cut], ledgers(5), salvage))
		all := w.must(w.as(format.PulsarOffload, object, ledgers(5)))
		if r.Messages%2 != 0 || all.Duplicates != r.Messages || all.Messages+r.Messages != 12 {
			t.Errorf("%d bytes: got %s, then %s", cut, brief(r), brief(all))
		}
	}
	if _, err := newWorld(t).as(format.PulsarOffload, object[:100], ledgers(5), salvage); !errors.Is(err, ingest.ErrBadInput) {
		t.Errorf("nothing to salvage: got %v", err)
	}
}

// TestStreamedLedgersSayWhichTheyAre has an object that begins within a ledger.
func TestStreamedLedgersSayWhichTheyAre(t *testing.T) {
	number := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	e := func(i int) []byte { return entry(sentBy("p", i), fmt.Sprint(i)) }
	object := blocks(0x26a66d32, number(8), 40, 200, [][]byte{e(0), e(1), e(2)})
	object = append(object, blocks(0x26a66d32, number(11), 0, 300, [][]byte{e(3), e(4)})...)
	w := newWorld(t)
	wantResult(t, w.must(w.as(format.PulsarOffload, object)), "ingested 8:40..11:1, 5 messages, 0 duplicates, version 1")
	w.wantAgain(object, 5)
	refuse(t, format.PulsarOffload, []refused{{string(object), "at byte 0: its blocks are of ledger 8, and it was said to be 3"}}, ledgers(3))
}

// TestTransactionsOfALedgerEndWithTheirMarkers goes on with them in the next
// ledger. A message that came too late for its aborted transaction was never
// shown by Pulsar, and must not hold up the import.
func TestTransactionsOfALedgerEndWithTheirMarkers(t *testing.T) {
	in := func(p proto, txn int) proto { return p.with(22, txn).with(23, 0) }
	end := func(kind, txn int) []byte { return entry(in(sentBy("tc", 0).with(20, kind), txn), "marker") }
	five := offloaded(1<<20,
		entry(in(sentBy("p", 0), 1), "committed"),
		entry(in(sentBy("p", 1).with(11, 2), 2), batched(proto{}, "aborted", proto{}, "aborted too")),
		entry(sentBy("r", 0).with(20, 10), "a snapshot of replicated subscriptions"),
		end(20, 1), end(21, 1), end(22, 2), end(22, 9),
		entry(in(sentBy("p", 3), 2), "late"),
		entry(in(sentBy("p", 3), 9), "late, and the only one"),
		entry(in(sentBy("p", 3), 3), "open"))
	w := newWorld(t)
	wantResult(t, w.must(w.as(format.PulsarOffload, five, ledgers(5))), "ingested 5:0..5:9, 4 messages, 0 duplicates, version 1")
	if got := w.latest().MaxRead; got != segments.At(5, 6) {
		t.Errorf("the max read position is %s, want 5:6", got)
	}
	w.wantAgain(five, 6, ledgers(5))
	seven := offloaded(1<<20, end(21, 3), entry(in(sentBy("p", 4), 2), "late, in another ledger"), entry(sentBy("p", 4), "last"), end(21, 3))
	wantResult(t, w.must(w.as(format.PulsarOffload, seven, ledgers(7))), "ingested 7:0..7:2, 1 messages, 0 duplicates, version 2")
	w.wantAgain(seven, 2, ledgers(7))
	var got []string
	for _, m := range w.rows() {
		got = append(got, fmt.Sprintf("%s %d %s %s", m.Position, m.Kind, m.Txn.V, m.Value))
	}
	equal(t, "transactions", got, []string{
		"5:0 0 0,1 committed", "5:1:0 0 0,2 aborted", "5:1:1 0 0,2 aborted too", "5:4 2 0,1 ", "5:5 3 0,2 ", "5:6 3 0,9 ", "5:9 0 0,3 open",
		"7:0 2 0,3 ", "7:2 0 0,0 last",
	})
	refuse(t, format.PulsarOffload, []refused{
		{string(offloaded(1<<20, entry(sentBy("tc", 0).with(20, 22), ""))), "entry 0:0, at byte 128: it ends a transaction, and does not say which"},
	}, ledgers(0))
}

// chunk is one of a message; codec and size are those of the whole.
func chunk(producer string, sequence, i, of int, payload string, more ...any) []byte {
	m := sentBy(producer, sequence).with(6, "k").with(26, fmt.Sprintf("%s-%d", producer, sequence)).with(27, of).with(28, 1000).with(29, i)
	return entry(append(m, more...), payload)
}

// TestChunksBecomeTheMessageThatTheyWere: among those of others, sent again after
// a connection was lost, and across ledgers.
func TestChunksBecomeTheMessageThatTheyWere(t *testing.T) {
	whole := zstded(t, "a long message")
	sized := []any{protowire.Number(8), 3, protowire.Number(9), len("a long message")}
	five := offloaded(1<<20,
		chunk("p", 0, 0, 3, string(whole[:5]), sized...),
		chunk("q", 0, 0, 2, "other "),
		chunk("p", 0, 1, 3, string(whole[5:9]), sized...),
		chunk("p", 0, 1, 3, string(whole[5:9]), sized...),
		entry(sentBy("r", 0), "between"),
		chunk("p", 0, 2, 3, string(whole[9:]), sized...),
		chunk("q", 0, 1, 2, "message"),
		chunk("p", 0, 1, 3, string(whole[5:9]), sized...),
		chunk("p", 0, 2, 3, string(whole[9:]), sized...),
		chunk("p", 0, 0, 2, "lost"), chunk("p", 0, 0, 2, "counted "), chunk("p", 0, 1, 2, "anew"),
	)
	w := newWorld(t)
	wantResult(t, w.must(w.as(format.PulsarOffload, five, ledgers(5))), "ingested 5:4..5:11, 4 messages, 0 duplicates, version 1")
	var got []string
	for _, m := range w.rows() {
		got = append(got, fmt.Sprintf("%s %s=%s", m.Position, m.Key, m.Value))
	}
	equal(t, "chunks", got, []string{"5:4 =between", "5:5 k=a long message", "5:6 k=other message", "5:11 k=counted anew"})
	w.wantAgain(five, 4, ledgers(5))

	refuse(t, format.PulsarOffload, []refused{
		{string(offloaded(1<<20, chunk("p", 1, 2, 2, "x"))), "it is chunk 2 of 2 of the message \"p-1\""},
		{string(offloaded(1<<20, chunk("p", 1, 0, 2, "x"), chunk("p", 1, 1, 3, "x"))), "a message that has 2 of them, or 3"},
		{string(offloaded(1<<20, chunk("p", 1, 0, 3, "x"), chunk("p", 1, 2, 3, "x"))), "entry 0:1: a message of 3 chunks ends here, and Pulsar has lost some of them; --allow-incomplete"},
	}, ledgers(0))
}

// TestAMessageInChunksComesWithTheLedgerOfItsLast: each ledger can be imported by itself, and
// no half of a message is lost without a word.
func TestAMessageInChunksComesWithTheLedgerOfItsLast(t *testing.T) {
	five := offloaded(1<<20, entry(sentBy("p", 0), "x"), chunk("p", 1, 0, 3, "one "), chunk("q", 1, 0, 2, "never ended"))
	seven := offloaded(1<<20, entry(sentBy("r", 0), "y"), chunk("p", 1, 1, 3, "long "))
	nine := offloaded(1<<20, entry(sentBy("r", 1), "z"), chunk("p", 1, 2, 3, "message"), chunk("q", 2, 0, 1, "in one chunk"))
	all := bytes.Join([][]byte{five, seven, nine}, nil)
	want := []string{"5:0 x", "7:0 y", "9:0 z", "9:1 one long message", "9:2 in one chunk"}

	w := newWorld(t)
	wantResult(t, w.must(w.as(format.PulsarOffload, five, ledgers(5))), "ingested 5:0..5:0, 1 messages, 0 duplicates, version 1")
	wantResult(t, w.must(w.as(format.PulsarOffload, seven, ledgers(7))), "ingested 7:0..7:0, 1 messages, 0 duplicates, version 2")
	for _, c := range []struct {
		input   []byte
		ledgers []int64
		want    string
	}{
		{nine, []int64{9}, "before ledger 9; give the file of ledger 7 too"},
		{append(bytes.Clone(seven), nine...), []int64{7, 9}, "before ledger 7; give the file of ledger 5 too"},
	} {
		if _, err := w.as(format.PulsarOffload, c.input, ledgers(c.ledgers...)); !errors.Is(err, ingest.ErrBadInput) || !strings.Contains(err.Error(), "entry 9:1: a message of 3 chunks ends here, and it begins "+c.want) {
			t.Errorf("ledgers %d: got %v, want %s", c.ledgers, err, c.want)
		}
	}
	wantResult(t, w.must(w.as(format.PulsarOffload, all, ledgers(5, 7, 9))), "ingested 9:0..9:2, 3 messages, 2 duplicates, version 3")
	equal(t, "one by one", w.placed(), want)
	w.wantAgain(nine, 3, ledgers(9))
	w.wantAgain(all, 5, ledgers(5, 7, 9))

	w = newWorld(t)
	w.must(w.as(format.PulsarOffload, all, ledgers(5, 7, 9)))
	equal(t, "at once", w.placed(), want)

	w = newWorld(t)
	var l listener
	r := w.must(w.as(format.PulsarOffload, nine, ledgers(9), func(s *ingest.Settings) { s.Format.AllowIncomplete, s.Observer = true, &l }))
	if equal(t, "without its beginning", w.placed(), []string{"9:0 z", "9:2 in one chunk"}); r.Skipped != 1 {
		t.Errorf("got %+v, want one that is skipped", r)
	}
	equal(t, "heard", l.heard[:1], []string{"message 9:1 is skipped: a message of 3 chunks ends here, and it begins before ledger 9"})
	w.wantAgain(nine, 3, ledgers(9))
}

// TestAMessageAfterTheEndOfItsTransactionIsSkipped takes a ledger that a broker of Pulsar 4.2
// has offloaded. None of its readers gets the message "late".
func TestAMessageAfterTheEndOfItsTransactionIsSkipped(t *testing.T) {
	w := newWorld(t)
	var l listener
	r := w.must(w.as(format.PulsarOffload, recorded(t, "txn-late-ledger-1207"), ledgers(1207), func(s *ingest.Settings) { s.Observer = &l }))
	if r.Skipped != 1 || w.latest().MaxRead != w.latest().Last {
		t.Errorf("got %+v, and messages through %s can be read", r, w.latest().MaxRead)
	}
	equal(t, "messages", w.placed(), []string{"1207:0 0", "1207:1 in time", "1207:4 after", "1207:5 1", "1207:8 end", "1207:9 2"})
	equal(t, "heard", l.heard[:1], []string{"message 1207:3 is skipped: it came after the end of its transaction, so Pulsar never shows it"})
}

// placed is the position and the value of each message.
func (w *world) placed() (list []string) {
	for _, m := range w.rows() {
		if !m.Kind.IsMarker() {
			list = append(list, fmt.Sprintf("%s %s", m.Position, m.Value))
		}
	}
	return list
}

// TestALedgerThatIsWrongSaysWhere refuses what no offloader writes, and what
// cannot be read.
func TestALedgerThatIsWrongSaysWhere(t *testing.T) {
	good := offloaded(1<<20, entry(sentBy("p", 0), "0"), entry(sentBy("p", 1), "1"))
	changed := func(at int, to ...byte) string {
		b := bytes.Clone(good)
		copy(b[at:], to)
		return string(b)
	}
	one := func(b []byte) string { return string(offloaded(1<<20, b)) }
	second := 128 + 12 + len(entry(sentBy("p", 0), "0"))
	index := append([]byte("\xde\x47\xde\x47\x00\x00\x00\x40"), make([]byte, 56)...)
	refuse(t, format.PulsarOffload, []refused{
		{"", "at byte 0: there is nothing of ledger 0"},
		{string(index), "this is the index of an offloaded ledger; its messages are in the object of the same name without -index"},
		{"\x3d\x1f\xb0\xbc" + string(index[4:]), "this is the index"},
		{`{"key":"a","value":"1"}`, "at the beginning: the input is of another format; use --format ndjson"},
		{"x", "at byte 0: the input ends within a block"},
		{string(good[:100]), "at byte 0: the input ends within a block"},
		{string(good[:128]), "at byte 128: the input ends within a block"},
		{string(good[:len(good)-1]), fmt.Sprintf("at byte %d: the input ends within a block", second)},
		{string(good) + "x", fmt.Sprintf("at byte %d: the input ends within a block", len(good))},
		{string(good) + "xxxx", fmt.Sprintf("at byte %d: no block", len(good))},
		{string(good) + string(good), fmt.Sprintf("at byte %d: a ledger begins here", len(good))},
		{changed(11, 127), "with a header of 127"},
		{changed(12, 0xff), "a block of -"},
		{changed(27, 1), "at byte 0: a block begins with entry 1, and what lies before it ends with -1"},
		{changed(128, 0x7f), "at byte 128: the next entry has 21"},
		{changed(128, 0x80), "at byte 128: the next entry has -2"},
		{changed(139, 1), "at byte 128: entry 1 follows entry -1"},
		{changed(second+11, 0), fmt.Sprintf("at byte %d: entry 0 follows entry 0", second)},
		{changed(second, 0xfe, 0xdc, 0xde, 0xad), "what fills a block up behind entry 0 is no padding"},
		{changed(len(good)-1, 'x'), fmt.Sprintf("entry 0:1, at byte %d: it is corrupt: its CRC-32C", second)},
		{one(nil), "entry 0:0, at byte 128: a part of it is longer than what is left"},
		{one([]byte{0x0e, 2, 0, 0, 0, 9, 1}), "a part of it is longer"},
		{one(sized([]byte{0xff})), "its metadata is corrupt"},
		{one(sized(field(1, "p").with(2, 0).bytes())), "no producer, sequence or publish time"},
		{one(entry(sentBy("\xff", 0), "")), "the name of its producer is not UTF-8"},
		{one(entry(sentBy("p", 0).with(4, field(1, "\xff")), "")), "the name of a property is not UTF-8"},
		{one(entry(sentBy("p", 0).with(6, "?").with(17, 1), "")), "its key is not the base64"},
		{one(entry(sentBy("p", 0).with(8, 9), "")), "unknown codec 9"},
		{one(entry(sentBy("p", 0).with(13, field(1, "app-key").with(2, "xyz")), "")), `it is encrypted, by the key "app-key"; only a client that has it`},
		{one(entry(sentBy("p", 0).with(11, 0), "")), "a batch of 0 messages"},
		{one(entry(sentBy("p", 0).with(11, 1<<32), "")), "a batch of 4294967296 messages"},
		{one(entry(sentBy("p", 0).with(11, 2), batched(proto{}, "x"))), "message 1 of 2: a part of it is longer"},
		{one(entry(sentBy("p", 0).with(11, 1), batched(proto{}, "x", proto{}, "y"))), "7 bytes follow the last message"},
		{one(entry(sentBy("p", 0).with(11, 1), string(sized(field(3, 5).bytes())))), "message 0 of 1: it has 5 bytes, and the batch has 0 left"},
		{one(entry(sentBy("p", 0).with(11, 1), string(sized(nil)))), "message 0 of 1: it has 0 bytes"},
		{one(entry(sentBy("p", 0).with(11, 1), string(sized([]byte{0xff})))), "message 0 of 1: its metadata is corrupt"},
	}, ledgers(0))
	refuse(t, format.PulsarOffload, []refused{
		{"", "there is nothing in the input"},
		{string(good), "at byte 0: a ledger begins here, and neither the name of its file nor --ledger says which"},
	})
	refuse(t, format.PulsarOffload, []refused{{string(good), "the next entry has 23 bytes, more than the 10 allowed"}}, ledgers(0), func(s *ingest.Settings) { s.Format.MaxLineBytes = 10 })
	broken := errors.New("the disk is gone")
	for n := range good {
		w := newWorld(t)
		s := w.settings()
		s.Format.Name, s.Format.Ledgers = format.PulsarOffload, []int64{0}
		if _, err := ingest.Run(t.Context(), w.topic, io.MultiReader(bytes.NewReader(good[:n]), iotest.ErrReader(broken)), s); !errors.Is(err, broken) || errors.Is(err, ingest.ErrBadInput) {
			t.Errorf("after %d bytes: got %v", n, err)
		}
	}
}

// TestLedgersByteByByte reads what was written by hand, and holds the encoder of
// these tests to it.
func TestLedgersByteByByte(t *testing.T) {
	ledger, streamed := unhex(t, "testdata/pulsar-offload/ledger.hex"), unhex(t, "testdata/pulsar-offload/streamed.hex")
	encoded := offloaded(233,
		entry(sentBy("p", 0).with(4, field(1, "a").with(2, "b")).with(6, "k").with(12, 1700000000500), "v0"),
		entry(sentBy("p", 1).with(11, 2), batched(ofKey("k"), "v1")+string(sized(ofKey("l").with(3, 0).with(9, 1).bytes()))),
		entry(field(1, "tc").with(2, 0).with(3, 1700000000002).with(20, 22).with(22, 7).with(23, 0), ""))
	w := newWorld(t)
	wantResult(t, w.must(w.as(format.PulsarOffload, ledger, ledgers(5))), "ingested 5:0..5:2, 3 messages, 0 duplicates, version 1")
	wantResult(t, w.must(w.as(format.PulsarOffload, gzipped(t, string(streamed)))), "ingested 7:41..7:43, 2 messages, 0 duplicates, version 2")
	w.wantLog("by hand",
		`{"id":"5:0","key":"k","value":"v0","publish_time":"2023-11-14T22:13:20.000Z","event_time":"2023-11-14T22:13:20.500Z","producer":"p","sequence":"0","properties":[{"key":"a","value":"b"}]}`,
		`{"id":"5:1:0","batch_size":2,"key":"k","value":"v1","publish_time":"2023-11-14T22:13:20.001Z","producer":"p","sequence":"1"}`,
		`tombstone {"id":"5:1:1","batch_size":2,"key":"l","value":null,"publish_time":"2023-11-14T22:13:20.001Z","producer":"p","sequence":"2"}`,
		`5:2 abort 0,7`,
		`{"id":"7:41","key_base64":"/w==","value":"value value value value value","publish_time":"2023-11-14T22:13:20.000Z","producer":"p","sequence":"0"}`,
		`{"id":"7:43","value":"chunk two","publish_time":"2023-11-14T22:13:20.001Z","producer":"p","sequence":"1"}`,
	)
	if !bytes.Equal(encoded, ledger) {
		t.Errorf("the encoder writes\n%x, want\n%x", encoded, ledger)
	}
}

// TestABombInALedgerIsRefused has entries that hold much, or say that they do.
func TestABombInALedgerIsRefused(t *testing.T) {
	tier.Slow(t)
	zeros := strings.Repeat("\x00", 64<<20)
	packed := func(codec int, payload []byte) []byte {
		return offloaded(1<<30, entry(sentBy("p", 0).with(8, codec).with(9, 64<<20), string(payload)))
	}
	lz := make([]byte, 1<<20)
	n, err := lz4.CompressBlock([]byte(zeros), lz, nil)
	if err != nil {
		t.Fatal(err)
	}
	long := offloaded(1<<20, entry(sentBy("p", 0), "x"))
	copy(long[12:], "\x7f\xff\xff\xff\xff\xff\xff\xff\x00\x00\x00\x00\x00\x00\x00\x00")
	copy(long[128:], "\x7f\xff\xff\xff")
	var properties proto
	for range 300_000 {
		properties = properties.grown(4, "")
	}
	var long20, halves [][]byte
	for i := range 20 {
		long20 = append(long20, chunk("p", 0, i, 20, zeros[:1<<20]))
		halves = append(halves, chunk("p", i, 0, 2, zeros[:1<<20]))
	}
	for name, object := range map[string][]byte{
		"lz4": packed(1, lz[:n]), "lz4, a lie": packed(1, []byte{0, 0, 0}),
		"zlib": packed(2, zlibbed(t, zeros, (*zlib.Writer).Close)), "zstd": packed(3, zstded(t, zeros)), "snappy": packed(4, s2.EncodeSnappy(nil, []byte(zeros))),
		"an entry, a lie": long,
		"properties":      offloaded(1<<30, entry(append(sentBy("p", 0), properties...), "")),
		"chunks":          offloaded(1<<30, long20...),
		"halves":          offloaded(1<<30, append(halves, chunk("p", 19, 1, 2, "the end"))...), // those before are forgotten
	} {
		w := newWorld(t)
		var err error
		n := allocated(func() {
			_, err = w.as(format.PulsarOffload, object, ledgers(0), func(s *ingest.Settings) { s.Format.MaxInflateBytes = 8 << 20 })
		})
		if errors.Is(err, ingest.ErrBadInput) == (name == "halves") || n > 64<<20 {
			t.Errorf("%s: %d bytes of input: %d bytes allocated, error %v", name, len(object), n, err)
		}
	}
}

func FuzzPulsarOffload(f *testing.F) {
	f.Add(unhex(f, "testdata/pulsar-offload/ledger.hex"))
	f.Add(unhex(f, "testdata/pulsar-offload/streamed.hex"))
	plain := sized(sentBy("p", 0).with(11, 2).with(22, 1).with(23, 1).bytes())
	f.Add(offloaded(200, append(plain, batched(ofKey("a"), "1", ofKey("b"), "2")...), sized(sentBy("p", 1).with(20, 21).with(22, 1).with(23, 1).bytes())))
	fuzzFormat(f, format.PulsarOffload, ledgers(0, 3), named(""))
}

// TestTheSameLedgersTwiceAtOnceAreAddedOnce lets two imports meet, of which one
// has come further, in the midst of the other.
func TestTheSameLedgersTwiceAtOnceAreAddedOnce(t *testing.T) {
	var objects [][]byte
	for i := range 3 {
		objects = append(objects, offloaded(1<<20, entry(sentBy("p", 0), fmt.Sprint(i)), entry(sentBy("p", 0).with(11, 2), batched(proto{}, "a", proto{}, "b"))))
	}
	input := func(n int) ([]byte, func(*ingest.Settings)) {
		return bytes.Join(objects[:n], nil), ledgers([]int64{5, 6, 9}[:n]...)
	}
	for mine := 1; mine <= 3; mine++ {
		for other := 1; other <= 3; other++ {
			w := newWorld(t)
			topic := w.through(&between{Store: w.store, do: func() {
				object, name := input(other)
				w.must(w.as(format.PulsarOffload, object, name))
			}})
			object, name := input(mine)
			s := w.settings()
			s.Format.Name = format.PulsarOffload
			name(&s)
			w.must(ingest.Run(t.Context(), topic, bytes.NewReader(object), s))
			once := newWorld(t)
			object, name = input(max(mine, other))
			once.must(once.as(format.PulsarOffload, object, name))
			w.wantLog(fmt.Sprintf("%d and %d ledgers", mine, other), once.log()...)
			w.wantNoOrphans()
		}
	}
}

// TestAMessageMayComeTooLateInALaterLedger than that of which the abort of its
// transaction was imported before.
func TestAMessageMayComeTooLateInALaterLedger(t *testing.T) {
	in := func(p proto) proto { return p.with(22, 2).with(23, 0) }
	five := offloaded(1<<20, entry(in(sentBy("p", 0)), "aborted"), entry(in(sentBy("tc", 0).with(20, 22)), "marker"))
	seven := offloaded(1<<20, entry(in(sentBy("p", 1)), "late"), entry(sentBy("p", 2), "last"))
	w := newWorld(t)
	w.must(w.as(format.PulsarOffload, five, ledgers(5)))
	wantResult(t, w.must(w.as(format.PulsarOffload, seven, ledgers(7))), "ingested 7:1..7:1, 1 messages, 0 duplicates, version 2")
	w.wantAgain(seven, 1, ledgers(7))
}
