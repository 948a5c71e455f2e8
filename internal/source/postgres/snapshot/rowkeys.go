package snapshot

import (
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A table without a key can have equal rows. The key of such a row is the digest of its values, followed by where it was first read.

func (r *Copier) DigestOf(l *Layout, value []byte) segments.Digest {
	return r.Run.Topic().Hasher().Digest(l.essence(value))
}

// AppendRowKey adds the key of a row that was read at a position of the log. The numbers tell apart the rows of one position.
func AppendRowKey(dst []byte, values segments.Digest, at manifest.LSN, numbers ...uint64) []byte {
	dst = database.AppendDigest(dst, values)
	dst = strconv.AppendUint(dst, uint64(at), 16)
	for _, n := range numbers {
		dst = append(dst, '.')
		dst = strconv.AppendUint(dst, n, 16)
	}
	return dst
}

// partInKey returns the OID of the part from which a row was copied or streamed, or false if its key does not have it.
func partInKey(key []byte) (oid uint32, ok bool) {
	numbers := strings.Split(string(key), ".")
	if len(numbers) < 3 {
		return 0, false
	}
	n, err := strconv.ParseUint(numbers[1], 16, 32)
	return uint32(n), err == nil
}
