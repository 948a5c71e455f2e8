package resync

import "hash/maphash"

// rewrittenKeys has the keys of the edited files whose new lines cannot be told from the old ones. Such a line reaches the log only
// as a difference, so it is missing there if a later record has its key.
type rewrittenKeys struct {
	seed   maphash.Seed
	hashes map[uint64]struct{}

	mayBeSkipped bool // a line of such a file
}

// maxRewrittenKeys bounds the memory. Beyond it, a key is assumed to be repeated.
const maxRewrittenKeys = 1 << 18

// add takes the key of the next record of the source, which may be of such a file.
func (r *rewrittenKeys) add(key []byte, isRewritten bool) {
	if r.mayBeSkipped || (r.hashes == nil && !isRewritten) {
		return
	}
	if r.hashes == nil {
		r.seed, r.hashes = maphash.MakeSeed(), make(map[uint64]struct{})
	}
	hash := maphash.Bytes(r.seed, key)
	_, isRepeated := r.hashes[hash]
	if isRepeated || len(r.hashes) == maxRewrittenKeys {
		r.mayBeSkipped, r.hashes = true, nil
	} else if isRewritten {
		r.hashes[hash] = struct{}{}
	}
}
