package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestADiffReachesImportersAndReaders(t *testing.T) {
	top := t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(top, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	git := func(words ...string) {
		settings := []string{"git", "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}
		if _, err := output(top, append(settings, words...)...); err != nil {
			t.Fatal(err)
		}
	}
	const up = ".." + "/" // in two parts, or the architecture test would take it for a path of this test
	for name, text := range map[string]string{
		"go.mod":                "module example.com/m\n",
		"top_test.go":           `package m; import _ "example.com/m/middle"; const page = "pages/top.md"`,
		"low/low.go":            "package low",
		"low/low_test.go":       `package low; const name = ".."`,
		"middle/middle.go":      `package middle; import _ "example.com/m/low"`,
		"helper/helper.go":      "package helper",
		"helper/testdata/input": "",
		"user/user_test.go":     `package user_test; import _ "example.com/m/helper"; const pages = "` + up + `pages/user/*.md"`,
		"a/walker/walk_test.go": `package walker; const top = "` + up + `.."`,
		"gone/gone.go":          "package gone",
	} {
		write(name, text)
	}
	git("init", "-q")
	git("add", ".")
	git("commit", "-qm", "Begin")

	const all = ". ./a/walker ./low ./user"
	for _, test := range []struct{ file, text, want string }{
		{"low/new.go", "package low", ". ./a/walker ./low"},
		{"low/low_test.go", "package low", "./a/walker ./low"},
		{"helper/testdata/input", "other", "./a/walker ./user"},
		{"pages/top.md", "text", ". ./a/walker"},
		{"pages/user/page.md", "text", "./a/walker ./user"},
		{"go.mod", "module example.com/m\n\n", all},
		{"gone/gone.go", "", all},
		{"", "", ""},
	} {
		switch {
		case test.text != "":
			write(test.file, test.text)
		case test.file != "":
			git("rm", "-q", test.file)
		}
		var printed strings.Builder
		if err := printReached(&printed, top, "HEAD"); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(strings.Fields(printed.String()), " "); got != test.want {
			t.Errorf("a change to %q reaches %q, want %q", test.file, got, test.want)
		}
		git("reset", "-q", "--hard")
		git("clean", "-qfd")
	}
}
