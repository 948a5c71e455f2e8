// Package weave joins columns of texts into rows, with AVX2 where the processor has it.
package weave

import "slices"

// Room is how many bytes of capacity the prefix and the data of a Column have behind their ends. Short texts are copied in whole words.
const Room = 32

// Column has a text for each row. The assembly depends on the order of its fields.
type Column struct {
	Prefix  []byte  // stands before each text
	Offsets []int32 // the text of row i is Data[Offsets[i]:Offsets[i+1]]. They do not decrease
	Data    []byte

	IsQuoted bool // each text is put in double quotes
}

// Join returns len(ends) rows, each of which has its text of each column, and sets where they end. It uses the memory of dst if
// that is large enough.
func Join(dst []byte, ends []int, columns []Column) []byte {
	if len(ends) == 0 || len(columns) == 0 || !isVectorized {
		return joinPortable(dst[:0], ends, columns)
	}
	size := 0
	for i := range columns {
		c := &columns[i]
		from, to := int(c.Offsets[0]), int(c.Offsets[len(ends)])
		_, _ = c.Data[from:to+Room], c.Prefix[:len(c.Prefix)+Room] // the assembly checks no bounds
		size += to - from + len(ends)*(len(c.Prefix)+len(`""`))
	}
	dst = slices.Grow(dst[:0], size+Room+1)
	joinVectorized(dst, ends, columns)
	return dst[:ends[len(ends)-1]]
}

func joinPortable(dst []byte, ends []int, columns []Column) []byte {
	for row := range ends {
		for i := range columns {
			c := &columns[i]
			text := c.Data[c.Offsets[row]:c.Offsets[row+1]]
			dst = append(dst, c.Prefix...)
			if c.IsQuoted {
				dst = append(append(append(dst, '"'), text...), '"')
			} else {
				dst = append(dst, text...)
			}
		}
		ends[row] = len(dst)
	}
	return dst
}
