package pytools

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func init() {
	if tier.IsSwitchedOn() {
		pinInterpreter()
		cacheBytecode()
	}
}

// cacheBytecode makes Python keep what it compiles in the user's cache. Packages are installed without bytecode, and
// container images often forbid writing it, so each start would compile all its imports again.
func cacheBytecode() {
	cache, err := os.UserCacheDir()
	if err != nil {
		return // the first test that installs a package reports it
	}
	_ = os.Unsetenv("PYTHONDONTWRITEBYTECODE")
	_ = os.Setenv("PYTHONPYCACHEPREFIX", filepath.Join(cache, "ledgerfold", "bytecode"))
}

// pinInterpreter puts the interpreter of the repository at the front of PATH. A version manager such as pyenv chooses the
// interpreter by the working directory. Tests install packages inside the repository, where .python-version applies, and
// use them in temporary folders, where it does not.
func pinInterpreter() {
	if !isScript("python3") {
		return
	}
	interpreter, err := exec.Command("python3", "-c", "import sys; print(sys.executable, end='')").Output()
	if err != nil {
		return // the first test that needs Python reports it
	}
	_ = os.Setenv("PATH", filepath.Dir(string(interpreter))+string(filepath.ListSeparator)+os.Getenv("PATH"))
}

// isScript reports whether a command is a script, as the shims of version managers are.
func isScript(command string) bool {
	path, err := exec.LookPath(command)
	if err != nil {
		return false
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	start := make([]byte, 2)
	_, _ = file.Read(start)
	return bytes.Equal(start, []byte("#!"))
}
