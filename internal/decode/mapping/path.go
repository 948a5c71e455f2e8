package mapping

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Path is where a row has a value: the names of members inside each other. An empty path is the row.
type Path []string

func (p Path) String() string { return strings.Join(p, ".") }

// Text returns a text of which ParsePath makes p again.
func (p Path) Text() string {
	var text []byte
	for _, name := range p {
		text = jsonvalue.AppendText(append(text, '.'), name)
	}
	return string(text)
}

// ParsePath reads ".customer.id", where the first dot may be missing, or "." for the row. A name can be a
// string of JSON, as in ."a,b". A text that ends with a dot, as "No.", is one name.
func ParsePath(text string) (Path, error) {
	if text == "." {
		return Path{}, nil
	}
	names := strings.TrimPrefix(text, ".")
	p := Path(split(names, '.'))
	if strings.HasSuffix(names, ".") && names[0] != '.' {
		p = Path{names}
	}
	for i, name := range p {
		if unquoted, err := jsontext.AppendUnquote(nil, name); err == nil {
			p[i] = string(unquoted)
		} else if name == "" || strings.ContainsAny(name, "\"\\") || !utf8.ValidString(name) {
			return nil, fmt.Errorf("%q is no path, want .id, or .customer.id for a member of a member", text)
		}
	}
	return p, nil
}

// split cuts a text at the separators that are not in quotes.
func split(text string, separator byte) (parts []string) {
	from, isQuoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			isQuoted = !isQuoted
		case c == '\\' && isQuoted:
			i++
		case c == separator && !isQuoted:
			parts, from = append(parts, text[from:i]), i+1
		}
	}
	return append(parts, text[from:])
}

// SplitList cuts a text at the commas that are not in quotes.
func SplitList(text string) []string { return split(text, ',') }

// ParseKey reads paths with commas between them. Without a text there are none.
func ParseKey(text string) (paths []Path, err error) {
	if text == "" {
		return nil, nil
	}
	for _, part := range split(text, ',') {
		p, err := ParsePath(part)
		if err == nil && len(p) == 0 {
			err = errors.New("a whole row is no key")
		}
		if err == nil && slices.ContainsFunc(paths, func(other Path) bool { return other.last() == p.last() }) {
			err = fmt.Errorf("two members are called %q", p.last())
		}
		if err != nil {
			return nil, fmt.Errorf("key is %q: %w", text, err)
		}
		paths = append(paths, p)
	}
	return paths, nil
}

func (p Path) last() string { return p[len(p)-1] }

// Argument returns the word of a shell that names a column as a key.
func Argument(column string) string {
	if paths, err := ParseKey(column); err != nil || len(paths) != 1 || paths[0].String() != column {
		column = string(jsonvalue.AppendText(nil, column))
	}
	return shell.Quote(column)
}

// found is a value in a row. Its json is nil if there is none.
type found struct {
	json     jsontext.Value
	isBase64 bool // of a member whose name ends so, because its bytes are not UTF-8
}

// isNaN reports whether the value is the NaN of Python, which pandas has in the place of a missing value.
func (v found) isNaN() bool { return v.json[0] == 'N' }

// finder looks into rows.
type finder struct {
	inner     jsonscan.Lenient
	name      []byte
	takesNull bool // as a part of a key
}

// find returns what a row has at a path. If it has nothing, the error is nil unless isNeeded.
func (f *finder) find(row *rows.Object, p Path, isNeeded bool) (found, error) {
	at, members := found{json: row.JSON}, row.Members
	for i, name := range p {
		if at.json[0] != '{' {
			if whole, err := f.member(row.JSON, row.Members, p.String(), true); whole.json != nil || !isNeeded {
				return whole, err
			}
			return found{}, fmt.Errorf("%q is %s, and has no %q", p[:i], rows.Kinds[at.json.Kind()], name)
		}
		if i > 0 {
			if _, err := f.inner.Value(at.json); err != nil {
				return found{}, err
			}
			members = f.inner.Members
		}
		object := at.json
		for _, isLoose := range [...]bool{false, true} {
			var err error
			if at, err = f.member(object, members, name, isLoose); err != nil {
				return at, err
			}
			if at.json != nil {
				break
			}
			if i == 0 && len(p) > 1 { // tables have columns with dots in their names
				if at, err = f.member(object, members, p.String(), isLoose); err != nil || at.json != nil {
					return at, err
				}
			}
		}
		if at.json == nil && isNeeded {
			return at, &MissingError{p[:i+1], Names(object, members)}
		}
		if at.json == nil {
			break
		}
	}
	return at, nil
}

// member returns the member with a name, or of its base64. With isLoose the name may be written in another way.
func (f *finder) member(object []byte, members []jsonscan.Member, name string, isLoose bool) (at found, err error) {
	for _, m := range members {
		if first := object[m.NameFrom+1]; !isLoose && name != "" && first != name[0] && first != '\\' {
			continue
		}
		f.name = f.name[:0]
		written := jsonscan.Unquote(&f.name, object[m.NameFrom:m.NameTo])
		is := func(written []byte) bool {
			return string(written) == name || isLoose && colname.Finds(written, name)
		}
		plain, hasSuffix := bytes.CutSuffix(written, []byte(jsonvalue.BinarySuffix))
		switch {
		case !is(written):
			if hasSuffix && at.json == nil && is(plain) {
				at = found{m.Value(object), true}
			}
		case at.json == nil || at.isBase64:
			at = found{json: m.Value(object)}
		case isLoose:
			return at, fmt.Errorf("%q can be %.64q or another column; write it as the input does", name, written)
		default:
			return at, fmt.Errorf("%q is there twice", name)
		}
	}
	return at, nil
}

// MissingError says that a row has nothing at a path.
type MissingError struct {
	Path    Path
	Members []string // of the object that lacks it
}

func (e *MissingError) Error() string {
	if len(e.Members) == 0 {
		return fmt.Sprintf("there is no %q", e.Path)
	}
	return fmt.Sprintf("there is no %q; its members are %s", e.Path, List(e.Members))
}

// Names returns the names of an object's members.
func Names(object []byte, members []jsonscan.Member) (names []string) {
	for _, m := range members {
		names = append(names, string(jsonscan.Unquote(new([]byte), object[m.NameFrom:m.NameTo])))
	}
	return names
}

// List shows names in an error, however many and however long they are.
func List(names []string) string {
	const most = 12
	var shown []string
	for _, name := range names[:min(len(names), most)] {
		shown = append(shown, strconv.Quote(fmt.Sprintf("%.64s", name)))
	}
	if len(names) > most {
		shown = append(shown, "...")
	}
	return strings.Join(shown, ", ")
}
