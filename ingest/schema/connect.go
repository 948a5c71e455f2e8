package schema

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// Connect makes the JSON of Kafka Connect plain, if its schema is there:
//
//	{"schema":{"type":"struct","fields":[{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal",
//	"parameters":{"scale":"2"}}]},"payload":{"price":"BNI="}}   becomes   {"price":12.34}
//
// Others use it to keep a value that a database did not send: Keep is asked before a value is changed.
type Connect struct {
	Keep func(value jsontext.Value) bool

	known      map[string]*connectType // by the text of the schema, which all records of a table repeat
	knownBytes int
	last       *connectType
}

// connectType is a schema of Kafka Connect.
type connectType struct {
	Type       string         `json:"type"`
	Name       string         `json:"name"`
	Field      string         `json:"field"` // of a struct
	Fields     []*connectType `json:"fields"`
	Items      *connectType   `json:"items"`
	Keys       *connectType   `json:"keys"`
	Values     *connectType   `json:"values"`
	Parameters struct {
		Scale     string `json:"scale"`
		Precision any    `json:"connect.decimal.precision"`
	} `json:"parameters"`

	declared declared.Type
	time     numericTime
	isPlain  bool // its values stay as they are
	fields   map[string]*connectType
}

// Plain returns a payload with plain values. Unknown schemas change nothing.
func (c *Connect) Plain(schema, payload jsontext.Value) (jsontext.Value, error) {
	t := c.known[string(schema)]
	if t == nil {
		if bytes.Count(schema, []byte("{")) > limits.Columns {
			return nil, fmt.Errorf("schema: %w", limits.ErrColumns)
		}
		t = new(connectType)
		if err := json.Unmarshal(schema, t); err != nil {
			return nil, fmt.Errorf("schema: %w", err)
		}
		if err := t.prepare(0); err != nil {
			return nil, fmt.Errorf("schema: %w", err)
		}
		const maxKnownBytes = 16 << 20
		if c.knownBytes += len(schema); c.known == nil || c.knownBytes > maxKnownBytes {
			c.known, c.knownBytes = make(map[string]*connectType), len(schema)
		}
		c.known[string(schema)] = t
	}
	if c.last = t; t.isPlain {
		return payload, nil
	}
	return c.append(nil, t, payload)
}

// Types returns the type of what Plain has returned last. It is the same pointer while the schema is the same.
func (c *Connect) Types() *declared.Type {
	if c.last == nil {
		return nil
	}
	return &c.last.declared
}

// Member returns what adds the plain form of the valid JSON at a path, under the schema of the last call of Plain. It
// is nil for a value that stays as it is, for a struct, and inside of other values than structs.
func (c *Connect) Member(path []string) func(dst, value []byte) ([]byte, error) {
	t := c.last
	for ; t != nil && !t.isPlain && !t.isScalar() && t.Type == "struct" && t.Items == nil; path = path[1:] {
		if len(path) == 0 {
			return nil
		}
		t = t.fields[path[0]]
	}
	if t == nil || t.isPlain || len(path) > 0 {
		return nil
	}
	return func(dst, value []byte) ([]byte, error) { return c.append(dst, t, value) }
}

// isScalar reports whether the values are times or decimals.
func (t *connectType) isScalar() bool {
	return t.time.append != nil || t.Name == connectDecimal || t.Name == variableDecimal
}

const (
	zonedTimestamp  = "io.debezium.time.ZonedTimestamp"
	connectDecimal  = "org.apache.kafka.connect.data.Decimal"
	variableDecimal = "io.debezium.data.VariableScaleDecimal"
)

// maxConnectDepth bounds how deep in a payload values are made plain: each level reads what is inside of it again.
const maxConnectDepth = 100

func (t *connectType) prepare(depth int) error {
	t.time = connectTimes[t.Name]
	t.isPlain = !t.isScalar()
	t.fields = make(map[string]*connectType)
	for _, f := range t.Fields {
		if f == nil {
			return errors.New("a field is null")
		}
		t.fields[f.Field] = f
	}
	for _, inner := range append([]*connectType{t.Items, t.Keys, t.Values}, t.Fields...) {
		if inner != nil {
			if err := inner.prepare(depth + 1); err != nil {
				return err
			}
			t.isPlain = t.isPlain && inner.isPlain
		}
	}
	if t.declared = t.declare(); !t.isPlain && depth > maxConnectDepth {
		return fmt.Errorf("a decimal or a time is nested more than %d levels deep, which is the limit", maxConnectDepth)
	}
	return nil
}

