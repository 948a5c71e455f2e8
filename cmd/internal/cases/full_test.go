package cases

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// smallDisk mounts a disk of some MiB.
func smallDisk(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=24m", "none", dir).CombinedOutput(); err != nil {
		tier.Missing(t, "a disk cannot be mounted here: %v\n%s", err, out)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
			t.Errorf("umount: %v\n%s", err, out)
		}
	})
	return dir
}

// fill writes files until not one byte is left.
func fill(t *testing.T, dir string) {
	t.Helper()
	f, err := os.CreateTemp(dir, "other")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for block := make([]byte, 4096); err == nil; {
		_, err = f.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

// All space of a disk is used, by a store and by others.
func TestAFullDiskCanBeEmptied(t *testing.T) {
	tier.Slow(t)
	if os.Geteuid() != 0 {
		tier.RunAs(t, 0) // to mount a disk
		return
	}
	dir := smallDisk(t)
	env := []string{"LEDGERFOLD_STORE=" + filepath.Join(dir, "store")}
	var lines strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&lines, `{"key":"%d","value":"%x"}`+"\n", i, rand.Uint64())
	}
	run := func(want int, words ...string) {
		t.Helper()
		if r := try(t, env, lines.String(), words...); r.code != want {
			t.Fatalf("%q: exit %d, want %d\n%s", words, r.code, want, r.err)
		}
	}
	for _, topic := range []string{"orders", "clients"} {
		run(0, "compact", "create", topic)
		run(0, "compact", "ingest", topic)
		run(0, "compact", "ingest", topic)
		run(0, "compact", "run", topic)
	}
	run(0, "compact", "tag", "orders", "backup")
	fill(t, dir)
	run(1, "compact", "ingest", "orders")
	for _, words := range [][]string{
		{"tag", "orders", "backup", "--delete"}, {"set", "orders", "retention=0s"}, {"trim", "orders"}, {"gc", "orders", "--keep-age", "0s"},
	} {
		run(0, append([]string{"compact"}, words...)...)
	}
	fill(t, dir)
	run(1, "compact", "create", "more")
	run(0, "compact", "delete", "clients")
	run(0, "compact", "create", "more")
	run(0, "compact", "verify", "orders")
}
