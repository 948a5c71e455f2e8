package program

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
)

var errNoStore = Usagef("no store is given").WithHint("add --store FOLDER or --store s3://bucket/prefix, set LEDGERFOLD_STORE, " +
	"or work in a folder whose ledgerfold.yaml names a store; `compact init SOURCE` writes that file")

// StoreAddress returns the address in --store, in the file of --sync, in the variable of --store, or else in the default sync file.
// Afterwards the flag has it.
func (s *Session) StoreAddress(ctx context.Context) (string, error) {
	if s.IsTyped("sync") && !s.IsTyped("store") && !s.hasReadSync {
		s.hasReadSync = true
		if err := s.takeStoreOf(ctx, s.Flags.String("sync")); err != nil {
			return "", err
		}
	}
	if address := s.Flags.String("store"); address != "" {
		return address, nil
	}
	address, err := defaultStore(ctx)
	if err != nil {
		return "", err
	}
	if address == "" {
		return "", errNoStore
	}
	if HasEmptyStoreVariable() {
		return "", Usagef("LEDGERFOLD_STORE is set but empty").
			WithHint("give it a value, or unset it to use the store of %s. Nothing was done", commandline.DefaultFile)
	}
	return address, s.Flags.Set("store", address)
}

// takeStoreOf gives the flag the store of a sync file, if that names one. A pipe can be read only once, so it is left to its command.
func (s *Session) takeStoreOf(ctx context.Context, name string) error {
	info, err := os.Stat(name)
	if err != nil {
		return Missing(err)
	}
	if !info.Mode().IsRegular() {
		return nil
	}
	address, err := syncfile.StoreOf(ctx, name)
	if err != nil || address == "" {
		return err
	}
	return s.Flags.Set("store", address)
}

// HasEmptyStoreVariable reports whether LEDGERFOLD_STORE is set to nothing. A script that does so by mistake
// must not act on the store of whichever folder it runs in.
func HasEmptyStoreVariable() bool {
	value, isSet := os.LookupEnv(variableOf("store"))
	return isSet && value == ""
}

// defaultStore returns the store of the default sync file, or "" if there is none.
func defaultStore(ctx context.Context) (string, error) {
	if info, err := os.Stat(commandline.DefaultFile); err != nil || !info.Mode().IsRegular() {
		return "", nil
	}
	address, err := syncfile.StoreOf(ctx, commandline.DefaultFile)
	if err != nil {
		return "", fmt.Errorf("find the store: %w", err)
	}
	return address, nil
}

// CheckStoreVariable returns an error if LEDGERFOLD_STORE names another store than address, which is that of the default
// sync file. A sync prefers its file and all other commands prefer the variable, so they would not see the same topics.
func CheckStoreVariable(address string) error {
	variable := os.Getenv(variableOf("store"))
	if variable == "" || IsSameStore(variable, address) {
		return nil
	}
	return Usagef("the store of %s is %s, but LEDGERFOLD_STORE makes other commands use %s", commandline.DefaultFile, address, variable).
		WithHint("unset the variable, or choose one of the two with --store")
}

func canonicalStore(address string) string {
	address = strings.TrimPrefix(address, "file://")
	if source.Address.MatchString(address) {
		return strings.TrimSuffix(address, "/")
	}
	folder, _ := filepath.Abs(address) // without a current folder, the sync file was not found
	if resolved, err := filepath.EvalSymlinks(folder); err == nil {
		return resolved
	}
	if parent := filepath.Dir(folder); parent != folder { // the first sync creates the folder
		return filepath.Join(canonicalStore(parent), filepath.Base(folder))
	}
	return folder
}

// IsSameStore reports whether two addresses name one store.
func IsSameStore(a, b string) bool { return canonicalStore(a) == canonicalStore(b) }
