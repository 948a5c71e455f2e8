package scan

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
)

// textEncoding says how the strings of JSON stand for the content of a Go field.
//
// encoding/json writes a []byte as base64, and a string with the option ",string" as JSON inside a string. The JSON does not show
// that, but the Go field does: a struct that a program also uses with encoding/json must get back what that has written.
type textEncoding uint8

const (
	asText           textEncoding = iota
	asBase64                      // by the option of its tag
	asBase64ByTag                 // bytes with a json tag: base64, unless the input declares a type
	asBase64ByGoName              // bytes without a name in a tag: the same, if the member has exactly the name of the Go field
	asQuoted                      // a string with the option ",string"
)

// encodingOf returns the encoding of a Go field, whose ledgerfold tag has some options.
func encodingOf(from reflect.StructField, options []string) (textEncoding, error) {
	jsonTag, hasJSONTag := from.Tag.Lookup("json")
	name, _, _ := strings.Cut(from.Tag.Get("ledgerfold"), ",")
	t := valueType(from.Type)
	isText, isBase64 := slices.Contains(options, "text"), slices.Contains(options, "base64")
	isQuoted := t.Kind() == reflect.String && !decodesItself(t) && slices.Contains(strings.Split(jsonTag, ",")[1:], "string")
	switch {
	case isBase64 && (isText || !holdsBytes(t)):
		return asText, errors.New("the option base64 is for []byte, and excludes text")
	case isBase64:
		return asBase64, nil
	case isText:
		return asText, nil
	case isQuoted:
		return asQuoted, nil
	case !holdsBytes(t):
		return asText, nil
	case hasJSONTag && jsonTag != "-":
		return asBase64ByTag, nil
	case name == "":
		return asBase64ByGoName, nil
	}
	return asText, nil
}

// holdsBytes reports whether a type is []byte, or lists or maps of it.
func holdsBytes(t reflect.Type) bool {
	for seen := map[reflect.Type]bool{}; !seen[t] && !decodesItself(t); t = valueType(t.Elem()) {
		seen[t] = true
		if scalarType(t) == Binary {
			return true
		}
		if kind := t.Kind(); kind != reflect.Slice && kind != reflect.Array && kind != reflect.Map {
			break
		}
	}
	return false
}

// readsBase64 reports whether the strings of a member are base64 for the field. hasGoName says that the member has exactly the
// name of the field, and t is its declared type, or zero.
func (f *field) readsBase64(hasGoName bool, t declared.Type) bool {
	isLikeGo := f.encoding == asBase64ByTag || (f.encoding == asBase64ByGoName && hasGoName)
	return f.encoding == asBase64 || (isLikeGo && t.Kind == declared.Any)
}
