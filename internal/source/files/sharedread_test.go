package files

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

func TestASharedFileReadsWhatItsFileDoes(t *testing.T) {
	content, path := make([]byte, 1<<20+77), filepath.Join(t.TempDir(), "rows")
	source := rand.NewChaCha8([32]byte{1})
	_, _ = source.Read(content)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	for r, round := rand.New(source), 0; round < 100; round++ {
		off, size := r.Int64N(int64(len(content))+1000), r.IntN(len(content))
		got, want := make([]byte, size), make([]byte, size)
		n, err := sharedFile{file}.ReadAt(got, off)
		if wantN, wantErr := file.ReadAt(want, off); n != wantN || err != wantErr || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes at %d: read %d, %v; want %d, %v", size, off, n, err, wantN, wantErr)
		}
	}
}
