package columns

import (
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// A segment has a column for each leaf of an object. So a struct of the table can be gathered leaf by leaf, for neighbouring rows with
// the same shape. As with other gatherers, whatever does not plainly fit is left to the adder: here that is the whole row.

// gatherStructs adds the objects that some rows have for the columns in b.shredded.structs, or nulls. It returns how many rows it has
// added. The vectors can have more.
func (b *Builder) gatherStructs(rows []int) (done int) {
	shapes := b.shredded.shapes
	for done < len(rows) {
		id, shape := shapes.Shape(rows[done])
		end := done + 1
		for ; end < len(rows); end++ {
			if next, _ := shapes.Shape(rows[end]); next != id {
				break
			}
		}
		if !b.gatherShape(shape, rows[done:end], b.rows+done) {
			break
		}
		done = end
	}
	return done
}

// gatherShape is gatherStructs for rows with one shape, before which the vectors have a length. It reports whether it has added them all.
func (b *Builder) gatherShape(shape []uint32, rows []int, before int) bool {
	s := &b.shredded
	for !s.moves[shape[0]].IsEnd {
		count, _ := s.pieces.Member(shape)
		if m := &s.moves[shape[0]]; m.isGathered && m.OpensObject() {
			if top := b.targets[m.column].structure; top.to.len > before || !b.gatherObject(top, shape[:count], rows) {
				return false
			}
		}
		shape = shape[count:]
	}
	for _, to := range s.structs {
		to.fillWithNulls(before + len(rows))
	}
	return true
}

// gatherObject adds the member that some pieces have in some rows.
func (b *Builder) gatherObject(top *part, pieces []uint32, rows []int) bool {
	s, before := &b.shredded, top.to.len
	open := append(s.open[:0], top) // the structs around the current leaf
	top.to.len += len(rows)
	closeTo := func(depth int) {
		for ; len(open) > depth; open = open[:len(open)-1] {
			for _, p := range open[len(open)-1].parts {
				p.to.fillWithNulls(top.to.len)
			}
		}
	}
	// member returns nil unless the innermost struct has a field with just that name, which has no value yet.
	member := func(name []byte) *part {
		in := open[len(open)-1]
		if i, ok := in.byName[string(name)]; ok && in.parts[i].to.len == before {
			return in.parts[i]
		}
		return nil
	}
	for i, number := range pieces {
		piece, p := &s.pieces[number], top
		closes, innerNames := shred.Nesting(piece)
		if i > 0 {
			closeTo(len(open) - closes)
			p = member(piece.Name)
		}
		for _, name := range innerNames {
			if p == nil || p.Kind != declared.Struct || p.read != nil {
				return false
			}
			if p != top {
				p.to.len += len(rows)
				open = append(open, p)
			}
			p = member(name)
		}
		if p == nil || piece.Name == nil || !b.gatherLeaves(p, piece, rows, maxValues/(2*len(pieces)+top.count)) {
			return false
		}
	}
	closeTo(0)
	s.open = open
	return true
}

// gatherLeaves adds the leaves of a piece to a part. Each may take mostSteps, so that a whole value stays within maxValues.
func (b *Builder) gatherLeaves(p *part, piece *shred.Piece, rows []int, mostSteps int) bool {
	if piece.Column == nil {
		p.to.fillWithNulls(p.to.len + len(rows))
		return true
	}
	add := func(row int) bool {
		json, ok := piece.AppendLeaf(b.shredded.json[:0], row)
		b.shredded.json, b.room, b.hasEscapes = json, b.room[:0], true
		if !ok || piece.Column.Kind == shred.JSON && !b.isOneValue(json) {
			return false
		}
		b.set(&b.field, nil, json)
		return p.addWhole(&b.field, mostSteps) && !b.field.isCut
	}
	return gather(p.to, piece.Column, rows, p.of(piece.Column.Type), add) == len(rows)
}
