package pgtype

import (
	"encoding/base64"
	"math"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Column adds the values of one type to a member of a batch.
type Column struct {
	Type     *Type
	IsBinary bool // the values have the binary form, and else their text
	Member   *shred.Member

	text, json []byte
	numbers    []int64
}

// AddAll adds a value for every stride'th span of some bytes, from the first on. shred.NoValue stands for null. Its error is ErrBinary.
func (c *Column) AddAll(data []byte, spans []shred.Span, stride int) error {
	if !c.IsBinary && c.Type.Declared.Kind == declared.String {
		c.Member.AddTexts(data, spans, stride)
		return nil
	}
	for at := 0; at < len(spans); {
		span, added := spans[at], 0
		if c.IsBinary && span != shred.NoValue {
			added = c.addUsual(data, spans[at:], stride)
		}
		switch {
		case added > 0:
		case span == shred.NoValue:
			c.Member.AddNull()
		default:
			if err := c.addAsJSON(data[span.From:span.To]); err != nil {
				return err
			}
		}
		at += stride * max(added, 1)
	}
	return nil
}

// addAsJSON adds any value by way of its text, which is the definition.
func (c *Column) addAsJSON(value []byte) error {
	if c.IsBinary {
		text, err := c.Type.AppendText(c.text[:0], value)
		if err != nil {
			return err
		}
		c.text, value = text, text
	}
	c.json = c.Type.AppendJSON(c.json[:0], value)
	c.Member.AddJSON(c.json)
	return nil
}

// addUsual adds values in binary form without their texts, until one is null, malformed or unusual. It returns how many it has added.
func (c *Column) addUsual(data []byte, spans []shred.Span, stride int) (count int) {
	m, size := c.Member, int32(c.Type.binary.size)
	values := func(yield func([]byte) bool) {
		for at := 0; at < len(spans); at += stride {
			span := spans[at]
			if span.From < 0 || (size > 0 && span.To-span.From != size) || !yield(data[span.From:span.To]) {
				return
			}
			count++
		}
	}
	numbers, text := c.numbers[:0], c.text[:0]
	switch c.Type.binary.form {
	case boolForm:
		for value := range values {
			m.AddBool(value[0] != 0)
		}
	case integerForm:
		for value := range values {
			numbers = append(numbers, integerOf(value))
		}
		m.AddDecimals(numbers, 0)
	case floatForm:
		for value := range values {
			if len(value) != 8 {
				break
			}
			m.AddDouble(math.Float64frombits(big.Uint64(value)))
		}
	case numericForm:
		var common uint8
		for value := range values {
			if !c.Type.isWellFormed(value) {
				break
			}
			digits, scale, ok := shortNumeric(value)
			if !ok || (len(numbers) > 0 && scale != common) {
				break
			}
			numbers, common = append(numbers, digits), scale
		}
		m.AddDecimals(numbers, common)
	case dateForm:
		for value := range values {
			day := integerOf(value)
			if day < firstDay || day > lastDay {
				break
			}
			m.AddDate(int32(day + epochSeconds/secondsPerDay))
		}
	case timestampForm:
		const microsPerDay = secondsPerDay * 1e6
		hasZone := c.Type.Declared.Kind == declared.Timestamp
		for value := range values {
			micros := int64(big.Uint64(value))
			if micros < firstDay*microsPerDay || micros >= (lastDay+1)*microsPerDay {
				break
			}
			m.AddTimestamp(timestampOf(micros), hasZone)
		}
	case byteaForm:
		for value := range values {
			text = base64.StdEncoding.AppendEncode(text[:0], value)
			m.AddText(text)
		}
	case uuidForm:
		for value := range values {
			text = appendUUID(text, value)
		}
		m.AddTextsOfWidth(text, uuidBytes)
	}
	c.numbers, c.text = numbers, text
	return count
}
