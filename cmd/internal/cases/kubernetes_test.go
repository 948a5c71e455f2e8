package cases

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// cluster is the API server of Kubernetes and its controller of jobs, without machines: runPods starts
// the commands of pods, and reports how they end.
type cluster struct {
	*programs
	bin string
}

const kubeconfig = `{apiVersion: v1, kind: Config, current-context: test,
contexts: [{name: test, context: {cluster: test, user: admin}}],
clusters: [{name: test, cluster: {server: "https://%s", insecure-skip-tls-verify: true}}],
users: [{name: admin, user: {token: secret}}]}`

func startCluster(t *testing.T) *cluster {
	c := &cluster{newPrograms(t), peers.Kubernetes(t)}
	dir, store, members, api := t.TempDir(), "http://"+closedPort(t), "http://"+closedPort(t), closedPort(t)
	write := func(name, text string) string {
		name = filepath.Join(dir, name)
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return name
	}
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	key := write("key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(private)})))
	config := write("config", fmt.Sprintf(kubeconfig, api))
	c.env = append(c.env, "PATH="+c.bin+":"+os.Getenv("PATH"), "KUBECONFIG="+config)

	c.start("etcd", "--data-dir", dir, "--unsafe-no-fsync", "--listen-client-urls", store, "--advertise-client-urls", store,
		"--listen-peer-urls", members, "--initial-advertise-peer-urls", members, "--initial-cluster", "default="+members)
	host, port, _ := net.SplitHostPort(api)
	c.start("kube-apiserver", "--etcd-servers", store, "--bind-address", host, "--secure-port", port, "--advertise-address", host,
		"--endpoint-reconciler-type", "none", "--cert-dir", dir, "--token-auth-file", write("tokens", "secret,admin,1,system:masters"),
		"--service-account-issuer", "https://test", "--service-account-key-file", key, "--service-account-signing-key-file", key)
	for tries := 0; c.command(filepath.Join(c.bin, "kubectl"), "get", "--raw", "/readyz").Run() != nil; tries++ {
		if tries == 1000 {
			t.Fatal("the API server does not start")
		}
		time.Sleep(100 * time.Millisecond)
	}
	c.start("kube-controller-manager", "--kubeconfig", config, "--controllers", "job-controller", "--leader-elect=false",
		"--bind-address", host, "--secure-port", "0")
	return c
}

// start starts a program, which runs until the test ends.
func (c *cluster) start(name string, args ...string) {
	cmd := c.command(append([]string{filepath.Join(c.bin, name)}, args...)...)
	if err := cmd.Start(); err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
}

func (c *cluster) kubectl(args ...string) {
	c.t.Helper()
	c.run("", append([]string{filepath.Join(c.bin, "kubectl")}, args...)...)
}

type pod struct {
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Spec struct {
		Containers []struct {
			Name    string
			Command []string
			Env     []struct {
				Name, Value string
				ValueFrom   struct{ FieldRef struct{ FieldPath string } }
			}
		}
	}
}

// runPods runs the commands of all pods until the test ends. It kills the first pod of an index.
func (c *cluster) runPods(killed string) {
	watch := c.command(filepath.Join(c.bin, "kubectl"), "get", "pods", "--watch", "-o", "json")
	out, err := watch.StdoutPipe()
	if err == nil {
		err = watch.Start()
	}
	if err != nil {
		c.t.Fatal(err)
	}
	var running sync.WaitGroup
	c.t.Cleanup(func() {
		_ = watch.Process.Kill()
		running.Wait()
		_ = watch.Wait()
	})
	running.Go(func() {
		seen := map[string]bool{}
		for changes := json.NewDecoder(out); ; {
			var p pod
			if changes.Decode(&p) != nil {
				return
			}
			if !seen[p.Metadata.Name] {
				seen[p.Metadata.Name] = true
				kill := p.Metadata.Labels[indexLabel] == killed
				if kill {
					killed = ""
				}
				running.Go(func() { c.runPod(&p, kill) })
			}
		}
	})
}

const indexLabel = "batch.kubernetes.io/job-completion-index"

// runPod runs the command of a pod, and reports its exit code.
func (c *cluster) runPod(p *pod, kill bool) {
	container := p.Spec.Containers[0]
	env, variables := c.env, []string{}
	for _, v := range container.Env {
		if v.ValueFrom.FieldRef.FieldPath == "metadata.labels['"+indexLabel+"']" {
			v.Value = p.Metadata.Labels[indexLabel]
		}
		env = append(env, v.Name+"="+v.Value)
		variables = append(variables, "$("+v.Name+")", v.Value)
	}
	words := strings.Split(strings.NewReplacer(variables...).Replace(strings.Join(container.Command, "\x00")), "\x00")
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env = env
	if err := cmd.Start(); err != nil {
		c.t.Error(err)
		return
	}
	if kill {
		_ = cmd.Process.Kill()
	}
	_ = cmd.Wait()
	code, phase := cmd.ProcessState.ExitCode(), "Failed"
	switch code {
	case 0:
		phase = "Succeeded"
	case -1:
		code = 137 // killed
	}
	status := fmt.Sprintf(`{"status":{"phase":%q,"containerStatuses":[{"name":%q,"image":"","imageID":"","ready":false,"restartCount":0,
		"state":{"terminated":{"exitCode":%d}}}]}}`, phase, container.Name, code)
	patch := c.command(filepath.Join(c.bin, "kubectl"), "patch", "pod", p.Metadata.Name, "--subresource", "status", "--type", "merge", "-p", status)
	out, _ := patch.CombinedOutput() // it fails if the pod was deleted, because its job has failed
	c.t.Logf("exit %d: %s", code, out)
}

// byIndexedJob uses the commands at the top of deploy/indexed-plan.yaml. The first pod of a task is killed.
func byIndexedJob(t *testing.T, store string) {
	c := startCluster(t)
	c.kubectl("create", "serviceaccount", "compact")
	for _, name := range []string{"cronjob.yaml", "indexed-job.yaml", "serve.yaml"} {
		c.kubectl("create", "--dry-run=server", "-f", filepath.Join(module, "deploy", name))
	}
	c.runPods("2")
	if code, output := c.compact(store, ""); code != 0 {
		t.Fatalf("exit %d\n%s", code, output)
	}
	other := storeWith(t, `{"key":"k","value":"v"}`)
	if code, output := c.compact(other, "compact run orders"); code != 5 {
		t.Errorf("another run made the plan void: exit %d\n%s", code, output)
	}
}

// compact runs the commands, and another one when there is a plan.
func (c *cluster) compact(store, afterPlan string) (code int, output string) {
	return c.runJob("indexed-plan.yaml", store, afterPlan, c.t.TempDir())
}

// runJob runs the commands at the top of a file of deploy in a folder, whose own deploy stands for the ConfigMap.
func (c *cluster) runJob(name, store, afterPlan, dir string) (code int, output string) {
	manifest, err := os.ReadFile(filepath.Join(module, "deploy", name))
	if err != nil {
		c.t.Fatal(err)
	}
	text := strings.NewReplacer("s3://bucket/prefix", store, "/etc/ledgerfold/", dir+"/deploy/").Replace(string(manifest))
	if err := os.CopyFS(dir, fstest.MapFS{"deploy/" + name: {Data: []byte(text)}}); err != nil {
		c.t.Fatal(err)
	}
	var script strings.Builder
	for _, m := range regexp.MustCompile(`(?m)^#   (.*)$`).FindAllStringSubmatch(text, -1) {
		fmt.Fprintln(&script, m[1])
		if strings.HasPrefix(m[1], "plan=") {
			fmt.Fprintln(&script, afterPlan)
		}
	}
	cmd := c.command("sh", "-ec", script.String())
	cmd.Dir = dir
	out, _ := cmd.CombinedOutput() // the exit code tells
	return cmd.ProcessState.ExitCode(), string(out)
}
