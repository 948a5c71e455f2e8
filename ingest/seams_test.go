package ingest_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// event is a record of a partition of Kafka.
type event struct {
	offset int64
	value  string
	epoch  byte // leader epoch
	isTxn  bool // a message of producer 7's transaction
	commit bool // its marker, without value
}

// inputs encode a part of a partition. A dump has neither markers, nor messages of open transactions.
var inputs = []struct {
	name   string
	encode func(events []event) []byte
	change func(*ingest.Settings)
}{
	{"kafka-log, `kafka://`", logOf, func(s *ingest.Settings) { s.Format.Name = format.KafkaLog }},
	{"kcat", func(events []event) []byte { return dumpOf(events, "payload") }, func(s *ingest.Settings) { s.Format.Name = format.Kcat }},
	{"rpk", func(events []event) []byte { return dumpOf(events, "value") }, func(s *ingest.Settings) { s.Format.Name = format.Rpk }},
	{"lines with `--source`", linesOf, func(s *ingest.Settings) { s.Source = "file" }},
	{"Pulsar, lines with `id`", positionsOf, func(*ingest.Settings) {}},
}

// lacks reports whether an input has no such seam.
func lacks(input string, s seam) bool {
	return input == "lines with `--source`" && s.isLog || input == "Pulsar, lines with `id`" && strings.Contains(s.name, "Kafka")
}

func logOf(events []event) (b []byte) {
	for _, e := range events {
		batch := plainBatch(e.offset, sent(0, "k", e.value))
		if e.isTxn {
			batch = inTxn(e.offset, 7, 0, e.value)
		} else if e.commit {
			batch = marker(e.offset, 7, 1)
		}
		one := batch.bytes()
		one[15] = e.epoch
		b = append(b, one...)
	}
	return b
}

func dumpOf(events []event, value string) (b []byte) {
	isOpen := !slices.ContainsFunc(events, func(e event) bool { return e.commit })
	for _, e := range events {
		if !e.commit && !(e.isTxn && isOpen) {
			b = fmt.Appendf(b, `{"topic":"t","partition":0,"offset":%d,"key":"k",%q:%q}`+"\n", e.offset, value, e.value)
		}
	}
	return b
}

func linesOf(events []event) (b []byte) {
	for _, e := range events {
		line, _ := json.Marshal(map[string]string{"key": "k", "value": e.value})
		b = append(append(b, line...), '\n')
	}
	return b
}

func positionsOf(events []event) (b []byte) {
	for _, e := range events {
		line := map[string]string{"id": fmt.Sprintf("0:%d", e.offset), "key": "k", "value": e.value}
		if e.isTxn {
			line["txn"] = "7,0"
		} else if e.commit {
			line = map[string]string{"id": line["id"], "txn": "7,0", "marker": "commit"}
		}
		text, _ := json.Marshal(line)
		b = append(append(b, text...), '\n')
	}
	return b
}

// seam is what can happen to a log between two inputs. isLog says that a file of lines has no such thing.
type seam struct {
	name          string
	before, after []event
	isLog         bool
}

var seams = []seam{
	{"nothing", plain(5, "a", "b"), plain(5, "a", "b"), false},
	{"it has grown", plain(5, "a", "b"), plain(5, "a", "b", "c"), false},
	{"it was deleted and made anew", plain(0, "a", "b"), plain(0, "x", "y", "z"), false},
	{"it has lost its end, and gone on otherwise", plain(0, "a", "b"), append(plain(0, "a"), inEpoch(1, plain(1, "x", "y"))...), false},
	{"records were deleted before they were ingested", plain(5, "a", "b"), plain(9, "c"), true},
	{"an older part comes late", plain(5, "a", "b"), plain(3, "x", "y"), true},
	{"a transaction was open, and was committed", append(plain(0, "a"), event{offset: 1, value: "t", isTxn: true}),
		[]event{{offset: 0, value: "a"}, {offset: 1, value: "t", isTxn: true}, {offset: 2, commit: true}, {offset: 3, value: "b"}}, true},
	{"a transaction was open, and Kafka has deleted it", append(plain(0, "a"), event{offset: 1, value: "t", isTxn: true}),
		[]event{{offset: 0, value: "a"}, {offset: 3, value: "b"}}, true},
}

func plain(from int64, values ...string) (events []event) {
	for i, v := range values {
		events = append(events, event{offset: from + int64(i), value: v})
	}
	return events
}

func inEpoch(epoch byte, events []event) []event {
	for i := range events {
		events[i].epoch = epoch
	}
	return events
}

// visible is the values that readers get from a topic.
func (w *world) visible() string {
	m := w.latest()
	aborted, err := m.Aborted(context.Background(), manifest.All)
	if err != nil {
		w.t.Fatal(err)
	}
	var values []string
	for _, row := range w.rows() {
		if !aborted.Hides(row.Kind, row.Txn) && !row.Position.EntryPosition().After(m.MaxRead) {
			values = append(values, string(row.Value))
		}
	}
	return strings.Join(values, " ")
}

// TestTheTableOfSeamsIsTrue makes the table in docs/reference/inputs.md.
func TestTheTableOfSeamsIsTrue(t *testing.T) {
	table := "| since the last input |"
	for _, in := range inputs {
		table += " " + in.name + " |"
	}
	table += " error |\n|---|" + strings.Repeat("---|", len(inputs)+1) + "\n"
	for _, seam := range seams {
		table += "| " + seam.name + " |"
		message := ""
		for _, in := range inputs {
			if lacks(in.name, seam) {
				table += " |"
				continue
			}
			w := newWorld(t)
			w.must(w.as("", in.encode(seam.before), in.change))
			before := w.visible()
			_, err := w.as("", in.encode(seam.after), in.change)
			after := w.visible()
			switch {
			case errors.Is(err, ingest.ErrBadInput) && after == before:
				table += " refused |"
				if message == "" {
					message, _, _ = strings.Cut(err.Error(), ";")
				}
			case err != nil:
				t.Fatalf("%s, %s: %v", seam.name, in.name, err)
			case after == before:
				table += " nothing added |"
			default:
				table += " " + after + " |"
			}
		}
		table += " " + message + " |\n"
	}
	page, err := os.ReadFile("../docs/reference/inputs.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(page), table) {
		t.Errorf("docs/reference/inputs.md should have\n%s", table)
	}
}
