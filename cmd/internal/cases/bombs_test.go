package cases

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// gzipped returns the gzip form of what write writes.
func gzipped(t *testing.T, write func(w io.Writer)) []byte {
	t.Helper()
	var b bytes.Buffer
	z, err := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	if err != nil {
		t.Fatal(err)
	}
	write(z)
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// rle returns a zstd frame of n blocks. Each block is one byte that is repeated 128 KiB times,
// and takes four bytes in the frame. The window size is 1 KiB << window.
func rle(window byte, n int, bytes ...byte) []byte {
	frame := []byte{0x28, 0xb5, 0x2f, 0xfd, 0, window << 3}
	for i := range n {
		header := uint32(128<<10)<<3 | 1<<1 // size, and the type RLE
		if i == n-1 {
			header |= 1 // the last
		}
		frame = append(frame, byte(header), byte(header>>8), byte(header>>16), bytes[i%len(bytes)])
	}
	return frame
}

// measuredCompact runs compact, and then prints the status of its process, which has the peak memory. The peak in the resource
// usage of a child cannot be used: Linux starts it at the peak of the parent, which depends on the other tests.
func measuredCompact() int {
	code := compact.Program().Main()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s", status)
	return code
}

// peakMemory returns the peak in the output of measuredCompact, in bytes.
func peakMemory(t *testing.T, output []byte) int64 {
	t.Helper()
	_, field, _ := strings.Cut(string(output), "VmHWM:")
	var kib int64
	if _, err := fmt.Sscan(field, &kib); err != nil {
		t.Fatalf("no peak memory in %q: %v", output, err)
	}
	return kib << 10
}

// Compressed input is read as a stream. A small file that unpacks to a large one takes no
// more memory than other inputs, and an error names the line.
func TestADecompressionBombTakesNoMemory(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	if runtime.GOOS != "linux" {
		tier.Missing(t, "only Linux reports the peak memory in /proc")
	}
	const maxMemory = 96 << 20
	blank := append(bytes.Repeat([]byte(" "), 200_000), '\n')
	for name, test := range map[string]struct {
		input []byte
		code  int
		err   string // a part of it
	}{
		"gzip of blank lines": {gzipped(t, func(w io.Writer) {
			for range 500 { // 100 MB
				_, _ = w.Write(blank)
			}
		}), 0, ""},
		"zstd of blank lines":         {rle(10, 200, '\n', '\r'), 0, ""},
		"zstd with a window of 2 GiB": {rle(21, 10, ' '), 6, "line 1: "},
		"zstd of x":                   {rle(10, 2, '\n', 'x'), 6, "line 131073: "},
		"gzip of a gzip":              {gzipped(t, func(w io.Writer) { _, _ = w.Write(gzipped(t, func(w io.Writer) { _, _ = w.Write(blank) })) }), 6, "line 1: "},
		"gzip that is cut off":        {gzipped(t, func(w io.Writer) { _, _ = w.Write(blank) })[:100], 6, "line 1: "},
	} {
		dir := t.TempDir()
		env := []string{"LEDGERFOLD_STORE=" + filepath.Join(dir, "store")}
		if r := try(t, env, "", "compact", "create", "orders"); r.code != 0 {
			t.Fatal(r.err)
		}
		file := filepath.Join(dir, "input")
		if err := os.WriteFile(file, test.input, 0o600); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("measured-compact", "ingest", "orders", file)
		var errs strings.Builder
		cmd.Env, cmd.Stderr = append(os.Environ(), env...), &errs
		output, err := cmd.Output()
		if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
			t.Fatal(err)
		}
		peak := peakMemory(t, output)
		t.Logf("%s: %d bytes, exit %d, at most %d MiB\n%s", name, len(test.input), cmd.ProcessState.ExitCode(), peak>>20, errs.String())
		if cmd.ProcessState.ExitCode() != test.code || !strings.Contains(errs.String(), test.err) || peak > maxMemory {
			t.Errorf("%s: exit %d, want %d and %q; %d MiB\n%s", name, cmd.ProcessState.ExitCode(), test.code, test.err, peak>>20, errs.String())
		}
	}
}