var connectKinds = map[string]declared.Kind{
	"boolean": declared.Boolean, "int8": declared.Int, "int16": declared.Int, "int32": declared.Int, "int64": declared.Long,
	"float": declared.Float, "float32": declared.Float, "double": declared.Double, "float64": declared.Double,
	"string": declared.String, "bytes": declared.Base64,
}

// declare is the type of the plain values. The types inside of t are prepared.
func (t *connectType) declare() declared.Type {
	switch {
	case t.time.append != nil:
		return declared.Type{Kind: t.time.kind}
	case textTimes[t.Name] != declared.Any:
		return declared.Type{Kind: textTimes[t.Name]}
	case t.Name == variableDecimal:
		return anyDecimal
	case t.Name == connectDecimal:
		precision, _ := strconv.Atoi(fmt.Sprint(t.Parameters.Precision))
		scale, _ := strconv.Atoi(t.Parameters.Scale)
		return decimalOf(precision, scale)
	case t.Type == "array" && t.Items != nil:
		return listOf(t.Items.declared)
	case t.Type == "map" && t.Keys != nil && t.Keys.Type == "string" && t.Values != nil:
		return mapOf(t.Values.declared)
	case t.Type == "map" && t.Keys != nil && t.Values != nil:
		return declared.Type{Kind: declared.Map, Fields: []declared.Field{{Type: t.Keys.declared}, {Type: t.Values.declared}}}
	case t.Type == "struct":
		return newDeclaring().structOf(t, len(t.Fields), func(i int) (string, declared.Type) { return t.Fields[i].Field, t.Fields[i].declared })
	}
	return declared.Type{Kind: connectKinds[t.Type]}
}

func (c *Connect) append(dst []byte, t *connectType, v jsontext.Value) ([]byte, error) {
	v = bytes.TrimSpace(v)
	if t == nil || t.isPlain || v.Kind() == 'n' || c.Keep != nil && t.Type != "struct" && c.Keep(v) {
		return append(dst, v...), nil
	}
	if appendTime := t.time.append; appendTime != nil {
		n, err := strconv.ParseInt(string(v), 10, 64)
		if err != nil {
			return nil, fmt.Errorf("%w: %.64q is no %s", ErrData, v, t.Name)
		}
		return appendTime(dst, n), nil
	}
	switch {
	case t.Name == connectDecimal:
		scale, err := strconv.Atoi(t.Parameters.Scale)
		if err != nil {
			return nil, fmt.Errorf("schema: a decimal has the scale %q", t.Parameters.Scale)
		}
		if v.Kind() == '0' { // the setting decimal.format=NUMERIC of the converter
			return append(dst, v...), nil
		}
		return appendUnscaled(dst, v, scale)
	case t.Name == variableDecimal:
		d, err := scaledOf(v)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrData, err)
		}
		if c.Keep != nil && c.Keep(d.Value) {
			return append(dst, v...), nil
		}
		return appendUnscaled(dst, d.Value, d.Scale)
	}
	return c.appendInner(dst, t, v)
}

// scaled is a decimal with a scale of its own.
type scaled = struct {
	Scale int            `json:"scale"`
	Value jsontext.Value `json:"value"`
}

// scaledOf is json.Unmarshal, without allocations for the form that Kafka Connect writes.
func scaledOf(v []byte) (scaled, error) {
	rest, hasScale := bytes.CutPrefix(v, []byte(`{"scale":`))
	digits, value, _ := bytes.Cut(rest, []byte(`,"value":`))
	if n := len(value) - 1; hasScale && n > 0 && value[n] == '}' && isPlainString(value[:n]) && jsonscan.IsNumber(digits) {
		if scale, err := strconv.Atoi(string(digits)); err == nil {
			return scaled{scale, value[:n]}, nil
		}
	}
	var d scaled
	err := json.Unmarshal(v, &d)
	return d, err
}

// isPlainString reports whether v is a string of ASCII without escapes.
func isPlainString(v []byte) bool {
	return len(v) >= 2 && v[0] == '"' && v[len(v)-1] == '"' && jsonscan.IsPlain(v[1:len(v)-1])
}

