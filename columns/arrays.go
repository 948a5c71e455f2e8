package columns

import (
	"bytes"
	"math"
	"time"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// A value gets into a column in one of two ways. An adder (values.go) takes it as JSON, and is the definition. A gatherer takes
// many values straight from the typed column of a segment. It decides nothing: it stops at a leaf that is not plainly of
// the column's type, and leaves that to the adder. A fuzz test shows that both add the same.

// A gatherer adds the leaves of some rows, which ascend, until one is null or needs the adder. It returns how many it has added.
type gatherer func(to *vector, from *shred.Array, rows []int) int

// gatherers are those of a column, by the type of the leaves. Each can be nil.
type gatherers struct{ texts, integers, decimals, booleans gatherer }

// of returns the gatherer for leaves of a type, or nil.
func (g *gatherers) of(t shred.Type) gatherer {
	switch {
	case t.Kind == shred.Text:
		return g.texts
	case t.Kind == shred.Bool:
		return g.booleans
	case t.Kind != shred.Number:
		return nil
	case t.IsDecimal():
		return g.decimals
	}
	return g.integers
}

func gatherersOf(c Column, hint declared.Kind) (g gatherers) {
	var fromText textReader
	digits, scale, isDecimal := c.Type.decimal()
	switch {
	case c.Type == String:
		return gatherers{texts: gatherTexts}
	case c.Type == Boolean:
		return gatherers{booleans: gatherBooleans}
	case c.Type == Int53, c.Type == Long:
		lowest, highest := int64(-1<<53), int64(1<<53)
		if c.Type == Long {
			lowest, highest = math.MinInt64, math.MaxInt64
		}
		g.integers = gatherIntegers(lowest, highest)
		fromText = func(text []byte) (int64, bool) {
			n, fraction, ok := shortNumber(text)
			return n, ok && fraction == 0 && lowest <= n && n <= highest
		}
	case c.Type == Double:
		g.integers, g.decimals, fromText = gatherDoubles, gatherDoubles, doubleOfText
	case c.Type == Date:
		fromText = dateOfText
	case c.Type == Timestamp:
		fromText = new(clock).timestampOfText
	case isDecimal && !isInferred(c, hint):
		g.integers = gatherDecimals(digits, scale)
		g.decimals = g.integers
	}
	if fromText != nil && (c.IsGiven || hint != declared.Any) {
		g.texts = (&textParser{read: fromText}).gather
	}
	return g
}

// gather adds the leaves and the nulls of some rows. It gives the leaves at which g stops to add, and returns how many rows it has added
// before add has refused one. g can be nil.
func gather(to *vector, from *shred.Array, rows []int, g gatherer, add func(row int) bool) int {
	for done := 0; done < len(rows); {
		if !from.IsValid(rows[done]) {
			to.addNull()
			done++
			continue
		}
		added := 0
		if g != nil {
			added = g(to, from, rows[done:])
		}
		if added == 0 && !add(rows[done]) {
			return done
		}
		done += max(added, 1)
	}
	return len(rows)
}

// beforeNull returns the rows before the first one that is null.
func beforeNull(from *shred.Array, rows []int) []int {
	if from.Valid != nil {
		for n, row := range rows {
			if !from.IsValid(row) {
				return rows[:n]
			}
		}
	}
	return rows
}

func gatherTexts(to *vector, from *shred.Array, rows []int) int {
	rows = beforeNull(from, rows)
	if from.Dictionary == nil {
		to.addRows(from.Offsets, from.Data, rows)
	} else {
		to.addEntries(from, rows)
	}
	return len(rows)
}

func gatherBooleans(to *vector, from *shred.Array, rows []int) int {
	numbers := to.room(len(rows))
	for _, row := range beforeNull(from, rows) {
		numbers = append(numbers, int64(from.Data[row>>3]>>(row&7)&1))
	}
	return to.extendTo(numbers)
}

func gatherIntegers(lowest, highest int64) gatherer {
	return func(to *vector, from *shred.Array, rows []int) int {
		numbers := to.room(len(rows))
		switch from.Width {
		case 1:
			numbers = appendPicked(numbers, arrow.GetData[int8](from.Data), beforeNull(from, rows))
		case 2:
			numbers = appendPicked(numbers, arrow.GetData[int16](from.Data), beforeNull(from, rows))
		case 4:
			numbers = appendPicked(numbers, arrow.GetData[int32](from.Data), beforeNull(from, rows))
		default:
			for _, row := range rows {
				n := from.Integer(row)
				if !from.IsValid(row) || n < lowest || n > highest {
					break
				}
				numbers = append(numbers, n)
			}
		}
		return to.extendTo(numbers)
	}
}

func appendPicked[T int8 | int16 | int32 | ~int64](dst []int64, from []T, rows []int) []int64 {
	room := dst[len(dst):][:len(rows)]
	for i, row := range rows {
		room[i] = int64(from[row])
	}
	return dst[:len(dst)+len(rows)]
}

// gatherDoubles divides numbers of at most exactDigits digits: both operands are exact, so the quotient is the nearest double.
// Only longer ones need their text.
func gatherDoubles(to *vector, from *shred.Array, rows []int) int {
	numbers, divisor := to.room(len(rows)), float64(powersOfTen[from.Scale])
	for _, row := range rows {
		n, ok := from.Scaled(row)
		if !from.IsValid(row) {
			break
		}
		bits := int64(math.Float64bits(float64(n) / divisor))
		if !ok || !hasExactDigits(n) {
			if bits, ok = doubleOfLongNumber(from, row); !ok {
				break
			}
		}
		numbers = append(numbers, bits)
	}
	return to.extendTo(numbers)
}

func doubleOfLongNumber(from *shred.Array, row int) (bits int64, ok bool) {
	text, ok := shred.AppendNumber(new([48]byte)[:0], from, row)
	if !ok {
		return 0, false
	}
	return doubleOfText(text)
}

// gatherDecimals takes numbers that have at most the scale of their column, and at most shortDigits digits in it.
func gatherDecimals(digits, scale int) gatherer {
	return func(to *vector, from *shred.Array, rows []int) int {
		zeros := scale - int(from.Scale)
		left := min(digits, shortDigits) - zeros // digits for the number
		if zeros < 0 || left < 0 {
			return 0
		}
		for done, row := range rows {
			n, ok := from.Scaled(row)
			if !from.IsValid(row) || !ok || n <= -powersOfTen[left] || n >= powersOfTen[left] {
				return done
			}
			n *= powersOfTen[zeros]
			to.addDecimal(n, n>>63)
		}
		return len(rows)
	}
}

// A textReader returns what a vector keeps for the usual text of a number or a time.
type textReader func(text []byte) (n int64, ok bool)

// textParser gathers texts into a column of numbers or times. It reads each entry of a dictionary once for all batches of its segment.
type textParser struct {
	read textReader

	dictionary *int32 // the first offset of the last one
	entries    []parsedEntry
}

type parsedEntry struct {
	n      int64
	isRead bool
}

func (p *textParser) gather(to *vector, from *shred.Array, rows []int) int {
	numbers := to.room(len(rows))
	if from.Dictionary == nil {
		for _, row := range rows {
			n, ok := p.read(from.Data[from.Offsets[row]:from.Offsets[row+1]])
			if !ok || !from.IsValid(row) {
				break
			}
			numbers = append(numbers, n)
		}
		return to.extendTo(numbers)
	}
	if first := &from.Dictionary.Offsets[0]; first != p.dictionary {
		p.dictionary, p.entries = first, make([]parsedEntry, from.Dictionary.Length)
	}
	for _, row := range rows {
		if !from.IsValid(row) {
			break
		}
		e := &p.entries[from.Integer(row)]
		if !e.isRead {
			e.n, e.isRead = p.read(from.Text(row))
		}
		if !e.isRead {
			break
		}
		numbers = append(numbers, e.n)
	}
	return to.extendTo(numbers)
}

func doubleOfText(text []byte) (bits int64, ok bool) {
	var f float64
	if len(text) <= exactDigits {
		n, fraction, isShort := shortNumber(text)
		f, ok = float64(n)/float64(powersOfTen[fraction]), isShort
	} else if bytes.IndexByte(text, '.') >= 0 && jsonscan.IsNumber(text) {
		var spelled spelling
		f, spelled = parseFloat(text, 64)
		ok = spelled >= faithful // also an inferred column takes these
	}
	return int64(math.Float64bits(f)), ok
}

func dateOfText(text []byte) (days int64, ok bool) {
	at, ok := isoTime(text)
	return at.Unix() / secondsPerDay, ok && len(text) == len(time.DateOnly)
}

func timestampOfText(text []byte) (micros int64, ok bool) {
	at, ok := isoTime(text)
	return at.UnixMicro(), ok && len(text) > len(time.DateOnly) && at.Nanosecond()%1000 == 0
}

// clock remembers the minute of the last time in UTC. Neighbouring rows mostly share it, so only their seconds have to be read.
type clock struct {
	minute [len("2006-01-02T15:04")]byte
	micros int64
	isSet  bool
}

// timestampOfText gives what the function of that name does.
func (c *clock) timestampOfText(text []byte) (micros int64, ok bool) {
	const minuteBytes = len(c.minute)
	if len(text) < len(time.DateTime) {
		return timestampOfText(text)
	}
	minute, rest := [minuteBytes]byte(text), text[minuteBytes:]
	within, isPlain := microsInMinute(rest)
	if isPlain && c.isSet && minute == c.minute {
		return c.micros + within, true
	}
	micros, ok = timestampOfText(text)
	if isPlain && ok {
		*c = clock{minute, micros - within, true}
	}
	return micros, ok
}

// microsInMinute reads a colon, seconds with up to six decimals, and perhaps the zone Z. The text has at least three bytes.
func microsInMinute(text []byte) (micros int64, ok bool) {
	second, rest := twoDigits(text[1:], 59), text[len(":00"):]
	if n := len(rest); n > 0 && rest[n-1] == 'Z' {
		rest = rest[:n-1]
	}
	ok = text[0] == ':' && second >= 0
	if len(rest) == 0 {
		return int64(second) * 1e6, ok
	}
	decimals := rest[1:]
	if rest[0] != '.' || len(decimals) == 0 || len(decimals) > 6 {
		return 0, false
	}
	for _, digit := range decimals {
		micros, ok = 10*micros+int64(digit-'0'), ok && digit-'0' < 10
	}
	return int64(second)*1e6 + micros*powersOfTen[6-len(decimals)], ok
}
