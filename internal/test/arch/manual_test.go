package arch_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// glob returns the files of the repository that match some patterns, each of which must match one.
func glob(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := filepath.Glob("../../../" + pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		files = append(files, found...)
	}
	return files
}

func textOf(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Error(err)
	}
	return string(text)
}

// anchorsOf returns the anchors that GitHub gives to the headings of a page.
func anchorsOf(page string) (anchors []string) {
	punctuation := regexp.MustCompile(`[^\pL\d_ -]`)
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)`).FindAllStringSubmatch(page, -1) {
		anchors = append(anchors, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading[1]), ""), " ", "-"))
	}
	return anchors
}

func TestEveryLinkOfTheManualHasATarget(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#: ]*)(?:#([^)]*))?\)`)
	for _, page := range glob(t, "*.md", "docs/*.md", "docs/*/*.md") {
		for _, m := range link.FindAllStringSubmatch(textOf(t, page), -1) {
			target, anchor := page, m[2]
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			if _, err := os.Stat(target); err != nil || anchor != "" && !slices.Contains(anchorsOf(textOf(t, target)), anchor) {
				t.Errorf("%s: the link %s has no target", page, m[0][1:])
			}
		}
	}
}

func TestHelpTextsAndErrorsNameExistingPages(t *testing.T) {
	name := regexp.MustCompile(`docs/[a-z/-]+\.md`)
	for _, file := range glob(t, "*.go", "*/*.go", "*/*/*.go", "*/*/*/*.go", "*/*/*/*/*.go", "deploy/*.*") {
		for _, page := range name.FindAllString(textOf(t, file), -1) {
			if _, err := os.Stat("../../../" + page); err != nil {
				t.Errorf("%s names %s, which does not exist", file, page)
			}
		}
	}
}

func TestTheGuidesStayShort(t *testing.T) {
	words := 0
	for _, page := range glob(t, "README.md", "docs/*.md") {
		words += len(strings.Fields(textOf(t, page)))
	}
	if words > 20_000 {
		t.Errorf("the README and the guides have %d words, want at most 20,000; move details to docs/reference", words)
	}
}