// appendUnscaled adds a decimal whose bytes are in base64.
func appendUnscaled(dst []byte, v jsontext.Value, scale int) ([]byte, error) {
	var room [12]byte
	if n := len(v) - 2; n > 0 && n <= base64.StdEncoding.EncodedLen(len(room)) && isPlainString(v) {
		if size, err := base64.StdEncoding.Decode(room[:], v[1:n+1]); err == nil {
			return appendDecimal(dst, room[:size], scale), nil
		}
	}
	var b []byte
	if err := json.Unmarshal(v, &b); err != nil || len(b) == 0 {
		return nil, fmt.Errorf("%w: %.64q is no decimal", ErrData, v)
	}
	if len(b) > maxDecimalBytes {
		return nil, beyondLimit{errLongDecimal}
	}
	return appendDecimal(dst, b, scale), nil
}

// appendInner adds a struct, a list or a map. A map whose keys are no texts is a list of pairs.
func (c *Connect) appendInner(dst []byte, t *connectType, v jsontext.Value) ([]byte, error) {
	d := jsontext.NewDecoder(bytes.NewBuffer(v))
	open, err := d.ReadToken()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrData, err)
	}
	isObject := open.Kind() == '{'
	if !isObject && open.Kind() != '[' {
		return append(dst, v...), nil
	}
	dst = append(dst, v[0])
	for n := 0; d.PeekKind() != '}' && d.PeekKind() != ']'; n++ {
		if n > 0 {
			dst = append(dst, ',')
		}
		inner := t.Items
		switch {
		case t.Type == "map" && !isObject:
			inner = &connectType{Type: "pair", Keys: t.Keys, Values: t.Values}
		case t.Type == "pair" && n == 0:
			inner = t.Keys
		case t.Type == "map", t.Type == "pair":
			inner = t.Values
		}
		if isObject {
			name, err := d.ReadValue()
			if err != nil {
				return nil, fmt.Errorf("%w: %w", ErrData, err)
			}
			dst = append(append(dst, name...), ':')
			if t.Type == "struct" {
				text, _ := jsontext.AppendUnquote(nil, name)
				inner = t.fields[string(text)]
			}
		}
		value, err := d.ReadValue()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrData, err)
		}
		if dst, err = c.append(dst, inner, value); err != nil {
			return nil, err
		}
	}
	return append(dst, v[len(v)-1]), nil
}

// connectTimes are the types of Kafka Connect and Debezium that are numbers and mean times, by their names.
// Times without a zone in the database have none here.
var connectTimes = map[string]numericTime{
	"org.apache.kafka.connect.data.Date":      timeOf(declared.Date, days),
	"org.apache.kafka.connect.data.Time":      timeOfDay(time.Millisecond),
	"org.apache.kafka.connect.data.Timestamp": timeOf(declared.Timestamp, time.UnixMilli),
	"io.debezium.time.Date":                   timeOf(declared.Date, days),
	"io.debezium.time.Time":                   timeOfDay(time.Millisecond),
	"io.debezium.time.MicroTime":              timeOfDay(time.Microsecond),
	"io.debezium.time.NanoTime":               timeOfDay(time.Nanosecond),
	"io.debezium.time.Timestamp":              timeOf(declared.LocalTimestamp, time.UnixMilli),
	"io.debezium.time.MicroTimestamp":         timeOf(declared.LocalTimestamp, time.UnixMicro),
	"io.debezium.time.NanoTimestamp":          timeOf(declared.LocalTimestamp, unixNano),
}

// textTimes are the types of Debezium that are texts and mean times.
var textTimes = map[string]declared.Kind{
	zonedTimestamp: declared.Timestamp, "io.debezium.time.IsoTimestamp": declared.Timestamp, "io.debezium.time.IsoDate": declared.Date,
}

// numericTime is a type of numbers that mean times.
type numericTime struct {
	kind   declared.Kind
	append func(dst []byte, n int64) []byte
}

func timeOf(kind declared.Kind, at func(n int64) time.Time) numericTime {
	layout := map[declared.Kind]string{declared.Date: jsonvalue.Date, declared.Timestamp: jsonvalue.Timestamp, declared.LocalTimestamp: jsonvalue.Local}[kind]
	return numericTime{kind, func(dst []byte, n int64) []byte { return jsonvalue.AppendTime(dst, at(n), layout) }}
}

func timeOfDay(unit time.Duration) numericTime {
	return numericTime{declared.Time, func(dst []byte, n int64) []byte { return jsonvalue.AppendTimeOfDay(dst, time.Duration(n)*unit) }}
}

func unixNano(n int64) time.Time { return time.Unix(0, n) }

func days(n int64) time.Time { return time.Unix(n*24*60*60, 0) }
