package jsonscan

import (
	"bytes"
	"encoding/json/jsontext"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// The scanner accepts what jsontext accepts, and finds the same members.
func FuzzScanner(f *testing.F) {
	for _, text := range []string{
		`{"a":1,"a":[1, {"b":null}],"c" : {} ,"d\u00e4\"":"\ud83d\ude00 ä long enough"} x`, `[true,false,-0.1e+7,[]]`,
		`{"a":01}`, `"\ud83d"`, "\"\xff\"", "\"\t\"", `{"a":1,}`, `[1}`, `{"a"`, `-`, `1.e3`, `nul`, `{1:2}`, "\"\ufffd\x7f\"",
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(compare)
}

func TestTheDepthIsThatOfJSONText(t *testing.T) {
	for _, n := range []int{limits.Depth, limits.Depth + 1} {
		compare(t, []byte(strings.Repeat("[", n)+strings.Repeat("]", n)))
		compare(t, []byte(strings.Repeat(`{"a":`, n)+"1"+strings.Repeat("}", n)))
	}
}

func TestTheMembersAreLimitedWhateverRoomTheScannerHas(t *testing.T) {
	text := []byte(`{"a":1,"b":2,"c":3,"d":"the last one"}`)
	for most, want := range map[int]error{1: limits.ErrColumns, 3: limits.ErrColumns, 4: nil} {
		s := Scanner{Members: make([]Member, 0, 8), MaxMembers: most}
		if _, err := s.Value(text); err != want {
			t.Errorf("with at most %d members: %v, want %v", most, err, want)
		}
	}
}

// The scanner looks at eight bytes at once, so the place of a byte matters.
func TestEachByteAtEachPlaceIsReadAsJSONTextReadsIt(t *testing.T) {
	for _, text := range []string{`{"a long name":"a long value","n":1234567890,"f":1.2345678901e10,"z":"end"}`, `{"a":10.25,"b":"","c":7,"d":"the end"}`, `{"a":null,"b":null,"c":1,"z":null}`, `the text of a cell`, `short`} {
		for i := range 256 * len(text) {
			changed := []byte(text)
			changed[i/256] = byte(i)
			compare(t, changed)
		}
	}
}

func compare(t *testing.T, text []byte) {
	wantQuoted, err := jsontext.AppendQuote(nil, text)
	quoted, ok := AppendQuote(make([]byte, 0, 32), text)
	if ok != (err == nil) || ok && (!bytes.Equal(quoted, wantQuoted) || QuotedLen(text) != len(quoted) || !bytes.Equal(Unquote(new([]byte), quoted), text)) {
		t.Fatalf("quoted as %s, want %s", quoted, wantQuoted)
	}

	text = bytes.TrimLeft(text, " \t\r\n")
	open := func() *jsontext.Decoder {
		return jsontext.NewDecoder(bytes.NewReader(text), jsontext.AllowDuplicateNames(true))
	}
	want, wantErr := open().ReadValue()
	s := Scanner{Members: make([]Member, 0, 4)} // simpleMembers needs room, which a scanner has after its first object
	n, err := s.Value(text)
	if (err == nil) != (wantErr == nil) || n != len(want) {
		t.Fatalf("got %d bytes, %v; want %d, %v", n, err, len(want), wantErr)
	}
	if err != nil {
		return
	}
	_ = want.Compact()
	if got := AppendCompact(nil, text[:n]); !bytes.Equal(got, want) || s.IsSpaced != (len(got) < n) {
		t.Fatalf("compacted to %s, spaced %v; want %s", got, s.IsSpaced, want)
	}
	in := open()
	_, _ = in.ReadToken()
	for _, m := range s.Members {
		for _, got := range [][]byte{text[m.NameFrom:m.NameTo], m.Value(text)} {
			if want, _ := in.ReadValue(); !bytes.Equal(got, want) {
				t.Fatalf("found %s, want %s", got, want)
			}
		}
	}
	if text[0] == '{' && in.PeekKind() != '}' {
		t.Fatal("a member is missing")
	}
}
