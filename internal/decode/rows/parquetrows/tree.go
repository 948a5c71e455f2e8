package parquetrows

import (
	"fmt"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// node is a column, or a group of columns. Parquet stores the values of each leaf by themselves. With each value
// it has two levels: how much of its path is there (definition), and at which list of the path it goes on (repetition).
type node struct {
	label      string
	name       []byte // see rows.MemberName
	binaryName []byte // the same for bytes that are not UTF-8
	begin, end int    // its leaves
	isList     bool   // it is repeated
	isOptional bool   // it can be null, or an empty list
	defined    int    // definition level of a value that is there
	repeated   int    // repetition level of its next element
	maxBytes   int    // of a row

	kind   nodeKind
	fields []*node
	leaf   leaf
}

type nodeKind int

const (
	isLeaf    nodeKind = iota
	isGroup            // an object
	isWrap             // a group around a list, or around its elements, which JSON does not have
	isMap              // a group around a list of keys and values
	isVariant          // see variant.go
)

// tree makes the nodes of a schema.
type tree struct {
	maxBytes int
	isFormer bool // as earlier releases: intervals are bytes, and variants and maps without values are groups
	differs  bool // the schema has one of these
}

func (t *tree) node(c *parquet.Column, defined, repeated int) (_ *node, err error) {
	if !utf8.ValidString(c.Name()) {
		return nil, fmt.Errorf("the name of a column is not UTF-8: %q", c.Name())
	}
	n := &node{
		label: c.Name(), name: rows.MemberName(c.Name()), binaryName: rows.MemberName(c.Name() + jsonvalue.BinarySuffix),
		isList: c.Repeated(), isOptional: c.Optional() || c.Repeated(), kind: isGroup, maxBytes: t.maxBytes,
	}
	if n.isOptional {
		defined++
	}
	if n.isList {
		repeated++
	}
	n.defined, n.repeated = defined, repeated
	if c.Leaf() {
		n.kind, n.leaf, n.begin, n.end = isLeaf, leafOf(c.Type()), c.Index(), c.Index()+1
		n.leaf.add = adderOf(c.Type(), n.leaf.Type)
		if isInterval(c.Type()) && !t.isFormer {
			n.leaf, t.differs = interval, true
		}
		return n, nil
	}
	if n.fields, err = t.nodes(c.Columns(), defined, repeated); err != nil {
		return nil, err
	}
	if len(n.fields) == 0 {
		return nil, fmt.Errorf("the group %q has no columns", c.Name())
	}
	n.begin, n.end = n.fields[0].begin, n.fields[len(n.fields)-1].end
	if logical := c.Type().LogicalType(); logical != nil && !t.isFormer {
		if _, ok := logical.Value.(*format.VariantType); ok {
			if err := checkVariant(n, true); err != nil {
				return nil, fmt.Errorf("the VARIANT %q: %w", c.Name(), err)
			}
			n.kind, t.differs = isVariant, true
			return n, nil
		}
	}
	if logical := c.Type().LogicalType(); logical != nil && len(n.fields) == 1 && n.fields[0].isList {
		inner := n.fields[0]
		switch logical.Value.(type) {
		case *format.ListType:
			n.kind = isWrap
			// Old writers leave out the group around the elements.
			if len(inner.fields) == 1 && inner.label != "array" && inner.label != c.Name()+"_tuple" {
				inner.kind = isWrap
			}
		case *format.MapType:
			if len(inner.fields) == 2 && inner.fields[0].kind == isLeaf {
				n.kind = isMap
			} else if len(inner.fields) == 1 && !t.isFormer { // a list of its keys
				n.kind, inner.kind, t.differs = isWrap, isWrap, true
			}
		}
	}
	return n, nil
}

func (t *tree) nodes(columns []*parquet.Column, defined, repeated int) (list []*node, err error) {
	for _, c := range columns {
		n, err := t.node(c, defined, repeated)
		if err != nil {
			return nil, err
		}
		list = append(list, n)
	}
	return list, nil
}

func structOf(fields []*node) declared.Type {
	t := declared.Type{Kind: declared.Struct}
	for _, n := range fields {
		t.Fields = append(t.Fields, declared.Field{Name: n.label, Type: n.declared()})
	}
	return t
}

func (n *node) declared() declared.Type {
	t := n.leaf.Type
	switch n.kind {
	case isGroup:
		t = structOf(n.fields)
	case isWrap:
		t = n.fields[0].declared()
	case isMap:
		pair := n.fields[0].fields
		t = rows.Collection(declared.Map, pair[0].declared(), pair[1].declared())
	}
	if n.isList {
		return rows.Collection(declared.List, t)
	}
	return t
}
