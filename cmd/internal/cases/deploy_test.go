package cases

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/ledgerfold/ledgerfold/internal/test/warm"
)

// The files in deploy are valid YAML. Their commands, flags and variables exist.
func TestTheExamplesInDeployAreValid(t *testing.T) {
	help := func(command string) string {
		out, err := exec.Command(warm.Program("compact"), "help", command).CombinedOutput()
		if err != nil {
			t.Errorf("compact help %s: %v\n%s", command, err, out)
		}
		return string(out)
	}
	files, err := filepath.Glob(filepath.Join(module, "deploy", "*.yaml"))
	if err != nil || len(files) < 4 {
		t.Fatalf("found %q, %v", files, err)
	}
	files = append(files, filepath.Join(module, "deploy", "airflow_dag.py"))
	commands := regexp.MustCompile(`\bcompact"?,? "?([a-z]+)\b([^|&;)\n]*)`) // in a shell, or in a list of YAML or Python
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for d := yaml.NewDecoder(bytes.NewReader(text)); filepath.Ext(file) == ".yaml"; {
			var document map[string]any
			if err := d.Decode(&document); errors.Is(err, io.EOF) {
				break
			} else if err != nil || len(document) == 0 {
				t.Fatalf("%s: %d fields, %v", file, len(document), err)
			}
		}
		found := commands.FindAllStringSubmatch(string(text), -1)
		for _, command := range found {
			known := help(command[1])
			for _, flag := range regexp.MustCompile(`--[a-z-]+`).FindAllString(command[2], -1) {
				if !strings.Contains(known, flag+" ") {
					t.Errorf("%s: compact %s has no %s", file, command[1], flag)
				}
			}
		}
		known := help("run") + help("serve")
		for _, variable := range regexp.MustCompile(`LEDGERFOLD_[A-Z_]+`).FindAllString(string(text), -1) {
			flag := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, "LEDGERFOLD_"), "_", "-"))
			if !regexp.MustCompile(`(?m)^  --` + flag + `[ ,]`).MatchString(known) {
				t.Errorf("%s: there is no %s", file, variable)
			}
		}
	}
}
