package readdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// mixedFolder has names of each kind, and more than one call of getdents returns.
func mixedFolder(t *testing.T) string {
	dir := t.TempDir()
	errs := []error{os.Mkdir(dir+"/folder", 0o700), os.Symlink("folder", dir+"/link"), unix.Mkfifo(dir+"/pipe", 0o600)}
	for i := range 200 {
		errs = append(errs, os.WriteFile(filepath.Join(dir, fmt.Sprint(i, strings.Repeat("x", i), "\xff")), nil, 0o600))
	}
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestEachFindsWhatTheStandardLibraryFinds(t *testing.T) {
	dir := mixedFolder(t)
	for _, path := range []string{dir, dir + "/", dir + "/folder", dir + "/link", dir + "/pipe", dir + "/missing"} {
		got, want := map[string]Kind{}, map[string]Kind{}
		err := Each(path, func(name []byte, kind Kind) { got[string(name)] = kind })
		entries, wantErr := os.ReadDir(path)
		for _, e := range entries {
			want[e.Name()] = kindOf(e.Type())
		}
		if !maps.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) || errors.Is(err, fs.ErrNotExist) != errors.Is(wantErr, fs.ErrNotExist) {
			t.Errorf("%s: %d names and error %v, want %d and %v", path, len(got), err, len(want), wantErr)
		}
	}
}

func TestKindsThatTheFileSystemDoesNotTellAreLookedUp(t *testing.T) {
	var records []byte
	for _, name := range []string{".", "folder", "link", "removed", "0\xff"} {
		const lengthAt, nameAt, length = 16, 19, 32
		record := make([]byte, length) // its type is DT_UNKNOWN
		binary.NativeEndian.PutUint16(record[lengthAt:], length)
		copy(record[nameAt:], name)
		records = append(records, record...)
	}
	got := map[string]Kind{}
	err := visitRecords(mixedFolder(t), records, func(name []byte, kind Kind) { got[string(name)] = kind })
	if want := (map[string]Kind{"folder": Folder, "link": Other, "0\xff": Regular}); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v and error %v, want %v", got, err, want)
	}
}
