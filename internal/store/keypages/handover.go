package keypages

import (
	"sync"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Handover passes pages from an import to the compaction that follows in the same process, so that each key is hashed once. It
// only saves work: what it does not have, the compaction makes from the keys of the segment. A nil or zero Handover keeps nothing.
type Handover struct {
	memoryBytes, allBytes int64

	store Store
	mu    sync.Mutex
	bytes int64
	pages map[string]Pages // by the SHA-256 of the head of the stored index
}

// Pages is an index for segments.File.WithIndex.
type Pages struct {
	segments.Source
	Info segments.IndexInfo
}

// Reserve prepares the Handover for jobs that may use so many bytes of memory. It takes a 32nd of that, and a temporary file that is
// as large as the pages of one step of a compaction. No job may be under way.
func (h *Handover) Reserve(memory int64) {
	h.memoryBytes = memory / 32
	h.allBytes = memory
	h.pages = make(map[string]Pages)
}

// Add keeps the pages of a segment whose index has none, if there is room.
func (h *Handover) Add(s *segments.Sealed) {
	if h == nil || !s.Info.Index.HasNoPages || !h.hasRoom() {
		return
	}
	index, info, err := s.MakePages()
	if err != nil {
		return
	}
	kept, err := h.store.Keep(index, h.memoryBytes)
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil { // there is no disk, or it is full
		h.bytes = h.allBytes
		return
	}
	h.pages[s.Info.Index.HeadSHA256] = Pages{kept, info}
	h.bytes += index.Size()
}

func (h *Handover) hasRoom() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.bytes < h.allBytes
}

// Find returns the pages of all keys of a segment, which are valid until Clear.
func (h *Handover) Find(segment *segments.Info) (_ Pages, ok bool) {
	if h == nil {
		return Pages{}, false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	pages, ok := h.pages[segment.Index.HeadSHA256]
	return pages, ok
}

// Clear frees all pages, and keeps no more until the next Reserve. No job may be under way.
func (h *Handover) Clear() {
	h.mu.Lock()
	defer h.mu.Unlock()
	clear(h.pages)
	h.bytes, h.allBytes = 0, 0
	h.store.Close()
}
