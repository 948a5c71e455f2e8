package scan

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// decoder reads JSON into Go values. Unlike encoding/json, it converts leaves as columns do, so a nested field takes the same
// names, numbers and times as one of the row.
type decoder struct {
	timeType   Type // says what a time means that is a number
	converters map[Type]func([]byte) (any, bool)
	walker     jsonWalker
}

// decode sets a zero value. hint is the declared type of the JSON, or zero.
func (d *decoder) decode(to reflect.Value, s *shape, hint declared.Type, text []byte) (err error) {
	switch {
	case text[0] == 'n':
		return nil
	case s.kind == reflect.Struct:
		err = d.decodeStruct(present(to), s, hint, text)
	case s.kind == reflect.Slice:
		err = d.decodeList(present(to), s, hint, text)
	case s.kind == reflect.Map:
		err = d.decodeMap(present(to), s, hint, text)
	default:
		err = d.decodeLeaf(to, hint, text)
	}
	if err == errOtherKind {
		return cannotHold(to, string(text))
	}
	return err
}

// decodeField is decode for a field of a struct.
func (d *decoder) decodeField(to reflect.Value, f *field, hint declared.Type, text []byte) error {
	if f.encoding == asQuoted && hint.Kind == declared.Any && text[0] == '"' {
		inner := jsonscan.Unquote(new([]byte), text)
		if !bytes.HasPrefix(inner, []byte(`"`)) || !json.Valid(inner) {
			return fmt.Errorf(`%.100s has no JSON string inside, as the json option string says; tag the field with ledgerfold:",text" to take it as it is`, text)
		}
		text = inner
	}
	return d.decode(to, f.shape, hint, text)
}

func (d *decoder) decodeStruct(to reflect.Value, s *shape, hint declared.Type, object []byte) error {
	taken := make(map[*field][]byte) // the names of their members
	return d.walker.each(object, false, func(name, text []byte) error {
		for _, f := range s.note(string(name)) {
			first, isTaken := taken[f]
			if text[0] == 'n' || isTaken && bytes.Equal(first, name) {
				continue
			}
			if !f.IsLoose && string(name) != f.Name && !f.isBase64(string(name)) && d.hasMember(object, f.Name) {
				continue // the very name comes first
			}
			if isTaken {
				return fmt.Errorf("%s could be the field %q or %q; name one of them in a tag", f.Name, first, name)
			}
			taken[f] = name
			part := partOf(hint, string(name))
			if f.isBase64(string(name)) || f.readsBase64(string(name) == f.Name, part) {
				part.Kind = declared.Base64
			}
			if err := d.decodeField(to.FieldByIndex(f.index), f, part, text); err != nil {
				return fmt.Errorf("field %q: %w", name, err)
			}
		}
		return nil
	})
}

func (d *decoder) hasMember(object []byte, wanted string) bool {
	return errStop == d.walker.each(object, false, func(name, _ []byte) error { return stopUnless(string(name) != wanted) })
}

func (d *decoder) decodeList(to reflect.Value, s *shape, hint declared.Type, list []byte) error {
	if to.Kind() == reflect.Slice {
		to.Set(reflect.MakeSlice(to.Type(), 0, 0))
	}
	n := 0
	err := d.walker.each(list, true, func(_, text []byte) error {
		n++
		if to.Kind() == reflect.Slice {
			to.Grow(1)
			to.SetLen(n)
		}
		if n > to.Len() {
			return errOtherKind
		}
		return d.decode(to.Index(n-1), s.element, partOf(hint, ""), text)
	})
	if err == nil && n < to.Len() {
		return errOtherKind
	}
	return err
}

func (d *decoder) decodeMap(to reflect.Value, s *shape, hint declared.Type, object []byte) error {
	to.Set(reflect.MakeMap(to.Type()))
	return d.walker.each(object, false, func(name, text []byte) error {
		key, value := reflect.New(to.Type().Key()).Elem(), reflect.New(to.Type().Elem()).Elem()
		quoted, _ := jsonscan.AppendQuote(nil, name)
		if err := d.decodeLeaf(key, declared.Type{}, quoted); err != nil {
			return err
		}
		if key.Kind() != reflect.String && (len(name) == 0 || to.MapIndex(key).IsValid()) { // an entry would be lost
			return cannotHold(to, string(object))
		}
		if err := d.decode(value, s.element, partOf(hint, string(name)), text); err != nil {
			return fmt.Errorf("field %q: %w", name, err)
		}
		to.SetMapIndex(key, value)
		return nil
	})
}

// partOf returns the declared type of a member of a struct, or of the values of a list or map.
func partOf(t declared.Type, member string) declared.Type {
	i := len(t.Fields) - 1
	if t.Kind == declared.Struct {
		i = slices.IndexFunc(t.Fields, func(f declared.Field) bool { return f.Name == member })
	}
	if t.Kind == declared.Struct && i < 0 {
		i = slices.IndexFunc(t.Fields, func(f declared.Field) bool { return colname.Same(f.Name, member) })
	}
	switch {
	case t.Kind == declared.Base64: // the name of a list says it for all elements
		return t
	case i < 0:
		return declared.Type{}
	}
	return t.Fields[i].Type
}

