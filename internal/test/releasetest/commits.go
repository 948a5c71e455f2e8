package releasetest

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// TablePage has the only table that maps the versions of releases to their commits.
const TablePage = "docs/reference/upgrading.md"

// TableRow matches the version and the commit in a row of that table.
var TableRow = regexp.MustCompile("(?m)^\\| (\\d+\\.\\d+\\.\\d+) \\| `([0-9a-f]{7,40})` \\|")

// Commits returns the commit of each release by its version. top is the folder of the repository.
func Commits(t *testing.T, top string) map[string]string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(top, TablePage))
	must(t, err)
	commits := make(map[string]string)
	for _, row := range TableRow.FindAllStringSubmatch(string(page), -1) {
		commits[row[1]] = row[2]
	}
	return commits
}

func commitOf(t *testing.T, top, release string) string {
	t.Helper()
	commit, isListed := Commits(t, top)[release]
	if !isListed {
		t.Fatalf("%s has no commit of release %s", TablePage, release)
	}
	return commit
}
