package mapping

import (
	"cmp"
	"iter"
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// KeyMatch says whether the keys that records have of their own are the keys of their rows.
type KeyMatch string

// What the records of one log have shown. The zero value is nothing so far.
const (
	KeysMatch  KeyMatch = "match"  // each time, and for at least one record key that names no column
	KeysDiffer KeyMatch = "differ" // at least once
)

// Findings are what the rows so far have shown about the rules. The inputs of a topic share them, and the topic
// remembers them, because one input may be too short to show anything. The zero value knows nothing.
type Findings struct {
	Unit eventtime.TopicUnit // of event times that are numbers

	mu      sync.Mutex
	keys    KeyMatch
	dropped []string // the names to drop that some row has had
	columns []string // of the first row that was searched for them
	hasRows bool

	hasKeyless bool // a record without a key got one from its value; topics do not remember it

	keyColumn      string // a name to drop whose value was the plain key of a record
	hasEarlyDelete bool   // a delete with a plain key came before the rows that could show keyColumn

	markers Markers
	facts   Facts

	hasFormerSchemas bool // see SetFormerSchemas

	earlierColumns [][]string // see SetEarlierColumns

	storedValues iter.Seq2[[]byte, error]

	guessedEncoding string // see SetGuessedEncoding

	decimals       Decimals
	reportedDoubts int      // of decimals.Doubtful
	typedColumns   []string // see SetTypedColumns
}

// SetStoredValues lets the inputs that are opened from now on ask their topic for its values. Like StoredValues it is no method,
// because the public API exposes those.
func SetStoredValues(f *Findings, values iter.Seq2[[]byte, error]) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.storedValues = values
}

// StoredValues yields the values that the topic has so far. It is nil if there is no topic to ask.
func StoredValues(f *Findings) iter.Seq2[[]byte, error] {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.storedValues
}

// Add adds what is known from elsewhere.
func (f *Findings) Add(keys KeyMatch, dropped ...string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if keys != "" && f.keys != KeysDiffer {
		f.keys = keys
	}
	for _, name := range dropped {
		if !slices.Contains(f.dropped, name) {
			f.dropped = append(f.dropped, name)
		}
	}
}

// Known returns all that was found or added.
func (f *Findings) Known() (keys KeyMatch, dropped []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.keys, slices.Sorted(slices.Values(f.dropped))
}

// AddKeyless notes that a record without a key got one from its value.
func (f *Findings) AddKeyless() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hasKeyless = true
}

// HasOtherKeys reports whether the producer does not key its records as the rows are keyed. The changes of one row can
// then be in several partitions.
func (f *Findings) HasOtherKeys() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hasKeyless || f.keys == KeysDiffer
}

func (f *Findings) addRow(columns []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.hasRows {
		f.hasRows, f.columns = true, columns
	}
}

// HasDropped reports whether each of the names to drop was found.
func (f *Findings) HasDropped(names []string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hasAll(names)
}

// knowsDropped reports whether a row in which some names were found would add nothing.
func (f *Findings) knowsDropped(names []string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hasRows && f.hasAll(names)
}

func (f *Findings) hasAll(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(f.dropped, name) })
}

// CheckDropped returns an error if there were rows, and none had one of the columns to drop. The name is probably
// misspelled, and the column that was meant would be stored.
func (f *Findings) CheckDropped(names []string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range names {
		if f.hasRows && !slices.Contains(f.dropped, name) {
			return option.Errorf("no row has the column %q of {drop}; the first row has %s", name, List(f.columns))
		}
	}
	return nil
}

// KeyColumn returns a name to drop whose value was the plain key of some record, or "". The keys of deletes are then
// likely to be values of that column, too.
func (f *Findings) KeyColumn() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.keyColumn
}

// AddKeyColumn sets the KeyColumn, unless one is known.
func (f *Findings) AddKeyColumn(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.keyColumn = cmp.Or(f.keyColumn, name)
}

// AddDelete notes that a delete with a plain key is stored. It is early if some name to drop has not been found yet.
func (f *Findings) AddDelete(names []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hasEarlyDelete = f.hasEarlyDelete || !f.hasAll(names)
}

// HasEarlyDelete reports whether a delete was accepted before any row could show what its key is.
func (f *Findings) HasEarlyDelete() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.hasEarlyDelete
}

// CheckDeletes returns an error if there were early deletes and no rows.
func (f *Findings) CheckDeletes() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hasEarlyDelete && !f.hasRows {
		return option.Errorf("there are only deletes so far, and no row shows whether their keys are a column of {drop}; add an input with rows first")
	}
	return nil
}

// SetEarlierColumns says which names the columns of files without a header have had in the topic; see rows.CSV.EarlierColumns.
func SetEarlierColumns(f *Findings, lists [][]string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.earlierColumns = lists
}

// EarlierColumns returns what SetEarlierColumns has set. f may be nil.
func EarlierColumns(f *Findings) [][]string {
	if f == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.earlierColumns
}

// SetGuessedEncoding notes which encoding was guessed for the last input that needed a guess. Topics do not remember it.
func SetGuessedEncoding(f *Findings, encoding string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.guessedEncoding = encoding
}

// GuessedEncoding returns what SetGuessedEncoding has set.
func GuessedEncoding(f *Findings) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.guessedEncoding
}
