package arch_test

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sources returns the Go files and the scripts of tests, by their paths in the repository.
func sources(t *testing.T) map[string]string { return filesWith(t, ".go", ".txtar") }

// filesWith returns the files with some extensions, by their paths in the repository.
func filesWith(t *testing.T, extensions ...string) map[string]string {
	t.Helper()
	root, files := os.DirFS("../../.."), map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && entry.Name()[0] == '.':
			return fs.SkipDir
		case !slices.Contains(extensions, path.Ext(name)):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		files[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// TestNoTestLeavesItsTier: a test that skips by itself would pass unseen in the second tier, and one that calls the
// public helpers would install programs in the first. Skip without a reason is that of rapid, which draws again.
func TestNoTestLeavesItsTier(t *testing.T) {
	forbidden := regexp.MustCompile(`(?m)\b(t|tb|f)\.Skip(f\(|Now\(|\([^)])|testing\.Short\(|\b(pytools|s3servertest)\.[A-Z]\w*\(|^(\[.*\] )?skip( '|$)`)
	helpers := []string{"internal/test/tier", "internal/test/peers", "segments/pytools", "localstack/s3servertest"}
	for name, text := range sources(t) {
		if !strings.Contains(text, `"testing"`) && path.Ext(name) == ".go" || slices.Contains(helpers, path.Dir(name)) {
			continue
		}
		if found := forbidden.FindString(text); found != "" {
			t.Errorf("%s has %q; use internal/test/tier or internal/test/peers", name, found)
		}
	}
}

// Without a fixed seed, the test command of the README could pass and fail on the same commit.
func TestEveryPackageWithPropertiesFixesItsSeed(t *testing.T) {
	hasProperties := regexp.MustCompile(`(?m)^(import |\t)"(pgregory\.net/rapid|.*/internal/test/tabletest)"$`)
	fixesSeed := regexp.MustCompile(`(?m)^func init\(\) \{ tier\.(FixSeed|FewerChecks)\(\) \}$`)
	examples, isSeeded := map[string]string{}, map[string]bool{}
	for name, text := range sources(t) {
		if !strings.HasSuffix(name, "_test.go") {
			continue
		}
		if hasProperties.MatchString(text) {
			examples[path.Dir(name)] = name
		}
		if fixesSeed.MatchString(text) {
			isSeeded[path.Dir(name)] = true
		}
	}
	if len(examples) == 0 {
		t.Fatal("found no package with properties")
	}
	for folder, name := range examples {
		if !isSeeded[folder] {
			t.Errorf("%s can draw random cases; add func init() { tier.FixSeed() } to the tests of its package", name)
		}
	}
}

func TestNoGoFileNamesAPathAboveTheProject(t *testing.T) {
	upward := regexp.MustCompile(`"(\.\./[^"]*)"`)
	for name, text := range sources(t) {
		for _, m := range upward.FindAllStringSubmatch(text, -1) {
			if path.Ext(name) == ".go" && !filepath.IsLocal(path.Join(path.Dir(name), m[1])) {
				t.Errorf("%s names %s", name, m[1])
			}
		}
	}
}

// A program that skipped fsync would lose acknowledged data in a power failure, and no test could notice.
func TestOnlyTestsSkipFsync(t *testing.T) {
	skips := regexp.MustCompile(`\b(fsync\.SkipInTests|tier\.Economize)\b`)
	for name, text := range sources(t) {
		mayCall := strings.HasSuffix(name, "_test.go") || slices.Contains([]string{"internal/test/tier", "internal/test/warm"}, path.Dir(name))
		testsDurability := path.Dir(name) == "objstore/file"
		if found := skips.FindString(text); found != "" && (!mayCall || testsDurability) {
			t.Errorf("%s calls %s", name, found)
		}
	}
}
