package pgoutput

import (
	"errors"
	"fmt"
	"testing"
)

const (
	lsn  = "\x00\x00\x00\x01\x00\x00\x00\x20"
	when = "\x00\x00\x00\x00\x00\x00\x00\x05"
	oid  = "\x00\x00\x40\x00"
)

// examples has a message of each kind, and what describe says of it.
var examples = map[string]string{
	"B" + lsn + when + "\x00\x00\x02\xee":                        "B at 1/20 946684800000005",
	"C\x00" + lsn + "\x00\x00\x00\x01\x00\x00\x00\x50" + when:    "C at 1/20 946684800000005 to 1/50",
	"I" + oid + "N\x00\x03t\x00\x00\x00\x02abnt\x00\x00\x00\x00": `I of 16384 [] to ["ab" null ""]`,
	"U" + oid + "N\x00\x02t\x00\x00\x00\x011u":                   `U of 16384 [] to ["1" unsent]`,
	"U" + oid + "K\x00\x01t\x00\x00\x00\x011N\x00\x01n":          `U of 16384 ["1"] to [null]`,
	"D" + oid + "O\x00\x02t\x00\x00\x00\x011n":                   `D of 16384 ["1" null] to []`,
	"T\x00\x00\x00\x02\x01" + oid + "\x00\x00\x00\x07":           "T [16384 7]",
	"R" + oid + "public\x00t\x00f\x00\x02\x01id\x00\x00\x00\x00\x17\xff\xff\xff\xff\x00\xc3\xa9\x00\x00\x00\x06\xa4\x00\x0a\x00\x06": "R of 16384 true [{id 23 -1 true} {é 1700 655366 false}]",
}

func describe(m *Message) string {
	row := func(values []Value) (texts []string) {
		for _, v := range values {
			switch {
			case v.IsUnsent:
				texts = append(texts, "unsent")
			case v.Text == nil:
				texts = append(texts, "null")
			default:
				texts = append(texts, fmt.Sprintf("%q", v.Text))
			}
		}
		return texts
	}
	switch m.Kind {
	case Begin:
		return fmt.Sprint("B at ", m.Commit.LSN, m.Commit.Micros)
	case Commit:
		return fmt.Sprint("C at ", m.Commit.LSN, m.Commit.Micros, " to ", m.End)
	case Relation:
		return fmt.Sprint("R of ", m.Table, m.HasFullIdentity, m.Columns)
	case Truncate:
		return fmt.Sprint("T ", m.Tables)
	}
	return fmt.Sprintf("%c of %d %s to %s", m.Kind, m.Table, row(m.Old), row(m.New))
}

func TestEachKindIsParsed(t *testing.T) {
	var m Message // nothing of one message may stay for the next
	for data, want := range examples {
		if err := m.Parse([]byte(data)); err != nil || describe(&m) != want {
			t.Errorf("%q is %s, %v; want %s", data, describe(&m), err, want)
		}
	}
}

func TestMalformedMessagesAreRefused(t *testing.T) {
	malformed := []string{"S\x00\x00\x00\x01\x01", "I" + oid + "N\x00\x01b\x00\x00\x00\x00", "I" + oid + "K\x00\x00N\x00\x00", "D" + oid + "N", "T\xff\xff\xff\xff\x00"}
	for data := range examples {
		malformed = append(malformed, data+"\x00")
		for size := range len(data) {
			malformed = append(malformed, data[:size])
		}
	}
	for _, data := range malformed {
		if err := new(Message).Parse([]byte(data)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%q: got %v, want ErrMalformed", data, err)
		}
	}
}

// A message is refused, or all its parts lie in its bytes. The result does not depend on the message before.
func FuzzParse(f *testing.F) {
	for data := range examples {
		f.Add([]byte(data), []byte(data))
	}
	f.Fuzz(func(t *testing.T, before, data []byte) {
		var fresh, used Message
		_ = used.Parse(before)
		err, usedErr := fresh.Parse(data), used.Parse(data)
		if (err == nil) != (usedErr == nil) || err != nil && !errors.Is(err, ErrMalformed) {
			t.Fatalf("the errors are %v and %v", err, usedErr)
		}
		if err != nil {
			return
		}
		if describe(&fresh) != describe(&used) {
			t.Fatalf("got %s, and %s after another message", describe(&fresh), describe(&used))
		}
		size := 4*len(fresh.Tables) + 10*len(fresh.Columns)
		for _, v := range append(fresh.Old, fresh.New...) {
			size += 1 + len(v.Text)
		}
		if size >= len(data) {
			t.Fatalf("%d bytes have come from %d", size, len(data))
		}
	})
}
