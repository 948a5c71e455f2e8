package scan

import (
	"context"
	"fmt"
	"iter"
	"reflect"
	"strings"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// Structs yields the rows of a scan as values of the struct type T. It reads the columns of T's exported fields, whichever
// columns the scan has for its batches. The values belong to the caller. An error ends the sequence.
//
//	type Order struct {
//		ID        string `ledgerfold:"_key"`
//		UnitPrice float64                                // unit_price, unitPrice or "Unit Price"
//		Coupon    *string `ledgerfold:"coupon,optional"` // no message needs to have it yet
//		Address   struct{ City string }
//		Cache     []int `ledgerfold:"-"`
//	}
//
// The name of a field is that in its tag ledgerfold, or else json. Case and separators do not matter, unless a row has
// two such spellings; then only a tag tells which one is meant.
// The fields of an embedded struct count as T's own. A field that the topic lacks is ErrUnknownField, also in nested structs.
//
// Fields can be booleans, numbers, strings, []byte, time.Time (in UTC, with nanoseconds), structs, slices, arrays, maps, any (whose
// numbers are json.Number), and types that implement json.Unmarshaler or encoding.TextUnmarshaler. A value that would be rounded or
// overflow is ErrUnfit. A null or missing field leaves the zero value; use a pointer or sql.Null to tell them apart.
//
// A []byte gets back what encoding/json has written: a string of JSON is base64 if the field has a json tag, or if it has no name in a
// tag and the member has exactly its Go name. Otherwise, and if the input declares the type, it gets the bytes of the value. The tag options
// text and base64 decide that explicitly. Bytes inside a list or map of Parquet or Arrow are stored as text, so they arrive as base64 unless they are UTF-8.
func Structs[T any](ctx context.Context, s *Scan) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var row, zero T
		err := s.eachStruct(ctx, reflect.ValueOf(&row).Elem(), func() bool {
			filled := row
			row = zero
			return yield(filled, nil)
		})
		if err != nil {
			yield(zero, s.failed(err))
		}
	}
}

// eachStruct fills a zero struct with each row, and calls next, which must reset the struct to zero.
func (s *Scan) eachStruct(ctx context.Context, to reflect.Value, next func() bool) error {
	row, err := rowShape(to.Type())
	if err != nil {
		return err
	}
	if err := s.checkFields(ctx, row); err != nil {
		return err
	}
	cells := make([]cell, len(row.fields))
	for i, f := range row.fields {
		if cells[i], err = s.newCell(ctx, f, to.FieldByIndex(f.index)); err != nil {
			return err
		}
	}
	return s.eachBatch(ctx, row.choices(&s.table), func(batch arrow.RecordBatch, part readerlib.Projected) error {
		for c := range cells {
			cells[c].column = batch.Column(c)
			cells[c].hasNulls = batch.Column(c).NullN() > 0
		}
		for n, i := range part.Rows {
			for c := range cells {
				if err := cells[c].set(n, &part); err != nil {
					return &columns.UnfitError{Row: i, Reason: fmt.Sprintf("field %q: %v", cells[c].Name, err)}
				}
			}
			if !next() {
				return errStop
			}
		}
		return nil
	})
}

// cell fills one field of the struct of a row.
type cell struct {
	*field
	to         reflect.Value
	hint       declared.Type
	isMetadata bool
	decoder    decoder

	column   arrow.Array // of the current batch
	hasNulls bool
}

// newCell may change the choice of the field: an encoded text is taken from its JSON.
func (s *Scan) newCell(ctx context.Context, f *field, to reflect.Value) (cell, error) {
	t, hint, _ := s.table.Lookup(f.Choice)
	if !t.IsTime() {
		t = Timestamp
	}
	if hint.Kind != declared.Base64 { // the table also has detected types, which say nothing about an encoding
		known, _ := s.declaredField(f)
		hint = known.Type
	}
	c := cell{field: f, to: to, hint: hint, isMetadata: s.table.IsMetadata(f.Name), decoder: decoder{timeType: t}}
	if f.encoding == asText || (c.isMetadata && f.encoding != asBase64) || hint.Kind == declared.Base64 {
		return c, nil
	}
	// The first row with the field tells how it is spelled, and whether it stands for values that are no objects.
	first := shapeOfField(f)
	first.fields[0].isFound = c.isMetadata
	if err := s.search(ctx, first, s.bounds); err != nil {
		return c, err
	}
	_, hasGoName := first.seen[f.Name]
	isWholeValue := first.hasScalars && f.Matches(declared.ValueName)
	switch {
	case isWholeValue && f.encoding != asBase64:
		return c, nil
	case f.readsBase64(hasGoName, hint):
		c.hint = declared.Type{Kind: declared.Base64}
	case f.encoding != asQuoted:
		return c, nil
	}
	f.Type, f.Form = String, columns.EqualJSON
	return c, nil
}

// set takes row n of the current batch, which was made of part.
func (c *cell) set(n int, part *readerlib.Projected) error {
	if c.hasNulls && c.column.IsNull(n) {
		return nil
	}
	switch a := c.column.(type) {
	case *array.Int64:
		return setInteger(present(c.to), a.Value(n))
	case *array.Int32:
		return setInteger(present(c.to), int64(a.Value(n)))
	case *array.Float64:
		present(c.to).SetFloat(a.Value(n))
	case *array.Boolean:
		present(c.to).SetBool(a.Value(n))
	case *array.Binary:
		return c.setText(a.ValueString(n))
	case *array.String:
		return c.setText(a.Value(n))
	case *array.Timestamp:
		at := time.UnixMicro(int64(a.Value(n))).UTC()
		if c.Name == eventColumn {
			at = at.Add(time.Duration(part.Headers.EventNanos(part.Rows[n])) % time.Microsecond)
		}
		return setTime(present(c.to), at)
	}
	return nil
}

func (c *cell) setText(text string) error {
	switch {
	case c.Form == columns.Converted && c.Type == String:
		present(c.to).SetString(strings.Clone(text)) // or it would keep its batch in memory
		return nil
	case c.Form == columns.Converted && c.Type == Binary:
		present(c.to).SetBytes([]byte(text))
		return nil
	case !c.isMetadata:
		return c.decoder.decodeField(c.to, c.field, c.hint, []byte(text))
	}
	quoted, isText := jsonscan.AppendQuote(nil, []byte(text))
	if !isText {
		return cannotHold(c.to, fmt.Sprintf("%q", text))
	}
	return c.decoder.decode(c.to, c.shape, c.hint, quoted)
}
