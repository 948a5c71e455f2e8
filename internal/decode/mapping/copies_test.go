package mapping_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

func TestARejectedRecordKeepsNoCopyOfADroppedColumn(t *testing.T) {
	redactor := mapping.NewRedactor([]string{"data.email"})
	for row, want := range map[string]string{
		`{"before":{"email":"a"},"after":[{"email":"b","id":1}]}`: `{"before":{},"after":[{"id":1}]}`,
		`{"doc":"{\"email\":\"a\"}","list":["{\"email\":1}",2]}`:  `{"doc":null,"list":[null,2]}`,
		`{"doc_base64":"eyJlbWFpbCI6MX0="}`:                       `{"doc_base64":null}`, // {"email":1}
		`{"source":{"query":"UPDATE t SET email='a'"}}`:           `{"source":{"query":null}}`,
		`{"note":"update me","query":"shoes"}`:                    `{"note":"update me","query":"shoes"}`,
	} {
		if got, err := redactor.Append(nil, []byte(row)); err != nil || string(got) != want {
			t.Errorf("%s: got %s, %v; want %s", row, got, err, want)
		}
	}
}

func TestADroppedColumnIsFoundAmongTheMembersOfAKey(t *testing.T) {
	checker := mapping.NewKeyChecker([]string{"phone", "data.email"}, mapping.Path{"data"})
	for key, want := range map[string]string{
		`{"email":"a"}`:                         "data.email",
		`{"schema":{},"payload":{"phone":"a"}}`: "phone",
		`{"table":"t","pk.email":"a"}`:          "data.email",
		`{"id":1}`:                              "",
		`{"email"`:                              "",
		`email`:                                 "",
	} {
		if got := checker.Member([]byte(key)); got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}

func TestAPlainKeyRevealsADroppedValueThatTheRestOfTheRowLacks(t *testing.T) {
	for _, c := range []struct{ key, row, want string }{
		{`a@b.c`, `{"id":1,"email":"a@b.c"}`, "email"},
		{`"a@b.c"`, `{"email":"a\u0040b.c"}`, "email"},
		{`5550123`, `{"email":"a","phone":5550123}`, "phone"},
		{`555012`, `{"phone":555012}`, ""}, // a short number may be equal by chance
		{`a@b.c`, `{"email":"a@b.c","login":"a@b.c"}`, ""},
		{`c1`, `{"email":"a@b.c"}`, ""},
		{``, `{"email":""}`, ""},
	} {
		dropper := newDropper("email,phone")
		rest, err := dropper.Append(nil, []byte(c.row))
		if got := dropper.CopiedTo([]byte(c.key), rest); err != nil || got != c.want {
			t.Errorf("key %s of %s: got %q, %v; want %q", c.key, c.row, got, err, c.want)
		}
	}
}

func TestObjectsAndShortNumbersAreNoPlainKeys(t *testing.T) {
	for key, want := range map[string]bool{`ann`: true, `5550123`: true, `555012`: false, `"17"`: false, ` {"id":1}`: false, ``: false} {
		if got := mapping.IsPlainKey([]byte(key)); got != want {
			t.Errorf("%s: got %t", key, got)
		}
	}
}
