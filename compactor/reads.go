package compactor

import (
	"math"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// IndexRead is a range of a key index or a deletion vector.
type IndexRead struct {
	Key           string // in the store
	Offset, Bytes int64
	IsWhole       bool // it is all of its object
}

// AnyKeys stands for so many new keys that a run reads all pages.
const AnyKeys = math.MaxInt32

// IndexReads returns what a run that folds about so many new keys will read of some compacted segments, for a caller that reads
// or caches it before. The ranges have at most so many bytes together. Heads come first, then filters, and then pages.
func IndexReads(topic manifest.TopicID, compacted []*manifest.Segment, keys, most int64) (reads []IndexRead) {
	compacted = live(compacted)
	add := func(object string, offset, bytes int64, isWhole bool) {
		if 0 < bytes && bytes <= most {
			reads = append(reads, IndexRead{string(topic) + "/" + object, offset, bytes, isWhole})
			most -= bytes
		}
	}
	var large []*manifest.Segment
	for _, s := range compacted {
		s = s.WithLiveIndex()
		if index := s.Info.Index; index.Bytes <= requestBytes {
			add(s.Index, 0, index.Bytes+index.FilterBytes, false)
		} else {
			large = append(large, s)
		}
		if s.Deletions != nil && keys >= int64(len(compacted)) {
			add(s.Deletions.Object, 0, s.Deletions.Bytes, true)
		}
	}
	// An index is read whole if all heads and filters still fit.
	var small int64
	for _, s := range large {
		small += s.Info.Index.HeadBytes + s.Info.Index.FilterBytes
	}
	for _, s := range large {
		index, search := s.Info.Index, searchOf(s)
		usesFilter := search.filterPays(index.FilterBytes, keys, int64(len(compacted)))
		_, usesAll := search.pagesCost(keys)
		pages := index.Bytes - index.HeadBytes
		switch {
		case usesAll && !usesFilter && small+pages <= most:
			add(s.Index, 0, index.Bytes+index.FilterBytes, false)
		case usesFilter || keys == AnyKeys:
			add(s.Index, 0, index.HeadBytes, false)
			add(s.Index, index.Bytes, index.FilterBytes, false)
		default:
			add(s.Index, 0, index.HeadBytes, false)
		}
		small -= index.HeadBytes + index.FilterBytes
	}
	return reads
}

// IndexBytes is the most that IndexReads returns.
func IndexBytes(compacted []*manifest.Segment) (bytes int64) {
	for _, s := range live(compacted) {
		index := s.WithLiveIndex().Info.Index
		bytes += index.Bytes + index.FilterBytes
		if s.Deletions != nil {
			bytes += s.Deletions.Bytes
		}
	}
	return bytes
}
