package gtid

import (
	"maps"
	"math/rand/v2"
	"testing"
)

const (
	first  = "3e11fa47-71ca-11e1-9e33-c80aa9429562"
	second = "9b2f6c10-0000-4000-8000-0123456789ab"
)

func TestTheTextsOfServersAreRead(t *testing.T) {
	for text, want := range map[string]string{
		"":                                       "",
		second + ":7,\n" + first + ":1-5:6:9-10": first + ":1-6:9-10," + second + ":7",
		first + ":1-3:nightly:2":                 first + ":1-3," + first + ":nightly:2",
		"0-1-100,7-2-3":                          "0-1-100,7-2-3",
	} {
		if set, err := Parse(text); err != nil || set.String() != want {
			t.Errorf("%q is %q, %v; want %q", text, set, err, want)
		}
	}
	for _, text := range []string{"0-1", "0-1-2-3", first, first + ":", first + ":0", first + ":5-4", "7:1"} {
		if set, err := Parse(text); err == nil {
			t.Errorf("%q is read as %q", text, set)
		}
	}
}

// The oracle is a map of single transactions.
func TestSetsOfMySQLBehaveAsMaps(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	var all []ID
	for _, source := range []string{first, first + ":tag", second} {
		for number := range uint64(8) {
			all = append(all, ID{Source: source, Number: number + 1})
		}
	}
	random := func() (Set, map[ID]bool) {
		var sequence Sequence
		var set Set
		order, want := r.Perm(len(all)), make(map[ID]bool)
		count := r.IntN(len(all) + 1)
		for i, at := range order {
			sequence.Append(all[at])
			if i < count {
				want[all[at]] = true
			}
		}
		sequence.AddTo(&set, uint64(count))
		return set, want
	}
	check := func(what string, set Set, has func(ID) bool) {
		t.Helper()
		read, err := Parse(set.String())
		for _, id := range all {
			if err != nil || set.Has(id) != has(id) || read.Has(id) != has(id) {
				t.Fatalf("%s is %s, which is wrong about %s; %v", what, set, id, err)
			}
		}
	}
	for range 500 {
		a, inA := random()
		b, inB := random()
		union, left := a.Clone(), all[r.IntN(len(all))]
		union.AddAll(b)
		check("the union", union, func(id ID) bool { return inA[id] || inB[id] })
		check("the intersection", a.Common(b), func(id ID) bool { return inA[id] && inB[id] })
		check("the rest", a.Without(left), func(id ID) bool { return inA[id] && id != left })
		check("the set", a, func(id ID) bool { return inA[id] })
		maps.DeleteFunc(inB, func(id ID, _ bool) bool { return inA[id] })
		if a.HasAll(b) != (len(inB) == 0) {
			t.Fatalf("%s has all of %s: %t", a, b, a.HasAll(b))
		}
	}
}

func TestAPositionOfMariaDBHasAllEarlierTransactionsOfItsDomain(t *testing.T) {
	earlier, _ := Parse("0-1-5,7-1-9")
	later, _ := Parse("0-2-8")
	if got := later.Common(earlier).String(); got != "0-1-5" {
		t.Errorf("the common position is %s", got)
	}
	later.AddAll(earlier)
	if later.String() != "0-2-8,7-1-9" || !later.HasAll(earlier) || earlier.HasAll(later) {
		t.Errorf("the union is %s", later)
	}
}
