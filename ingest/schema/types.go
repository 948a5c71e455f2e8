package schema

import (
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// declaring makes the declared type of a schema, which is a tree. A schema can have a record inside of itself,
// or use one in so many places that the tree would be huge. There the type is Any.
type declaring struct {
	isOpen map[any]bool // records around the one that is declared
	fields int

	isFormer bool // see Style.IsFormer
}

func newDeclaring() *declaring { return &declaring{isOpen: make(map[any]bool)} }

func (d *declaring) structOf(record any, fields int, field func(i int) (string, declared.Type)) declared.Type {
	if d.fields += fields; d.isOpen[record] || d.fields > limits.Columns {
		return declared.Type{}
	}
	d.isOpen[record] = true
	defer delete(d.isOpen, record)
	t := declared.Type{Kind: declared.Struct, Fields: make([]declared.Field, fields)}
	for i := range t.Fields {
		t.Fields[i].Name, t.Fields[i].Type = field(i)
	}
	return t
}

func listOf(element declared.Type) declared.Type {
	return declared.Type{Kind: declared.List, Fields: []declared.Field{{Type: element}}}
}

func mapOf(value declared.Type) declared.Type {
	return declared.Type{Kind: declared.Map, Fields: []declared.Field{{Type: declared.Type{Kind: declared.String}}, {Type: value}}}
}

// anyDecimal is the type of decimals of which each has a scale of its own.
var anyDecimal = declared.Type{Kind: declared.Decimal}

// decimalOf is a decimal. One without a precision gets the largest that tables have.
func decimalOf(precision, scale int) declared.Type {
	if precision <= 0 {
		precision = 38 + min(scale, 0)
	}
	return declared.Type{Kind: declared.Decimal, Precision: max(precision-min(scale, 0), scale), Scale: max(scale, 0)}
}
