package jsonscan

import (
	"bytes"
	"slices"
)

// Picker checks values and finds members at any depth in the same pass. It is for many texts with the same names in
// the same order: it remembers which names have followed each other, so a name costs one comparison of bytes.
//
// It accepts only what jsontext accepts with its defaults, so no name twice in an object. It declines valid values
// that are very wide or deep.
type Picker[T any] struct {
	// Mark says whether the member at a path is wanted, and as what. It is asked when a name is new in its place, and
	// not for what is in lists.
	Mark func(path []string) (T, bool)

	Picked   []Picked[T] // in the last value, in the order of their ends
	IsSpaced bool        // it has white space between its tokens

	root, listed place[T]
	bytes        int // that the places take
}

// Picked is where the value of a wanted member is.
type Picked[T any] struct {
	Mark     *T
	From, To int
}

// place is a member behind certain others, or the beginning of an object.
type place[T any] struct {
	quoted []byte // the name as it is written
	name   string
	mark   *T

	before *place[T]
	next   []*place[T]
	inner  *place[T] // the beginning of its value, if that was an object
	outer  *place[T] // of a beginning: the member whose value the object is
}

const (
	maxPickedDepth = 64
	maxPickedWidth = 2048
	maxNext        = 8       // names that are remembered for one place
	maxPlaceBytes  = 1 << 20 // then all names are forgotten
	placeBytes     = 200
)

// Value reads the value that begins at a byte of text, and returns its end.
func (p *Picker[T]) Value(text []byte, from int) (end int, ok bool) {
	if p.bytes > maxPlaceBytes {
		p.root, p.listed, p.bytes = place[T]{}, place[T]{}, 0
	}
	p.Picked, p.IsSpaced = p.Picked[:0], false
	end = p.value(text, from, &p.root, 0)
	return end, end != wrong
}

func (p *Picker[T]) skip(text []byte, i int) int {
	for IsSpace(at(text, i)) {
		p.IsSpaced = true
		i++
	}
	return i
}

// value reads the value of a member.
func (p *Picker[T]) value(text []byte, i int, of *place[T], depth int) int {
	switch at(text, i) {
	case '"':
		return stringEnd(text, i+1)
	case '{':
		if of.inner == nil {
			of.inner = &place[T]{outer: of}
		}
		return p.object(text, p.skip(text, i+1), of.inner, depth+1)
	case '[':
		return p.list(text, p.skip(text, i+1), depth+1)
	case 'n':
		return wordEnd(text, i, "null")
	case 't':
		return wordEnd(text, i, "true")
	case 'f':
		return wordEnd(text, i, "false")
	}
	return numberEnd(text, i)
}

func (p *Picker[T]) list(text []byte, i, depth int) int {
	if at(text, i) == ']' {
		return i + 1
	}
	for depth < maxPickedDepth {
		if i = p.skip(text, p.value(text, i, &p.listed, depth)); at(text, i) == ']' {
			return i + 1
		} else if at(text, i) != ',' {
			break
		}
		i = p.skip(text, i+1)
	}
	return wrong
}

func (p *Picker[T]) object(text []byte, i int, last *place[T], depth int) int {
	if at(text, i) == '}' {
		return i + 1
	}
	for n := 0; n < maxPickedWidth && depth < maxPickedDepth; n++ {
		if len(last.next) > 0 && bytes.HasPrefix(text[i:], last.next[0].quoted) {
			last = last.next[0]
		} else if last = p.follow(last, text[i:]); last == nil {
			break
		}
		if i = p.skip(text, i+len(last.quoted)); at(text, i) != ':' {
			break
		}
		from := p.skip(text, i+1)
		if i = p.value(text, from, last, depth); last.mark != nil {
			p.Picked = append(p.Picked, Picked[T]{last.mark, from, i})
		}
		if i = p.skip(text, i); at(text, i) == '}' {
			return i + 1
		} else if at(text, i) != ',' {
			break
		}
		i = p.skip(text, i+1)
	}
	return wrong
}

// follow returns the member behind last with whose name text begins. It is nil if that is wrong or was there before.
func (p *Picker[T]) follow(last *place[T], text []byte) *place[T] {
	for _, next := range last.next {
		if bytes.HasPrefix(text, next.quoted) {
			return next
		}
	}
	if at(text, 0) != '"' || p.bytes > maxPlaceBytes {
		return nil
	}
	end := stringEnd(text, 1)
	if end == wrong {
		return nil
	}
	next := &place[T]{quoted: bytes.Clone(text[:end]), name: string(Unquote(new([]byte), text[:end])), before: last}
	for other := last; other.before != nil; other = other.before {
		if other.name == next.name {
			return nil
		}
	}
	if path, top := next.path(); top == &p.root {
		if mark, ok := p.Mark(path); ok {
			next.mark = &mark
		}
	}
	p.bytes += placeBytes + 2*end
	last.next = append(last.next[:min(len(last.next), maxNext-1)], next)
	return next
}

// path returns the names that lead to a member, and the place from which they do.
func (m *place[T]) path() (names []string, top *place[T]) {
	for ; m.before != nil; m = m.outer {
		for names = append(names, m.name); m.before != nil; {
			m = m.before
		}
	}
	slices.Reverse(names)
	return names, m
}
