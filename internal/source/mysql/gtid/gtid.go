// Package gtid has the global transaction ids of MySQL and MariaDB, and positions as sets of them.
//
// MySQL numbers the transactions of each server, and a set can have holes. MariaDB numbers those of each domain, and a position names only
// the last one of each. Both are ranges of numbers for each source here.
package gtid

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// ID is that of one transaction.
type ID struct {
	Source string // the UUID of a server, perhaps with ":" and a tag; for MariaDB the number of a domain
	Number uint64
	Server uint32 // only MariaDB: the server_id of its origin
}

// isOfDomain reports whether a source is one of MariaDB.
func isOfDomain(source string) bool { return len(source) <= len("4294967295") }

// Place returns the id without its server. Two histories of MariaDB can have different transactions in one place.
func (id ID) Place() ID { return ID{Source: id.Source, Number: id.Number} }

func (id ID) String() string {
	if isOfDomain(id.Source) {
		return fmt.Sprintf("%s-%d-%d", id.Source, id.Server, id.Number)
	}
	return fmt.Sprintf("%s:%d", id.Source, id.Number)
}

// MarshalText returns the text of the server.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText reads the text of the server.
func (id *ID) UnmarshalText(text []byte) error {
	set, err := Parse(string(text))
	if err != nil || len(set.sources) != 1 {
		return fmt.Errorf("%.80q is no GTID", text)
	}
	*id, _ = set.Last(set.Sources()[0])
	return nil
}

// Set is a position in a log: the transactions before it. The zero value is empty. Copies share their memory, so Clone one before adding to it.
type Set struct {
	sources map[string]*numbers
}

type numbers struct {
	ranges []span // sorted, and with gaps between them
	server uint32 // of the last one
}

type span struct{ first, last uint64 }

// Parse reads a set of MySQL, or a position of MariaDB.
func Parse(text string) (s Set, _ error) {
	for item := range strings.FieldsFuncSeq(strings.ToLower(text), func(r rune) bool { return r == ',' || r <= ' ' }) {
		if err := s.parseItem(item); err != nil {
			return Set{}, fmt.Errorf("%.80q is no set of GTIDs", item)
		}
	}
	return s, nil
}

func (s *Set) parseItem(item string) error {
	uuid, rest, isOfMySQL := strings.Cut(item, ":")
	if !isOfMySQL {
		var domain uint32
		var id ID
		_, err := fmt.Sscanf(item+"\n", "%d-%d-%d\n", &domain, &id.Server, &id.Number)
		id.Source = fmt.Sprint(domain)
		s.Add(id)
		return err
	}
	source := uuid
	for part := range strings.SplitSeq(rest, ":") {
		if part == "" || isOfDomain(uuid) {
			return strconv.ErrSyntax
		}
		if part[0] > '9' {
			source = uuid + ":" + part
			continue
		}
		from, to, _ := strings.Cut(part, "-")
		first, firstErr := strconv.ParseUint(from, 10, 63)
		last, lastErr := strconv.ParseUint(cmp.Or(to, from), 10, 63)
		if firstErr != nil || lastErr != nil || first == 0 || last < first {
			return strconv.ErrSyntax
		}
		s.addSpan(source, span{first, last}, 0)
	}
	return nil
}

// String returns the text of the server.
func (s Set) String() string {
	var items []string
	for _, source := range s.Sources() {
		if last, _ := s.Last(source); isOfDomain(source) {
			items = append(items, last.String())
			continue
		}
		item := source
		for _, r := range s.sources[source].ranges {
			item += fmt.Sprint(":", r.first)
			if r.last > r.first {
				item += fmt.Sprint("-", r.last)
			}
		}
		items = append(items, item)
	}
	return strings.Join(items, ",")
}

// IsEmpty reports whether the set has no transaction.
func (s Set) IsEmpty() bool { return len(s.sources) == 0 }

// Count returns the number of transactions.
func (s Set) Count() (count uint64) {
	for _, n := range s.sources {
		for _, r := range n.ranges {
			count += r.last - r.first + 1
		}
	}
	return count
}

// Sources returns those with a transaction, sorted.
func (s Set) Sources() []string { return slices.Sorted(maps.Keys(s.sources)) }

// Last returns the transaction with the highest number of a source, or false if there is none.
func (s Set) Last(source string) (ID, bool) {
	n := s.sources[source]
	if n == nil {
		return ID{}, false
	}
	return ID{source, n.ranges[len(n.ranges)-1].last, n.server}, true
}

// Ends returns the last transaction of each source.
func (s Set) Ends() (ends []ID) {
	for _, source := range s.Sources() {
		last, _ := s.Last(source)
		ends = append(ends, last)
	}
	return ends
}

// Clone returns a copy that shares no memory.
func (s Set) Clone() (c Set) {
	c.AddAll(s)
	return c
}

// Add adds a transaction. For MariaDB, that includes the earlier ones of its domain.
func (s *Set) Add(id ID) { s.AddRun(id, 1) }

