package reading

import (
	"bytes"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/segments"
)

// pathsOf returns the paths in the text of an option. The whole row, and a text that is no path, have none.
func pathsOf(text string) []mapping.Path {
	paths, _ := mapping.ParseKey(text)
	return paths
}

// namesOf splits a path at all its dots, since a.b also finds a column that is called "a.b".
func namesOf(p mapping.Path) []string { return strings.Split(p.String(), ".") }

func isAlike(a, b mapping.Path) bool {
	return a.String() == b.String() || slices.EqualFunc(namesOf(a), namesOf(b), colname.Finds[string, string])
}

// isSamePath reports whether two options name the same paths, in any order.
func isSamePath(a, b string) bool { return arePaired(pathsOf(a), pathsOf(b), isAlike) }

// hasSameColumns reports whether two keys have the same columns, wherever a row has them.
func hasSameColumns(a, b string) bool {
	column := func(p mapping.Path) mapping.Path {
		names := namesOf(p)
		return names[len(names)-1:]
	}
	return arePaired(pathsOf(a), pathsOf(b), func(x, y mapping.Path) bool { return isAlike(column(x), column(y)) })
}

// arePaired reports whether each path of one list has a partner of its own in the other.
func arePaired(a, b []mapping.Path, isPair func(x, y mapping.Path) bool) bool {
	for _, x := range a {
		i := slices.IndexFunc(b, func(y mapping.Path) bool { return isPair(x, y) })
		if i < 0 {
			return false
		}
		b = slices.Concat(b[:i], b[i+1:])
	}
	return len(b) == 0
}

// findsSame reports whether two options name the same columns of an input. Similar names, such as ID and id, are
// two columns if the rows have both.
func (w Way) findsSame(a, b string, probe Probe) bool {
	return arePaired(pathsOf(a), pathsOf(b), func(x, y mapping.Path) bool {
		if x.String() == y.String() || !isAlike(x, y) {
			return isAlike(x, y)
		}
		return slices.EqualFunc(w.at("", x.Text(), probe), w.at("", y.Text(), probe), func(m, n segments.Message) bool {
			return bytes.Equal(m.Value, n.Value)
		})
	})
}