func (d *decoder) decodeLeaf(to reflect.Value, hint declared.Type, text []byte) error {
	t := valueType(to.Type())
	as := scalarType(t)
	switch {
	case t == timeType:
		as = d.timeType
	case t.Kind() == reflect.Interface && hint.Kind == declared.Base64:
		return cannotHold(to, "bytes")
	case as == Binary && hint.Kind == declared.Base64 && text[0] != '"':
		return errNoBase64(string(text))
	case as == columns.None || t.PkgPath() != "" && decodesItself(t):
		standard := json.NewDecoder(bytes.NewReader(text))
		standard.UseNumber()
		return standard.Decode(present(to).Addr().Interface())
	}
	value, fits := d.converter(as)(text)
	if !fits {
		return cannotHold(to, string(text))
	}
	if value == nil {
		return nil
	}
	return setLeaf(present(to), value, hint.Kind == declared.Base64)
}

func (d *decoder) converter(t Type) func([]byte) (any, bool) {
	if d.converters == nil {
		d.converters = make(map[Type]func([]byte) (any, bool))
	}
	if d.converters[t] == nil {
		d.converters[t] = columns.Converter(t)
	}
	return d.converters[t]
}

// setLeaf sets a value to the result of the converter for its type.
func setLeaf(to reflect.Value, value any, isBase64 bool) (err error) {
	switch v := value.(type) {
	case int64:
		return setInteger(to, v)
	case time.Time:
		return setTime(to, v)
	case float64:
		to.SetFloat(v)
	case bool:
		to.SetBool(v)
	case decimal128.Num:
		if v.HighBits() != 0 || to.OverflowUint(v.LowBits()) {
			return cannotHold(to, v.ToString(0))
		}
		to.SetUint(v.LowBits())
	case string:
		content := []byte(v)
		if isBase64 {
			if content, err = base64.StdEncoding.DecodeString(v); err != nil {
				return errNoBase64(strconv.Quote(v))
			}
		}
		if to.Kind() == reflect.String {
			to.SetString(string(content))
		} else {
			to.SetBytes(content)
		}
	}
	return nil
}

func errNoBase64(value string) error {
	return fmt.Errorf(`%.100s is not base64, as which JSON has bytes; tag the field with ledgerfold:",text" to get the bytes of a text`, value)
}

func setInteger(to reflect.Value, n int64) error {
	switch {
	case to.CanInt() && !to.OverflowInt(n):
		to.SetInt(n)
	case to.CanUint() && n >= 0 && !to.OverflowUint(uint64(n)):
		to.SetUint(uint64(n))
	default:
		return cannotHold(to, strconv.FormatInt(n, 10))
	}
	return nil
}

func setTime(to reflect.Value, at time.Time) error {
	target, ok := to.Addr().Interface().(*time.Time)
	if !ok {
		return cannotHold(to, at.String())
	}
	*target = at
	return nil
}

func cannotHold(to reflect.Value, value string) error {
	return fmt.Errorf("the Go type %s cannot hold %.100s", valueType(to.Type()), value)
}

// jsonWalker takes objects and lists apart. It keeps a scanner for each level.
type jsonWalker struct {
	scanners []*jsonscan.Lenient
	depth    int
}

var errOtherKind = errors.New("not the expected object or list")

// each calls do for the elements of a valid list, or for the members of an object. For any other value it returns errOtherKind.
func (w *jsonWalker) each(value []byte, isList bool, do func(name, text []byte) error) error {
	if w.depth == len(w.scanners) {
		w.scanners = append(w.scanners, new(jsonscan.Lenient))
		w.scanners[w.depth].MaxMembers = math.MaxInt32
	}
	scanner := w.scanners[w.depth]
	w.depth++
	defer func() { w.depth-- }()
	if isList {
		return eachElement(scanner, value, do)
	}
	object, isObject := scanner.Split(value)
	if !isObject {
		return errOtherKind
	}
	var room []byte
	for _, m := range scanner.Members {
		if err := do(jsonscan.Unquote(&room, object[m.NameFrom:m.NameTo]), m.Value(object)); err != nil {
			return err
		}
	}
	return nil
}

func eachElement(scanner *jsonscan.Lenient, list []byte, do func(name, text []byte) error) error {
	if list[0] != '[' {
		return errOtherKind
	}
	for rest := list[1:]; ; {
		rest = bytes.TrimLeft(rest, ", \t\r\n")
		if rest[0] == ']' {
			return nil
		}
		n, err := scanner.Value(rest)
		if err == nil {
			err = do(nil, rest[:n])
		}
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
}
