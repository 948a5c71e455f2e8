package mapping_test

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

func newDropper(names string) *mapping.Dropper {
	return mapping.NewDropper(mapping.SplitList(names), nil, new(mapping.Findings))
}

func TestDropRemovesEveryMemberThatAPathCanMean(t *testing.T) {
	for _, c := range []struct{ names, row, want string }{
		{"email", `{"email":"a","id":1.50}`, `{"id":1.50}`},
		{"email", `{"E-Mail":"a","email":"b","\u0065mail":"c","_email":"d"}`, `{"_email":"d"}`},
		{"q12", `{"Q1_2":1,"q1":2}`, `{"q1":2}`},
		{"photo", `{"photo_base64":"/w=="}`, `{}`},
		{"email,address.street", `{"email":"a","address":{"street":"b","city":"c"}}`, `{"address":{"city":"c"}}`},
		{"address.street", `{"address.street":"a","street":"c"}`, `{"street":"c"}`},
		{"to.email", `{"to":[ {"email":"a","n":1} , [{"email":"b"}], null ]}`, `{"to":[{"n":1},[{}],null]}`},

		// These are documented as not dropped.
		{"email", `{"old":{"email":"a"}}`, `{"old":{"email":"a"}}`},
		{"old.email", `{"old":"{\"email\":1}"}`, `{"old":"{\"email\":1}"}`},
	} {
		if got, err := newDropper(c.names).Append(nil, []byte(c.row)); err != nil || string(got) != c.want {
			t.Errorf("%s of %s: got %s, %v; want %s", c.names, c.row, got, err, c.want)
		}
	}
}

func TestDropAgreesWithDeletingFromADecodedRow(t *testing.T) {
	path := rapid.StringMatching(`[abc](\.[abc]){0,2}`)
	rapid.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfN(path, 1, 3).Draw(t, "names")
		dropper := newDropper(strings.Join(names, ","))
		for range 3 { // a dropper reuses its memory
			row := drawObject(t, 3)
			text, _ := json.MarshalIndent(row, "", " ")
			kept, err := dropper.Append(nil, text)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range names {
				deletePath(row, strings.Split(name, "."))
			}
			var got map[string]any
			if err := json.Unmarshal(kept, &got); err != nil || !reflect.DeepEqual(got, row) {
				t.Fatalf("%s: got %s, %v; want %v", text, kept, err, row)
			}
		}
	})
}

func drawObject(t *rapid.T, depth int) map[string]any {
	object := make(map[string]any)
	for _, name := range []string{"a", "b", "c"} {
		switch kind := rapid.IntRange(0, 3).Draw(t, "kind"); {
		case kind == 0:
		case kind == 1 || depth == 1:
			object[name] = "text"
		case kind == 2:
			object[name] = drawObject(t, depth-1)
		default:
			object[name] = []any{drawObject(t, depth-1), nil, drawObject(t, depth-1)}
		}
	}
	return object
}

func deletePath(value any, path []string) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			deletePath(element, path)
		}
	case map[string]any:
		if len(path) == 1 {
			delete(value, path[0])
		} else {
			deletePath(value[path[0]], path[1:])
		}
	}
}

func TestANameToDropMayBeginWithThePathOfTheValue(t *testing.T) {
	dropper := mapping.NewDropper([]string{"data.email", "phone"}, mapping.Path{"data"}, new(mapping.Findings))
	if got, err := dropper.Append(nil, []byte(`{"id":1,"email":"a","phone":"b"}`)); err != nil || string(got) != `{"id":1}` {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestDropRefusesARowThatItCannotSearch(t *testing.T) {
	for _, row := range []string{``, `"email"`, `[{"email":"a"}]`, `{"email":"a"`} {
		if got, err := newDropper("email").Append(nil, []byte(row)); err == nil || len(got) > 0 {
			t.Errorf("%s: got %s, %v", row, got, err)
		}
	}
}

func TestAColumnThatTheKeyOrTheValueWouldStoreCannotBeDropped(t *testing.T) {
	rules := options{key: "data.customer.id,region", value: "data"}.rules(t)
	for name, isAllowed := range map[string]bool{
		"email": true, "customer.name": true, "data.customer.name": true,
		"Region": false, "region.code": false, "customer": false, "customer.id": false, "data.customer.id": false,
		"data": false, ".": false, "a..b": false,
	} {
		if err := mapping.CheckDrop([]string{"phone", name}, rules); (err == nil) != isAllowed {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestANameToDropThatNoRowHasIsAnError(t *testing.T) {
	names, findings := []string{"email", "phone"}, new(mapping.Findings)
	if err := findings.CheckDropped(names); err != nil {
		t.Errorf("before the first row: %v", err)
	}
	for _, c := range []struct {
		row    string // each is an input of its own
		hasAll bool
	}{{`{"id":1}`, false}, {`{"email":"a"}`, false}, {`{"phone":"b"}`, true}, {`{"id":2}`, true}} {
		if _, err := mapping.NewDropper(names, nil, findings).Append(nil, []byte(c.row)); err != nil {
			t.Fatal(err)
		}
		if err := findings.CheckDropped(names); (err == nil) != c.hasAll || findings.HasDropped(names) != c.hasAll {
			t.Errorf("after %s: got %v", c.row, err)
		}
	}
}

func structOf(fields ...declared.Field) declared.Type {
	return declared.Type{Kind: declared.Struct, Fields: fields}
}

func field(name string, kind declared.Kind, inner ...declared.Field) declared.Field {
	return declared.Field{Name: name, Type: declared.Type{Kind: kind, Fields: inner}}
}

func TestDropRemovesColumnsFromTheDeclaredTypeToo(t *testing.T) {
	id, email := field("id", declared.Long), field("email", declared.String)
	listOf := func(fields ...declared.Field) declared.Field {
		return field("to", declared.List, field("", declared.Struct, fields...))
	}
	names, findings := []string{"email", "photo_base64", "to.email"}, new(mapping.Findings)
	dropper := mapping.NewDropper(names, nil, findings)

	got := dropper.Type(structOf(id, email, field("photo", declared.Binary), listOf(id, email), field("old", declared.Struct, email)))
	if want := structOf(id, listOf(id), field("old", declared.Struct, email)); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if !findings.HasDropped(names) {
		t.Error("the declared columns do not count as found")
	}
	if !dropper.DropsColumn("EMail") || dropper.DropsColumn("to") {
		t.Error("want email dropped as a whole, and to only in part")
	}
}
