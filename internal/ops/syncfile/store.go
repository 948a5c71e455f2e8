package syncfile

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/blocking"
)

// StoreOf returns the store that a sync of a file would use, or "" if the file names none. Errors are those of ValueOf.
func StoreOf(ctx context.Context, name string) (string, error) {
	address, err := ValueOf(ctx, name, "store")
	if address == "" {
		return "", err
	}
	return source.InFolder(FolderOf(name), address), err
}

// ValueOf returns the value of a key at the top of a file, or "". It ignores the rest of the file, so that a reader does not need the
// secrets of the sources, and works while somebody edits them. Errors are those of ReadBody, and ErrFile.
func ValueOf(ctx context.Context, name, key string) (string, error) {
	body, err := ReadBody(ctx, name)
	if err != nil {
		return "", err
	}
	whole := &Document{name: name}
	root := whole.Parse(body)
	if root == nil {
		line := regexp.MustCompile(`(?m)^\x{FEFF}?["']?` + key + `["']? *:(?:\s*\n )?.*`) // the value may be in the next line
		root = new(Document).Parse(bytes.Join(line.FindAll(body, -1), []byte("\n")))
	}
	if root == nil {
		return "", whole.Err()
	}
	d := NewDocument(name, os.Getenv)
	entry, isNamed := LookUp(d.Entries(withOnly(root, key), "the file"), key)
	if !isNamed {
		return "", d.Err()
	}
	value := d.Text(entry)
	return value, d.Err()
}

// ReadBody returns the text of a sync file, which can be a pipe. Errors are those of os.ReadFile, and the cause of ctx.
func ReadBody(ctx context.Context, name string) ([]byte, error) {
	body, err := blocking.Call(ctx, func() ([]byte, error) {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		return io.ReadAll(io.LimitReader(file, MaxFileBytes+1)) // Parse refuses the byte too many
	})
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return body, err
}

// withOnly returns a mapping without the keys that cannot give one key its value.
func withOnly(root *yaml.Node, key string) *yaml.Node {
	kept := *root
	kept.Content = nil
	for pair := range slices.Chunk(root.Content, 2) {
		if pair[0].Value == key || pair[0].Value == "<<" {
			kept.Content = append(kept.Content, pair...)
		}
	}
	return &kept
}

// FolderOf returns the folder of a file without symbolic links. Inputs are known by their paths, which must not
// depend on the way by which a shell has come there.
func FolderOf(name string) string {
	folder := filepath.Dir(name)
	if folder == "/dev" || folder == "/dev/fd" { // a pipe
		folder = "."
	}
	written, _ := filepath.Abs(folder)
	if resolved, err := filepath.EvalSymlinks(written); err == nil && resolved != written {
		return resolved
	}
	return folder
}
