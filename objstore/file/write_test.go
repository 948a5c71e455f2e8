package file

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// chunked is a body in memory, as a segment is.
type chunked struct {
	*bytes.Reader
	chunks [][]byte
}

func (c chunked) Chunks() [][]byte { return c.chunks }

func TestABodyInChunksIsStoredWhole(t *testing.T) {
	store, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	source := rand.NewChaCha8([32]byte{1})
	r, content := rand.New(source), make([]byte, 3<<20)
	_, _ = source.Read(content)
	for key, longest := range map[string]int{"short": 500, "mixed": 300 << 10, "long": 8 << 20} {
		body := chunked{Reader: bytes.NewReader(content)}
		for rest := content; len(rest) > 0; {
			n := min(1+int(r.Uint64()%uint64(longest)), len(rest))
			body.chunks, rest = append(body.chunks, rest[:n]), rest[n:]
		}
		if err := store.Put(t.Context(), key, body); err != nil {
			t.Fatal(err)
		}
		if got, err := store.Get(t.Context(), key, body.Size()); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%s chunks came back as %d other bytes: %v", key, len(got), err)
		}
	}
}
