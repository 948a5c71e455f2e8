package format

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime/metrics"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// drain makes records of an input, to its end or the first error behind which it does not go on. Without
// that it returns the last error.
func drain(name string, input []byte) error {
	s := Settings{Name: name}
	switch name {
	case Debezium, CSV:
		s.Key = "id"
	case PulsarOffload:
		s.Ledgers = []int64{7}
	}
	in, err := Open(bytes.NewReader(input), s)
	if err != nil {
		return err
	}
	defer in.Close()
	var bad error
	for {
		var rec Record
		switch err := in.Next(&rec); {
		case err == io.EOF:
			return bad
		case errors.Is(err, ErrBadRecord):
			bad = err
		case err != nil:
			return err
		}
	}
}

// TestMutatedInputsAreTheInputsFault changes good inputs of every format in
// thousands of ways: those of Kafka in 10,000, half of them with checksums that
// were made right again. What comes of it is records, or an error that says
// where the input is bad, within 64 MiB.
func TestMutatedInputsAreTheInputsFault(t *testing.T) {
	tier.Slow(t)
	good := map[string][][]byte{
		Kcat: {[]byte(`{"topic":"t","partition":0,"offset":1,"tstype":"create","ts":-1,"headers":["a","1","n",null],"key":"k\u0000\"é","payload":"{\"a\":1}"}` + "\n" + `{"topic":"t","partition":0,"offset":2,"key":{"a":[1]},"payload":null}`)},
		Rpk:  {[]byte("{\n\"topic\":\"t\",\"key\":\"k\",\"value\":\"v\\ufffe\",\"headers\":[{\"key\":\"a\",\"value\":\"1\"}],\n\"timestamp\":5,\"partition\":0,\"offset\":0}\n{\"topic\":\"t\",\"partition\":0,\"offset\":1}")},
	}
	good[Pulsar] = [][]byte{[]byte(messageBoundary + "\npublishTime:[1], eventTime:[2], key:[k], properties:[a=b, c], content:v\nw, event-time:x, message-id:3:0:-1:0, producer-name:p, sequence-id:5, replicated-from:, redelivery-count:0, ordering-key:o, schema-version:\n")}
	for format, pattern := range map[string]string{KafkaLog: "../testdata/kafka-log/*.log", Debezium: "../testdata/debezium/*.txt", Arrow: "../../segments/testdata/golden-v1-*.arrow"} {
		names, err := filepath.Glob(pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("%s: %v, %v", pattern, names, err)
		}
		for _, name := range names {
			b, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			good[format] = append(good[format], b)
		}
	}
	for _, name := range []string{"ledger", "streamed"} {
		good[PulsarOffload] = append(good[PulsarOffload], unhex(t, "../testdata/pulsar-offload/"+name+".hex"))
	}
	for format, inputs := range good {
		for i, input := range inputs {
			if err := drain(format, input); err != nil {
				t.Fatalf("%s, input %d: %v", format, i, err)
			}
		}
		const seed = 3
		rnd := rand.New(rand.NewPCG(seed, 0))
		mutations := 2000
		if format == KafkaLog {
			mutations = 10000
		}
		var bad, taken int
		var most int64
		for i := range mutations {
			input := mutated(rnd, inputs[i%len(inputs)])
			if format == KafkaLog && i%2 == 0 {
				rightSum(input)
			}
			var err error
			n := bytesOf(func() { err = drain(format, input) })
			if most = max(most, n); n > 64<<20 {
				t.Fatalf("%s, mutation %d: %d bytes allocated", format, i, n)
			}
			switch {
			case err == nil:
				taken++
			case !errors.Is(err, ErrBadInput) || strings.Contains(err.Error(), "panic"):
				t.Fatalf("%s, mutation %d: %v", format, i, err)
			default:
				bad++
			}
		}
		t.Logf("%s: %d mutations refused, %d taken; at most %d bytes allocated in one go", format, bad, taken, most)
	}
}

// unhex is what a file of hexadecimal digits and comments holds.
func unhex(t testing.TB, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	b, err := hex.DecodeString(string(regexp.MustCompile(`#.*|\s`).ReplaceAllLiteral(text, nil)))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func mutated(rnd *rand.Rand, b []byte) []byte {
	b = bytes.Clone(b)
	switch rnd.IntN(5) {
	case 0:
		b[rnd.IntN(len(b))] ^= 1 << rnd.IntN(8)
	case 1:
		b[rnd.IntN(min(len(b), 130))] = byte(rnd.IntN(256))
	case 2:
		binary.BigEndian.PutUint32(b[rnd.IntN(len(b)-4):], []uint32{0, 1, 1<<31 - 1, 1 << 31, 1<<32 - 1, rnd.Uint32()}[rnd.IntN(6)])
	case 3:
		b = b[:rnd.IntN(len(b))]
	case 4:
		from, to := rnd.IntN(len(b)), rnd.IntN(len(b))
		copy(b[from:], b[to:min(len(b), to+rnd.IntN(100))])
	}
	return b
}

// rightSum makes the checksum of the first batch right.
func rightSum(b []byte) {
	if len(b) < headerBytes {
		return
	}
	end := lengthEnd + int64(int32(binary.BigEndian.Uint32(b[8:])))
	if end >= headerBytes && end <= int64(len(b)) {
		binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[sumEnd:end], castagnoli))
	}
}

// bytesOf is how many bytes do allocates.
func bytesOf(do func()) int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	before := sample[0].Value.Uint64()
	do()
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64() - before)
}
