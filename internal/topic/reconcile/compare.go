package reconcile

import (
	"cmp"
	"context"
	"iter"
	"math"

	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Most rows of an export or a resync are stored already, or they are all new. Sorting them would cost ten times as much as reading them.
// So Compare puts the digests of the wanted rows into a hash table, and looks up each stored message as it is read. That settles two kinds
// of keys without the join:
//
//	unchanged   one message on each side, with the same digest
//	new         one wanted row, no stored message, and the same holds for all rows of its batch
//
// All messages of any other key go to the join, whose policy stays the definition. Two keys that the table cannot tell apart look like one
// key with two rows, so a collision only costs time.
//
// If the table does not fit into the memory, the keys are divided into partitions by their hashes, and each has its own pass.

// Comparing says how Spooled.Compare works.
type Comparing struct {
	// Stored yields the messages of the topic. It is called at most Passes times, and at least once.
	Stored func() iter.Seq2[segments.Message, error]
	Passes int

	// MayStay reports whether the policy would do nothing but count a stored message that equals the only wanted one of its key. If it is
	// nil, the join gets all keys.
	MayStay func(*segments.Message) bool

	// KeepsBatches says that the policy would add a row as it is if the topic has no message of its key.
	KeepsBatches bool
}

// Settled is what Compare has kept from the join.
type Settled struct {
	Unchanged int64      // keys
	New       []NewBatch // in order
}

// NewBatch is a batch of wanted rows whose keys are new.
type NewBatch struct {
	Number uint64 // of its first row
	Rows   int

	from  *Spooled
	group *group
}

// Load returns the batch. It may use *memory meanwhile.
func (b NewBatch) Load(memory *[]byte) (*segments.Batch, error) {
	data, err := b.from.spool.Read(b.group.data, memory)
	if err != nil {
		return nil, err
	}
	return segments.UnpackBatch(new(spill.Packed(data))), nil
}

// The marks of a wanted row. One without any is new.
const (
	isMatched uint8 = 1 << iota // a stored message has its digest, and was kept from the join
	isJoined                    // the join gets its key
)

// comparison is one call of Compare.
type comparison struct {
	Comparing
	*Spooled
	join  *Join
	marks []uint8 // of each wanted row

	partitions uint64
	table      digestTable // of one partition

	// withheld has the numbers of the matched messages whose keys have turned out to need the join, by wanted row.
	withheld map[int]uint64
	memory   []byte
}

// Compare gives an empty join the messages of all keys that it does not settle itself. It can be called again.
func (s *Spooled) Compare(ctx context.Context, j *Join, how Comparing) (Settled, error) {
	if err := s.flush(); err != nil {
		return Settled{}, err
	}
	s.spare = nil
	room := cmp.Or(s.maxMemory/4, 1<<30)
	c := &comparison{Comparing: how, Spooled: s, join: j, withheld: make(map[int]uint64)}
	hasSameOrder := s.digests.isOff || s.digests.hasTimes == j.rule.ByEvent()
	if how.MayStay == nil || !hasSameOrder || int64(s.rows) > min(room, math.MaxInt32) {
		if err := j.ReadStored(how.Stored()); err != nil {
			return Settled{}, err
		}
		return c.joinWanted(ctx)
	}

	c.marks, c.partitions = make([]uint8, s.rows), uint64(int64(s.rows)*tableRowBytes/room+1)
	for partition := range c.partitions {
		if err := c.pass(ctx, partition); err != nil {
			return Settled{}, err
		}
	}
	c.table = digestTable{}
	return c.joinWanted(ctx)
}

func (c *comparison) partitionOf(key uint64) uint64 {
	return uint64(uint16(key>>16)) * c.partitions >> 16
}

// pass marks the wanted rows of a partition, and gives the join its stored messages.
func (c *comparison) pass(ctx context.Context, partition uint64) error {
	isEmpty := partition > 0 && c.join.storedCount == 0
	isUnread := partition >= uint64(c.Passes) && !isEmpty // the last pass has given its messages to the join
	if err := c.fillTable(ctx, partition, isUnread); err != nil || isEmpty || isUnread {
		return err
	}

	isLast := partition+1 == uint64(c.Passes)
	number := uint64(0)
	for m, err := range c.Stored() {
		if err != nil {
			return err
		}
		number++
		key := hashOfKey(m.Key)
		switch own := c.partitionOf(key); {
		case m.Key == nil, own < partition, own > partition && !isLast:
		case own > partition || !c.withholds(&m, key, number):
			if err := c.join.addStored(&m, number); err != nil {
				return err
			}
		}
	}
	c.join.storedCount = number

	for i, row := range c.table.rows {
		if c.marks[row] == isMatched|isJoined {
			c.withheld[int(row)] = uint64(c.table.numbers[i])
		}
	}
	return nil
}

// fillTable makes the table of a partition, and marks the keys with several rows. With joinsAll it marks all keys instead.
func (c *comparison) fillTable(ctx context.Context, partition uint64, joinsAll bool) error {
	var keys, digests []uint64
	c.table.reset(c.rows / int(c.partitions))
	for _, g := range c.groups {
		data, err := c.spool.Read(g.hashes, &c.memory)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		packed := spill.Packed(data)
		keys = spill.TakeList(&packed, keys, 0)
		digests = spill.TakeList(&packed, digests, 0)
		for i, key := range keys {
			const ahead = 16
			if i%ahead == 0 {
				c.table.warm(keys[i:min(i+ahead, len(keys))])
			}
			if c.partitionOf(key) != partition {
				continue
			}
			if joinsAll || c.table.isFull() {
				c.marks[g.first+i] = isJoined
			}
			if entry, isKnown := c.table.find(key); isKnown {
				c.marks[c.table.rows[entry]], c.marks[g.first+i] = isJoined, isJoined
			} else if c.marks[g.first+i] == 0 {
				c.table.add(key, digests[i], g.first+i)
			}
		}
	}
	return nil
}

// withholds reports whether a stored message of the partition is kept from the join, and marks the wanted row of its key.
func (c *comparison) withholds(m *segments.Message, key, number uint64) bool {
	t := &c.table
	digest := c.digests.ofRow(key, m)
	whole := withProperties(digest, m.Properties) // a wanted row without properties says nothing of them
	hasDigest := func(entry int) bool {
		return digest != noDigest && (t.digests[entry] == digest || t.digests[entry] == whole)
	}

	entry := t.last + 1 // both sides often have the same order, which saves a cache miss
	if entry >= len(t.rows) || !hasDigest(entry) {
		var isWanted bool
		if entry, isWanted = t.find(key); !isWanted {
			return false
		}
	}
	t.last = entry
	mark := &c.marks[t.rows[entry]]
	if *mark != 0 || !hasDigest(entry) || !c.MayStay(m) || number > math.MaxUint32 {
		*mark |= isJoined
		return false
	}
	*mark, t.numbers[entry] = isMatched, uint32(number)
	return true
}

// joinWanted gives the join the wanted rows that are not settled.
func (c *comparison) joinWanted(ctx context.Context) (settled Settled, _ error) {
	var rows []int
	for _, g := range c.groups {
		rows = rows[:0]
		isNew := c.KeepsBatches && g.isBatch && c.marks != nil && !g.hasDeletes
		for row := range g.rows {
			if c.marks != nil && c.marks[g.first+row] == isMatched {
				settled.Unchanged++
			} else {
				rows = append(rows, row)
			}
			isNew = isNew && c.marks[g.first+row] == 0
		}
		if isNew {
			settled.New = append(settled.New, NewBatch{Number: g.number, Rows: g.rows, from: c.Spooled, group: g})
		}
		if isNew || len(rows) == 0 {
			continue
		}
		err := c.each(g, rows, &c.memory, func(row int, m *segments.Message, number uint64) error {
			if stored, isWithheld := c.withheld[g.first+row]; isWithheld { // that message says the same as this one, and may stay
				same := *m
				same.PublishTime = math.MaxInt64
				if err := c.join.addStored(&same, stored); err != nil {
					return err
				}
			}
			return c.join.AddWanted(m, number, nil)
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return settled, err
		}
	}
	return settled, nil
}
