package shred

import "github.com/ledgerfold/ledgerfold/internal/util/spill"

// Pack adds a batch without whole values to p, for Unpack. No Schema has taken it.
func (b *Batch) Pack(p *spill.Packed) {
	p.AddInt(b.Rows)
	p.AddInt(b.Bytes())
	p.AddInt(int(int32(b.crc)))
	p.AddBool(b.hasChecksum)
	p.AddTexts(b.members)
	p.AddTexts(b.objects)
	spill.AddList(p, b.shapes)

	numbers := make(map[*Column]int, len(b.Columns))
	p.AddInt(len(b.Columns))
	for i, c := range b.Columns {
		v := c.vector
		v.spellOut()
		numbers[c] = i + 1
		p.AddTexts(c.Path)
		p.AddInt(int(c.Kind))
		p.AddInt(c.order)
		p.AddInt(v.nullCount)
		spill.AddList(p, v.nulls)
		spill.AddList(p, v.numbers)
		spill.AddList(p, v.decimals)
		spill.AddList(p, v.offsets)
		spill.AddList(p, v.data)
	}

	p.AddInt(len(b.pieces))
	for _, piece := range b.pieces {
		p.AddText(piece.text)
		p.AddInt(int(piece.leaf))
		p.AddInt(int(piece.form))
		p.AddInt(numbers[piece.column])
	}
}

// Unpack takes a batch from p, in memory of its own.
func Unpack(p *spill.Packed) *Batch {
	b := &Batch{Rows: p.TakeInt(), bytes: p.TakeInt(), crc: uint32(p.TakeInt()), hasChecksum: p.TakeBool(), members: p.TakeTexts(), objects: p.TakeTexts()}
	b.shapes = spill.TakeList[byte](p, nil, 0)
	for i := range p.TakeInt() {
		c := &Column{Path: p.TakeTexts(), Kind: Kind(p.TakeInt()), order: p.TakeInt()}
		v := newVector(c.Kind, i)
		v.length, v.nullCount = b.Rows, p.TakeInt()
		v.nulls = spill.TakeList(p, v.nulls, 0)
		v.numbers = spill.TakeList(p, v.numbers, 0)
		v.decimals = spill.TakeList(p, v.decimals, 0)
		v.offsets = spill.TakeList(p, v.offsets, 0)
		v.data = spill.TakeList(p, v.data, wordRoom)
		c.vector, b.Columns = v, append(b.Columns, c)
	}
	for range p.TakeInt() {
		piece := &batchPiece{text: string(p.TakeBytes()), leaf: leaf(p.TakeInt()), form: uint8(p.TakeInt())}
		if number := p.TakeInt(); number > 0 {
			piece.column = b.Columns[number-1]
		}
		b.addPiece(piece)
	}
	return b
}
