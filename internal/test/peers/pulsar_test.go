package peers

import (
	"bytes"
	"os"
	"reflect"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// The tests of the driver take the Java reader for the truth, so the way to it and back must change no field.
func TestPulsarReturnsWhatWasSent(t *testing.T) {
	tier.Third(t)
	namespace := Pulsar(t).Namespace(t, "public")
	topic := namespace.Create("t", 0)
	messages := []PulsarMessage{
		{Key: []byte{0xff, 0}, BinaryKey: true, Value: bytes.Repeat([]byte("large"), 200), Properties: map[string]string{"a": "b"}},
		{Key: []byte("null"), OrderingKey: []byte("o"), EventTime: 7, Properties: map[string]string{}},
		{Key: []byte("empty"), Value: []byte{}, Properties: map[string]string{}},
		{Value: []byte("no key"), Properties: map[string]string{}},
	}
	topic.Produce(PulsarSend{Messages: messages, ChunkBytes: 300})
	topic.Produce(PulsarSend{Messages: messages, Transaction: "aborted"})
	topic.Produce(PulsarSend{Messages: messages, Transaction: "committed", Batch: 4, Compression: "ZSTD"})
	topic.Abort("aborted")
	topic.Commit("committed")
	topic.Unload()
	folder := t.TempDir()
	topic.Offload(folder)

	var got []PulsarMessage
	for _, m := range topic.Read() {
		got = append(got, m.PulsarMessage)
	}
	if want := slices.Concat(messages, messages); !reflect.DeepEqual(got, want) {
		t.Errorf("the reader got\n%+v, want\n%+v", got, want)
	}
	if objects, err := os.ReadDir(folder); len(objects) != 2 {
		t.Errorf("the offloader has written %v, %v; want a ledger and its index", objects, err)
	}
	topic.Trim()
	if left := topic.Read(); len(left) > 0 {
		t.Errorf("a trim has left %d messages", len(left))
	}
	if names := namespace.Topics(); !slices.Equal(names, []string{"t"}) {
		t.Errorf("the namespace has %q", names)
	}
}
