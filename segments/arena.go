package segments

import "sync"

// arena is memory that is allocated in parts and freed as a whole.
// After some use it is as large as the most that was out at a time. A nil arena
// gives out new memory each time.
type arena struct {
	bytes  []byte
	wanted int64 // the size of bytes, which are allocated only if the arena is used again
	used   int64 // of bytes
	beyond int64 // given out without being of bytes
}

var arenas = sync.Pool{New: func() any { return new(arena) }}

// take gives out n bytes, which hold anything. They are aligned for numbers.
func (a *arena) take(n int64) []byte {
	if a == nil {
		return make([]byte, n)
	}
	if a.bytes == nil && a.wanted > 0 {
		a.bytes = make([]byte, a.wanted)
	}
	aligned := n + -n&7
	if aligned > int64(len(a.bytes))-a.used {
		a.beyond += aligned
		return make([]byte, n)
	}
	from := a.used
	a.used += aligned
	return a.bytes[from : from+n : from+n]
}

// reset takes all back.
func (a *arena) reset() {
	if a == nil {
		return
	}
	if a.beyond > 0 {
		a.bytes, a.wanted = nil, (a.used+a.beyond)*9/8 // the next use may be a little larger
	}
	a.used, a.beyond = 0, 0
}

// release gives an arena back to arenas, unless it has had a large block.
func (a *arena) release() {
	if a.used+a.beyond <= reusedBytes && a.wanted <= 2*reusedBytes {
		arenas.Put(a)
	}
}

func newBytes(n int64) []byte { return make([]byte, n) }
