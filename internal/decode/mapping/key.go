package mapping

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"unicode/utf16"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
)

// sorted returns the paths of a key in the order of canonical JSON.
func sorted(paths []Path) []Path {
	return slices.SortedFunc(slices.Values(paths), func(a, b Path) int {
		return slices.Compare(utf16.Encode([]rune(a.last())), utf16.Encode([]rune(b.last())))
	})
}

// key returns the key of a row as it is written: what is at the path, or an object if there are several.
func (f *finder) key(row *rows.Object, paths []Path, room *[]byte) (key []byte, isJSON bool, err error) {
	if len(paths) > 1 {
		key, err = f.keyObject(row, paths, room)
		return key, true, err
	}
	v, err := f.keyPart(row, paths[0])
	switch {
	case err != nil:
		return nil, false, err
	case v.json[0] == '"' || v.isBase64:
		key, err = v.bytes(false, room)
		return key, false, err
	}
	key, err = canonical(v.json)
	return key, true, err
}

// ErrNull is in the error of a key that is null, or has such a part.
var ErrNull = errors.New("null")

func (f *finder) keyPart(row *rows.Object, p Path) (found, error) {
	v, err := f.find(row, p, true)
	switch {
	case err != nil:
	case v.json[0] == 'n' && !f.takesNull:
		err = fmt.Errorf("the key %q is %w", p, ErrNull)
	case jsonscan.IsNonFinite(v.json):
		err = fmt.Errorf("the key %q is %s", p, v.json)
	}
	return v, err
}

// keyObject adds an object of the values at sorted paths to *room.
func (f *finder) keyObject(row *rows.Object, paths []Path, room *[]byte) ([]byte, error) {
	from, key := len(*room), append(*room, '{')
	for _, p := range paths {
		v, err := f.keyPart(row, p)
		if err == nil {
			v.json, err = canonical(v.json)
		}
		if err != nil {
			return nil, err
		}
		key, _ = jsontext.AppendQuote(key, p.last())
		if key, f.name = append(key, ':'), f.name[:0]; v.json[0] == '"' {
			key, _ = jsonscan.AppendQuote(key, jsonscan.Unquote(&f.name, v.json))
		} else {
			key = append(key, v.json...)
		}
		key = append(key, ',')
	}
	key[len(key)-1], *room = '}', key
	return added(room, from), nil
}

// canonical returns an object or a list as canonical JSON, and all else as it is.
func canonical(v jsontext.Value) (jsontext.Value, error) {
	if v[0] != '{' && v[0] != '[' {
		return v, nil
	}
	made := v.Clone()
	if err := keyspell.Canonicalize(&made); err != nil {
		return nil, fmt.Errorf("key: %w", err)
	}
	return made, nil
}

// KeyMaker makes the keys of the rows of change events from the values at some paths, each with its last name. They
// are canonical JSON, as in {"id":1,"region":"eu"}.
type KeyMaker struct {
	paths   []Path
	finder  finder
	scanner jsonscan.Lenient
	row     rows.Object
	key     []byte
}

// NewKeyMaker returns a maker for which a part that is null is a value, or else ErrNull.
func NewKeyMaker(paths []Path, takesNull bool) *KeyMaker {
	return &KeyMaker{paths: sorted(paths), finder: finder{takesNull: takesNull}, scanner: jsonscan.Lenient{OnlyNumbers: true}}
}

// Key returns the key of a row, which is valid until the next call.
func (k *KeyMaker) Key(row []byte) ([]byte, error) {
	if err := k.scan(row); err != nil {
		return nil, err
	}
	return k.finder.keyObject(&k.row, k.paths, &k.key)
}

// KeyOfFileRow is Key as the rows of files have it: the key of one column is its value. isJSON is as Row.IsKeyJSON.
func (k *KeyMaker) KeyOfFileRow(row []byte) (key []byte, isJSON bool, _ error) {
	if err := k.scan(row); err != nil {
		return nil, false, err
	}
	return k.finder.key(&k.row, k.paths, &k.key)
}

func (k *KeyMaker) scan(row []byte) error {
	row = bytes.TrimSpace(row)
	if _, err := k.scanner.Value(row); err != nil {
		return fmt.Errorf("the row: %w", err)
	}
	k.row, k.key = rows.Object{JSON: row, Members: k.scanner.Members}, k.key[:0]
	return nil
}
