package pagetest

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// OfflineEnv returns variables, including a new HOME, with which python3 runs unchanged snippets without leaving
// this machine. DuckDB has its extensions and may not download others. AWS clients have keys that no server accepts, so
// they never look for a metadata service, and their default endpoint is a closed port. A test appends its own values.
func OfflineEnv(t *testing.T) []string {
	t.Helper()
	tools, home := peers.PythonPath(t), t.TempDir()
	const startup = "import duckdb\nduckdb.execute('set autoinstall_known_extensions = false')\n"
	if err := errors.Join(installExtensions(tools, home), os.WriteFile(filepath.Join(home, "sitecustomize.py"), []byte(startup), 0o644)); err != nil {
		t.Fatal(err)
	}
	closed := "http://" + peers.FreeAddress(t)
	return []string{
		"HOME=" + home, "PYTHONPATH=" + home + string(os.PathListSeparator) + tools, "PYTHONUTF8=1",
		"AWS_ACCESS_KEY_ID=WRONGKEY", "AWS_SECRET_ACCESS_KEY=wrong-secret", "AWS_ENDPOINT_URL=" + closed,
		"AWS_EC2_METADATA_DISABLED=true", "AWS_EC2_METADATA_SERVICE_ENDPOINT=" + closed, "AWS_METADATA_ENDPOINT=" + closed,
	}
}
