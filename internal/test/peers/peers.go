// Package peers gives tests the real programs that Ledgerfold works with, in pinned versions. Each function
// puts its test into the second tier (see package tier), and installs the peer in the user's cache on first use.
// Spark, Trino, Airflow, Kubernetes, PowerShell and older releases of PostgreSQL put it into the third tier, so ask for them in a
// subtest if the test also has cheaper parts.
package peers

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/localstack/s3server"
	"github.com/ledgerfold/ledgerfold/localstack/s3servertest"
	"github.com/ledgerfold/ledgerfold/segments/pytools"
)

// S3 starts an S3 server for the rest of the test.
func S3(t testing.TB) *s3server.Server {
	t.Helper()
	tier.Second(t)
	return s3servertest.Start(t)
}

// PythonPath returns a folder for PYTHONPATH with the packages of segments/pytools/requirements.txt.
func PythonPath(t *testing.T) string {
	t.Helper()
	tier.Second(t)
	return pytools.Folder(t)
}

// Python returns a command of a Python that has the packages of [PythonPath]. It ends with the test.
func Python(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "python3", args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+PythonPath(t))
	return cmd
}

// Spark returns the words that start a Python with Apache Spark.
func Spark(t *testing.T) []string {
	t.Helper()
	tier.Third(t)
	return pytools.Spark(t)
}

// Spark3 returns a folder with the oldest Spark that must read the tables, and the old Python and Java that it needs.
func Spark3(t *testing.T) string {
	t.Helper()
	tier.Third(t)
	const install = `micromamba create --yes --quiet --channel conda-forge --prefix "$1" python=3.11 pip openjdk==17.0.18 &&
		"$1/bin/python3" -m pip install --quiet --no-compile pyspark==3.5.6`
	return tier.Installed(t, []string{install}, func(folder string) []string { return []string{"sh", "-c", install, "sh", folder} })
}

// Trino returns a folder with Java in bin, and a server of Trino in opt/trino-server.
func Trino(t *testing.T) string {
	t.Helper()
	tier.Third(t)
	return pytools.Programs(t, "trino-server==434")
}

// ClickHouse returns a folder for PYTHONPATH with ClickHouse as a library.
func ClickHouse(t *testing.T) string {
	t.Helper()
	tier.Second(t)
	return pytools.Install(t, "chdb==4.6.0", "chdb-core==26.12.0")
}

//go:embed airflow.txt
var airflow string

// Airflow returns a folder for PYTHONPATH with Apache Airflow.
func Airflow(t *testing.T) string {
	t.Helper()
	tier.Third(t)
	return pytools.Install(t, tier.Pins(airflow)...)
}

// Kubernetes returns a folder with the programs of a control plane, kubectl and jq.
func Kubernetes(t *testing.T) string {
	t.Helper()
	tier.Third(t)
	return programs(t, "etcd==3.4.16", "jq==1.8.2", "kubernetes-client==1.34.3", "kubernetes-server==1.34.3")
}

// The oldest and the newest release of PostgreSQL that are tested.
const (
	OldestPostgres = "14.23"
	NewestPostgres = "18.6"
)

// Postgres returns a folder with the programs of the newest PostgreSQL.
func Postgres(t *testing.T) string {
	t.Helper()
	return postgresRelease(t, NewestPostgres)
}

func postgresRelease(t *testing.T, release string) string {
	t.Helper()
	if release != NewestPostgres {
		tier.Third(t)
	}
	return programs(t, "postgresql=="+release)
}

// Shell returns the path of bash, fish, pwsh or zsh.
func Shell(t *testing.T, name string) string {
	t.Helper()
	if name == "pwsh" {
		tier.Third(t)
		return filepath.Join(programs(t, "powershell==7.6.6"), name)
	}
	return filepath.Join(programs(t, "bash==5.2.37", "fish==4.6.0", "zsh==5.9"), name)
}

func programs(t *testing.T, pins ...string) string {
	t.Helper()
	tier.Second(t)
	return filepath.Join(pytools.Programs(t, pins...), "bin")
}