// AddRun adds so many transactions with consecutive numbers.
func (s *Set) AddRun(first ID, count uint64) {
	r := span{first.Number, first.Number + count - 1}
	if isOfDomain(first.Source) {
		r.first = 1
	}
	if count > 0 && r.last > 0 {
		s.addSpan(first.Source, r, first.Server)
	}
}

// AddAll adds the transactions of another set.
func (s *Set) AddAll(other Set) {
	for source, n := range other.sources {
		for _, r := range n.ranges {
			s.addSpan(source, r, n.server)
		}
	}
}

func (s *Set) addSpan(source string, r span, server uint32) {
	n := s.sources[source]
	if n == nil {
		if s.sources == nil {
			s.sources = make(map[string]*numbers)
		}
		n = new(numbers)
		s.sources[source] = n
	}
	from := n.search(r.first - 1)
	to := from
	if len(n.ranges) == 0 || r.last > n.ranges[len(n.ranges)-1].last {
		n.server = server
	}
	for ; to < len(n.ranges) && n.ranges[to].first-1 <= r.last; to++ {
		r = span{min(r.first, n.ranges[to].first), max(r.last, n.ranges[to].last)}
	}
	n.ranges = slices.Replace(n.ranges, from, to, r)
}

// search returns the index of the first range that does not end before a number.
func (n *numbers) search(number uint64) int {
	i, _ := slices.BinarySearchFunc(n.ranges, number, func(r span, number uint64) int { return cmp.Compare(r.last, number) })
	return i
}

func (n *numbers) has(r span) bool {
	if n == nil {
		return false
	}
	i := n.search(r.last)
	return i < len(n.ranges) && n.ranges[i].first <= r.first
}

// Has reports whether a transaction is in the set.
func (s Set) Has(id ID) bool { return s.sources[id.Source].has(span{id.Number, id.Number}) }

// HasAll reports whether all transactions of another set are in s.
func (s Set) HasAll(other Set) bool {
	for source, n := range other.sources {
		for _, r := range n.ranges {
			if !s.sources[source].has(r) {
				return false
			}
		}
	}
	return true
}

// Contradicts reports whether two positions of MariaDB end with different transactions of the same number, as after a failover.
func (s Set) Contradicts(other Set) bool {
	return slices.ContainsFunc(s.Ends(), func(mine ID) bool {
		theirs, _ := other.Last(mine.Source)
		return mine.Place() == theirs.Place() && mine != theirs
	})
}

// Common returns the transactions that both sets have.
func (s Set) Common(other Set) (both Set) {
	for source, mine := range s.sources {
		theirs := other.sources[source]
		if theirs == nil {
			continue
		}
		for _, a := range mine.ranges {
			for i := theirs.search(a.first); i < len(theirs.ranges) && theirs.ranges[i].first <= a.last; i++ {
				b, server := theirs.ranges[i], mine.server
				if b.last < a.last {
					server = theirs.server
				}
				both.addSpan(source, span{max(a.first, b.first), min(a.last, b.last)}, server)
			}
		}
	}
	return both
}

// Without returns a set from which the server sends a transaction again. For MariaDB, that is a guess: the transaction before it
// may be of another server.
func (s Set) Without(id ID) (rest Set) {
	for source, n := range s.sources {
		for _, r := range n.ranges {
			if source != id.Source || id.Number < r.first || id.Number > r.last {
				rest.addSpan(source, r, n.server)
				continue
			}
			if r.first < id.Number {
				rest.addSpan(source, span{r.first, id.Number - 1}, id.Server)
			}
			if id.Number < r.last && !isOfDomain(source) {
				rest.addSpan(source, span{id.Number + 1, r.last}, 0)
			}
		}
	}
	return rest
}

// Sequence is the transactions of a stream in their order. It takes little memory, because their numbers mostly follow each other.
// The zero value is empty.
type Sequence struct {
	runs  []run
	count uint64
}

type run struct {
	first  ID
	before uint64 // transactions in the earlier runs
}

// Len returns the number of transactions.
func (q *Sequence) Len() uint64 { return q.count }

// Append adds the next transaction.
func (q *Sequence) Append(id ID) {
	if q.count == 0 || q.At(q.count) != id {
		q.runs = append(q.runs, run{id, q.count})
	}
	q.count++
}

// At returns the transaction with an index from 0 on.
func (q *Sequence) At(index uint64) ID {
	i, isFirst := slices.BinarySearchFunc(q.runs, index, func(r run, index uint64) int { return cmp.Compare(r.before, index) })
	if !isFirst {
		i--
	}
	id := q.runs[i].first
	id.Number += index - q.runs[i].before
	return id
}

// AddTo adds the first so many transactions to a set.
func (q *Sequence) AddTo(s *Set, count uint64) {
	for i, r := range q.runs {
		end := count
		if i+1 < len(q.runs) {
			end = min(end, q.runs[i+1].before)
		}
		if end <= r.before {
			return
		}
		s.AddRun(r.first, end-r.before)
	}
}
