package tier

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/lockedfile"
)

// Installed returns a folder in the user's cache that a command has filled. There is one folder for each
// list of pins, and the command runs once for it, also if several processes ask. A failure is as for [Missing].
func Installed(t testing.TB, pins []string, command func(folder string) []string) string {
	t.Helper()
	folder, err := Install(t.Context(), pins, command)
	if err != nil {
		Missing(t, "install tools for the test: %v", err)
	}
	return folder
}

// Install is Installed for a program that is not a test.
func Install(ctx context.Context, pins []string, command func(folder string) []string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256([]byte(strings.Join(pins, "\n")))
	folder := filepath.Join(cache, "ledgerfold", fmt.Sprintf("peer-%x", sum[:6]))
	if err := os.MkdirAll(filepath.Dir(folder), 0o755); err != nil {
		return "", err
	}
	unlock, err := lockedfile.MutexAt(folder + ".lock").Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	// Programs know the folder that they were installed in, so it cannot be renamed when it is complete.
	complete := filepath.Join(folder, ".complete")
	if _, err := os.Stat(complete); err == nil {
		return folder, nil
	}
	if err := os.RemoveAll(folder); err != nil {
		return "", err
	}
	words := command(folder)
	if out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput(); err != nil {
		return "", fmt.Errorf("%s: %w\n%s", words[0], err, out)
	}
	return folder, os.WriteFile(complete, nil, 0o644)
}

// Pins returns the lines of a requirements file of Python, without comments.
func Pins(requirements string) (pins []string) {
	for line := range strings.Lines(requirements) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			pins = append(pins, line)
		}
	}
	return pins
}
