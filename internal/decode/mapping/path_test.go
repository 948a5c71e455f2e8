package mapping_test

import (
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func init() { tier.FixSeed() }

func TestAPathIsCutAtTheDotsOutsideOfQuotes(t *testing.T) {
	for text, want := range map[string]mapping.Path{
		`.`:            {},
		`id`:           {"id"},
		`.id`:          {"id"},
		`.customer.id`: {"customer", "id"},
		`"a.b".c`:      {"a.b", "c"},
		`."a\".b"`:     {`a".b`},
		`Order No.`:    {"Order No."},
	} {
		if got, err := mapping.ParsePath(text); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: got %q, %v; want %q", text, []string(got), err, []string(want))
		}
	}
}

func TestAMalformedPathIsRefused(t *testing.T) {
	for _, text := range []string{``, `..`, `a..b`, `"a`, `a"b`, `a\b`, "\xff"} {
		if got, err := mapping.ParsePath(text); err == nil {
			t.Errorf("%q is read as %q", text, []string(got))
		}
	}
}

func TestTheTextOfAPathIsReadAsThatPath(t *testing.T) {
	name := rapid.StringOfN(rapid.SampledFrom([]rune(`ab.,"\= é`)), 0, 4, -1)
	rapid.Check(t, func(t *rapid.T) {
		want := mapping.Path(rapid.SliceOfN(name, 1, 3).Draw(t, "names"))
		if got, err := mapping.ParsePath(want.Text()); err != nil || !slices.Equal(got, want) {
			t.Fatalf("%s is read as %q, %v", want.Text(), []string(got), err)
		}
	})
}

func TestAKeyIsAListOfPathsWithDifferentLastNames(t *testing.T) {
	for text, want := range map[string][]mapping.Path{
		``:                   nil,
		`region,customer.id`: {{"region"}, {"customer", "id"}},
		`"a,b"`:              {{"a,b"}},
	} {
		if got, err := mapping.ParseKey(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
	for _, text := range []string{`.`, `id,`, `id,id`, `order.id,customer.id`} {
		if got, err := mapping.ParseKey(text); err == nil {
			t.Errorf("%s is read as %q", text, got)
		}
	}
}

func TestAColumnIsQuotedForTheShellOnlyIfItMustBe(t *testing.T) {
	for column, want := range map[string]string{`id`: `id`, `Order ID`: `'Order ID'`, `a,b`: `'"a,b"'`} {
		if got := mapping.Argument(column); got != want {
			t.Errorf("%s: got %s, want %s", column, got, want)
		}
	}
}
