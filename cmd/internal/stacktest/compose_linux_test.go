package stacktest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// service is a service as `docker compose config` prints it.
type service struct {
	Build               *struct{ Context, Dockerfile string }
	Entrypoint, Command []string
	Environment         map[string]string
	WorkingDir          string                                `json:"working_dir"`
	DependsOn           map[string]struct{ Condition string } `json:"depends_on"`
	Volumes             []struct{ Type, Source, Target string }
	Healthcheck         struct{ Test []string }
}

// composeUp returns a script that does what `docker compose up --detach --wait` does, with processes in place of
// containers. Compose itself validates and resolves the files. MinIO listens on address.
func composeUp(term terminal, address string) (script string) {
	t := term.t
	var project struct{ Services map[string]service }
	check(t, json.Unmarshal([]byte(term.run(commandLine(peers.Compose(t), "config", "--format", "json"))), &project))
	order := []string{"minio", "bucket", "sync"}
	if len(project.Services) != len(order) {
		t.Fatalf("the stack has %d services, want %q", len(project.Services), order)
	}
	for i, name := range order {
		s := project.Services[name]
		if i > 0 && s.DependsOn[order[i-1]].Condition != "service_healthy" {
			t.Errorf("%s does not wait for %s", name, order[i-1])
		}
		if name == "minio" { // what its image and its published port provide
			s.Entrypoint = []string{"minio"}
			s.Command = append(s.Command, "--address", "minio:9000")
			s.Environment["MC_HOST_local"] = "http://minio:9000"
		}
		script += s.start(t, address)
	}
	return script
}

// start returns a script that starts the service and waits until it is healthy.
func (s service) start(t *testing.T, address string) string {
	replacements := []string{"minio:9000", address, ":9001", peers.FreeAddress(t), "/tmp", t.TempDir()}
	for _, v := range s.Volumes {
		if v.Type != "bind" {
			v.Source = t.TempDir()
		}
		replacements = append(replacements, v.Target, v.Source)
	}
	onHost := strings.NewReplacer(replacements...).Replace
	path := peers.MinIOPrograms(t) + ":" + os.Getenv("PATH")
	if s.Build != nil {
		_, err := os.Stat(filepath.Join(s.Build.Context, s.Build.Dockerfile))
		check(t, err)
		path = imagePrograms(t)
	}
	dir := t.TempDir()
	if s.WorkingDir != "" {
		dir = onHost(s.WorkingDir)
	}
	env := append([]string{"env", "-i", "-C", dir, "PATH=" + path, "HOME=" + t.TempDir()}, peers.OfflineMinIO...)
	for name, value := range s.Environment {
		env = append(env, name+"="+onHost(value))
	}
	inContainer := func(words []string) string { return commandLine(env...) + " " + onHost(commandLine(words...)) }
	return fmt.Sprintf("%s >&2 &\nuntil %s >&2; do kill -0 $!; sleep 1; done\n",
		inContainer(slices.Concat(s.Entrypoint, s.Command)), inContainer(s.Healthcheck.Test[1:]))
}
