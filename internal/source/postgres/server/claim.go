package server

import (
	"context"
	"fmt"
	"hash/fnv"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// A cycle that copies a new table needs the log from its snapshot on, but the store knows that only after the topic's first commit.
// Until then, a claim tells overlapping cycles not to advance the slot. It is a shared advisory lock, so it blocks nobody, and it ends
// with its session. Its key has 16 bits for the slot, and 48 for the position in units of 256 bytes.

const claimShift, claimPositionBits = 8, 48

func claimKey(slot string, at manifest.LSN) uint64 {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(slot)) // it never fails
	return hash.Sum64()<<claimPositionBits | uint64(at)>>claimShift
}

// Claim says that the session needs the log of a slot from a position on, until it ends.
func (c *Conn) Claim(ctx context.Context, slot string, from manifest.LSN) error {
	return c.Exec(ctx, fmt.Sprintf("select pg_try_advisory_lock_shared('%d'::int8)", int64(claimKey(slot, from))))
}

// Unclaimed returns how far a slot may advance, at most to a position, without passing the claim of another session.
func (c *Conn) Unclaimed(ctx context.Context, slot string, most manifest.LSN) (manifest.LSN, error) {
	type lock struct{ High, Low uint64 }
	locks, err := Select[lock](ctx, c, `
		select classid::int8 as high, objid::int8 as low from pg_locks
		where locktype = 'advisory' and objsubid = 1 and mode = 'ShareLock' and pid <> pg_backend_pid()
			and database = (select oid from pg_database where datname = current_database())`)
	first := claimKey(slot, 0)
	for _, l := range locks {
		if key := l.High<<32 | l.Low; key>>claimPositionBits == first>>claimPositionBits {
			most = min(most, manifest.LSN(key-first)<<claimShift)
		}
	}
	return most, err
}
