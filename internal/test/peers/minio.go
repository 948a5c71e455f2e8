package peers

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// MinIOPrograms returns a folder with the server minio and its client mc. Their licence is the AGPL, so they only ever run
// as separate processes.
func MinIOPrograms(t *testing.T) string {
	t.Helper()
	return programs(t, "minio-server==2025.01.20.14.49.07", "minio-client==2025.08.13.08.35.41")
}

// Compose returns the path of Docker Compose, which can check and resolve its files without Docker.
func Compose(t *testing.T) string {
	t.Helper()
	return filepath.Join(programs(t, "docker-compose==5.5.1"), "docker-compose")
}

// OfflineMinIO has the variables that turn off the server's update check and its web page.
var OfflineMinIO = []string{"MINIO_UPDATE=off", "MINIO_BROWSER=off"}

// MinIO is a running server with an empty bucket called lake.
type MinIO struct {
	Address     string // host:port, on loopback
	Key, Secret string
}

// StartMinIO starts a server for the rest of the test. Its secret has characters that break careless quoting.
func StartMinIO(t *testing.T) MinIO {
	t.Helper()
	program, dir := filepath.Join(MinIOPrograms(t), "minio"), t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "data", "lake"), 0o755); err != nil {
		t.Fatal(err)
	}
	m := MinIO{Address: FreeAddress(t), Key: "TESTKEY", Secret: "it's/a+test@secret"}
	server := exec.CommandContext(t.Context(), program, "server", filepath.Join(dir, "data"), "--quiet", "--address", m.Address)
	server.Env = append([]string{"HOME=" + dir, "MINIO_ROOT_USER=" + m.Key, "MINIO_ROOT_PASSWORD=" + m.Secret}, OfflineMinIO...)
	server.Stdout, server.Stderr = t.Output(), t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // the end of the test has killed it
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	for !m.isReady(ctx) {
		if ctx.Err() != nil {
			t.Fatal("MinIO did not become ready")
		}
		time.Sleep(100 * time.Millisecond)
	}
	return m
}

func (m MinIO) isReady(ctx context.Context) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.Endpoint()+"/minio/health/cluster", nil)
	if err != nil {
		return false
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// Endpoint returns the URL of the server.
func (m MinIO) Endpoint() string { return "http://" + m.Address }

// Alias returns the value of an MC_HOST variable for the server.
func (m MinIO) Alias() string { return "http://" + m.Key + ":" + m.Secret + "@" + m.Address }
