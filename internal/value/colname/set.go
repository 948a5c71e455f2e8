package colname

// Set collects names as they are written, in the order in which they first come. The zero value is empty.
type Set struct {
	names  []string
	has    map[string]bool
	isFull bool
}

// maxSetNames bounds the memory for rows whose names are data.
const maxSetNames = 1 << 14

// Add adds a copy of a name.
func (s *Set) Add(name []byte) {
	switch {
	case s.has[string(name)]:
		return
	case len(s.names) == maxSetNames:
		s.isFull = true
		return
	case s.has == nil:
		s.has = make(map[string]bool)
	}
	s.names = append(s.names, string(name))
	s.has[string(name)] = true
}

// Names returns the names, and whether these are all that were added.
func (s *Set) Names() (names []string, areAll bool) { return s.names, !s.isFull }
