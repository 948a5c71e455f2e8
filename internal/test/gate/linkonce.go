package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// linkOnce runs a tool for "go test -toolexec". Go caches no test programs, so each tier would link the same ones again.
// This keeps a linked program in a folder, and gives it to the next tier that asks for it. Without hard links, or if the
// folder is on another file system, the linker just runs again.
func linkOnce(folder, tool string, args []string) error {
	output, buildID := linkerOutput(tool, args)
	if buildID == "" {
		return runTool(tool, args)
	}
	kept := filepath.Join(folder, fmt.Sprintf("%x.test", sha256.Sum256([]byte(buildID))))
	if os.Rename(kept, output) == nil {
		return nil
	}
	if err := runTool(tool, args); err != nil {
		return err
	}
	_ = os.Link(output, kept)
	return nil
}

func runTool(tool string, args []string) error {
	cmd := exec.Command(tool, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	return cmd.Run()
}

// linkerOutput returns the file that a run of the linker writes, and its build id, which is a hash of all inputs and flags.
// Both are empty for any other command.
func linkerOutput(tool string, args []string) (file, buildID string) {
	outputFlag := slices.Index(args, "-o")
	if filepath.Base(tool) != "link" || outputFlag < 0 || outputFlag+1 == len(args) {
		return "", ""
	}
	for _, arg := range args {
		if id, isID := strings.CutPrefix(arg, "-buildid="); isID {
			buildID = id // the last one counts
		}
	}
	return args[outputFlag+1], buildID
}
