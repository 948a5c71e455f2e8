package pipeline

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/blocking"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"

	"github.com/ledgerfold/ledgerfold/internal/util/commandline"
)

// DefaultFile is the sync file that commands look for in the current folder.
const DefaultFile = commandline.DefaultFile

// storeLine matches the top-level key store with its value, which may be in the next line.
var storeLine = lazy.Regexp(`(?m)^\x{FEFF}?["']?store["']? *:(?:\s*\n )?.*`)

// StoreOf returns the store that a sync of a file would use, or "" if the file names none. It ignores the rest of the
// file, so that a reader does not need the secrets of the sources, and works while somebody edits them. Errors are those of Read.
func StoreOf(ctx context.Context, name string) (string, error) {
	body, err := readBody(ctx, name)
	if err != nil {
		return "", err
	}
	whole := &document{name: name}
	root := whole.parse(body)
	if root == nil {
		root = new(document).parse(bytes.Join(storeLine().FindAll(body, -1), []byte("\n")))
	}
	if root == nil {
		return "", whole.err()
	}
	d := &document{name: name, getenv: os.Getenv, secrets: make(map[string]string)}
	store, isNamed := lookUp(d.entries(withStoreOnly(root), "the file"), "store")
	if !isNamed {
		return "", d.err()
	}
	address := source.InFolder(folderOf(name), d.text(store))
	return address, d.err()
}

// readBody returns the text of a sync file.
func readBody(ctx context.Context, name string) ([]byte, error) {
	body, err := blocking.Call(ctx, func() ([]byte, error) {
		file, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		return io.ReadAll(io.LimitReader(file, maxFileBytes+1)) // Parse refuses the byte too many
	})
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return body, err
}

// withStoreOnly returns a mapping without the keys that cannot name the store.
func withStoreOnly(root *yaml.Node) *yaml.Node {
	kept := *root
	kept.Content = nil
	for pair := range slices.Chunk(root.Content, 2) {
		if pair[0].Value == "store" || pair[0].Value == "<<" {
			kept.Content = append(kept.Content, pair...)
		}
	}
	return &kept
}

// HasMistake reports whether any sync would refuse a file, whatever the variables that are not set here. It is false if the file cannot
// be read. flags are those of ParseOptions.
func HasMistake(ctx context.Context, name string, flags []string) bool {
	mistakesWith := func(unset string) []string {
		getenv := func(variable string) string { return cmp.Or(os.Getenv(variable), unset) }
		_, err := Read(ctx, name, ParseOptions{Getenv: getenv, Flags: flags})
		if !errors.Is(err, ErrFile) {
			return nil
		}
		return strings.Split(err.Error(), "\n")[1:]
	}
	others := mistakesWith("value-of-a-variable")
	return slices.ContainsFunc(mistakesWith(""), func(mistake string) bool { return slices.Contains(others, mistake) })
}
