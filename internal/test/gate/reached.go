package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// pkg is a package with its tests. Paths are relative to the top of the repository, and have slashes.
type pkg struct {
	folder      string
	imports     []string // the folders that its source imports
	testImports []string
	hasTests    bool
	reads       []string // the beginnings of paths that its tests name, such as a page of the docs; "" is the whole repository
}

// reached returns the folders of the packages whose tests can be affected by changes to some files. It errs on the side of more.
func reached(packages []pkg, changed []string) (folders []string) {
	change := classify(packages, changed)
	affected := change.sources
	for hasGrown := true; hasGrown; {
		hasGrown = false
		for _, p := range packages {
			if !affected[p.folder] && slices.ContainsFunc(p.imports, affected.has) {
				affected[p.folder] = true
				hasGrown = true
			}
		}
	}
	for _, p := range packages {
		importsChange := affected[p.folder] || slices.ContainsFunc(p.testImports, affected.has)
		readsChange := slices.ContainsFunc(changed, p.mayRead)
		if p.hasTests && (change.reachesAll || change.tests[p.folder] || importsChange || readsChange) {
			folders = append(folders, p.folder)
		}
	}
	return folders
}

func (p pkg) mayRead(file string) bool {
	return slices.ContainsFunc(p.reads, func(prefix string) bool { return strings.HasPrefix(file, prefix) })
}

type folderSet map[string]bool

func (s folderSet) has(folder string) bool { return s[folder] }

// change says what kinds of files have changed.
type change struct {
	sources, tests folderSet // the packages with changed source or data, and those with changed tests
	reachesAll     bool      // go.mod, the gate, the versions of peers, or a file whose readers are unknown
}

func classify(packages []pkg, changed []string) change {
	c := change{sources: folderSet{}, tests: folderSet{}}
	for _, file := range changed {
		owner, _, isTestData := strings.Cut("./"+file, "/testdata/")
		switch {
		case isTestData:
			c.sources[path.Clean(owner)] = true // a helper may embed it
		case strings.HasSuffix(file, "_test.go"):
			c.tests[path.Dir(file)] = true
		case strings.HasPrefix(file, "internal/test/warm/client/"): // package warm builds it, and does not import it
			c.sources["internal/test/warm"] = true
		case path.Ext(file) == ".go" || path.Ext(file) == ".s":
			c.sources[path.Dir(file)] = true
		case path.Ext(file) == ".md": // tests name the pages that they read
		default:
			c.reachesAll = true
		}
	}
	for folder := range c.sources {
		if !slices.ContainsFunc(packages, func(p pkg) bool { return p.folder == folder }) {
			c.reachesAll = true // a package that is gone, or another module
		}
	}
	return c
}

// printReached prints the packages that the changes since a commit reach, including changes that are not committed.
func printReached(out io.Writer, top, commit string) error {
	changed, err := output(top, "git", "diff", "-z", "--name-only", "--no-renames", "--merge-base", commit, "--")
	if err != nil {
		return err
	}
	added, err := output(top, "git", "ls-files", "-z", "--others", "--exclude-standard")
	if err != nil {
		return err
	}
	packages, err := listPackages(top)
	if err != nil {
		return err
	}
	files := strings.FieldsFunc(string(changed)+string(added), func(r rune) bool { return r == 0 })
	for _, folder := range reached(packages, files) {
		fmt.Fprintln(out, strings.TrimSuffix("./"+folder, "/."))
	}
	return nil
}

// pathLiteral matches a string that begins like a relative path, up to its first wildcard. A lone ".." counts only where a
// path is joined, because tests of names use it too.
var pathLiteral = regexp.MustCompile(`"([\w.-]+/[\w./-]*\w[\w./-]*|(?:\.\./)+\.\./?|\w+\.md)["*]|Join\("(\.\.)"`)

// pathsIn returns the paths that the source of a test in a folder names, relative to the top.
func pathsIn(source []byte, folder string) (paths []string) {
	for _, match := range pathLiteral.FindAllSubmatch(source, -1) {
		named := path.Join(folder, string(match[1])+string(match[2]))
		if named == "." {
			named = ""
		}
		paths = append(paths, named)
	}
	return paths
}

func listPackages(top string) (packages []pkg, _ error) {
	listing, err := output(top, "go", "list", "-json=ImportPath,Dir,Module,Imports,TestImports,XTestImports,TestGoFiles,XTestGoFiles", "./...")
	if err != nil {
		return nil, err
	}
	for decoder := json.NewDecoder(bytes.NewReader(listing)); decoder.More(); {
		var listed struct {
			ImportPath, Dir                    string
			Module                             struct{ Path string }
			Imports, TestImports, XTestImports []string
			TestGoFiles, XTestGoFiles          []string
		}
		if err := decoder.Decode(&listed); err != nil {
			return nil, fmt.Errorf("read the output of go list: %w", err)
		}
		inModule := func(paths ...string) (folders []string) {
			for _, importPath := range paths {
				if rest, isOurs := strings.CutPrefix(importPath+"/", listed.Module.Path+"/"); isOurs {
					folders = append(folders, path.Clean(rest))
				}
			}
			return folders
		}
		testFiles := slices.Concat(listed.TestGoFiles, listed.XTestGoFiles)
		p := pkg{
			folder: inModule(listed.ImportPath)[0], hasTests: len(testFiles) > 0,
			imports: inModule(listed.Imports...), testImports: inModule(slices.Concat(listed.TestImports, listed.XTestImports)...),
		}
		for _, name := range testFiles {
			text, err := os.ReadFile(filepath.Join(listed.Dir, name))
			if err != nil {
				return nil, err
			}
			p.reads = append(p.reads, pathsIn(text, p.folder)...)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

func output(folder string, words ...string) ([]byte, error) {
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.Stderr = folder, os.Stderr
	text, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", words[0], words[1], err)
	}
	return text, nil
}
