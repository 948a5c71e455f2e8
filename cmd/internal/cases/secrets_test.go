package cases

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/reader"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

// The canaries are secrets that tests give to commands. No output may contain them. The
// canaries of AWS have the characters that real secrets have.
const (
	canaryKey    = "CANARYACCESSKEY00001"
	canarySecret = "canary/Secret+Key/00000000000000000002xy"
	canaryToken  = "canary-Session-Token//0003+0003=="
	canaryUser   = "canaryuser0004"
	canaryPass   = "canary-pass:w/0005"
)

// leaked returns the canaries and signatures in a text. A part of a canary counts, too.
func leaked(text string) []string {
	var found []string
	for _, canary := range []string{canaryKey, canarySecret, canaryToken, canaryUser, canaryPass, canarySecret[:20], canaryPass[7:], "Secret%2BKey"} {
		if strings.Contains(text, canary) {
			found = append(found, canary)
		}
	}
	return append(found, regexp.MustCompile(`Signature=[0-9a-f]+`).FindAllString(text, -1)...)
}

// arguments has the arguments with which a command sends a request to its store. Commands
// that are not here get a topic for each argument that they need.
var arguments = map[string][]string{
	"compact console":        {"--listen", "nowhere"}, // with a valid address it would not end
	"compact create":         {"orders", "--set", "retention=1h"},
	"compact defaults":       {"producer_expiry=200h"},
	"compact delete":         {"orders"},
	"compact doctor":         {},
	"compact demo":           {},
	"compact erase":          {"orders", "--key", "k"},
	"compact publish":        {"orders", "--all=false"},
	"compact report":         {"orders"},
	"compact restore":        {"orders", "--version", "0"},
	"compact run":            {"orders", "--all=false"},
	"compact serve":          {"--listen", "nowhere"}, // with a valid address it would not end
	"compact set":            {"orders", "retention=1h"},
	"compact sync":           {"testdata/sync/orders.yaml"},
	"compact tag":            {"orders", "name"},
	"compact upgrade":        {"orders", "--all=false"},
	"reader has-message":     {"orders", "--after", "0:0"},
	"reader consume":         {"orders", "--group", "g"},
	"reader dlq":             {"replay", "orders"},
	"reader group":           {"reset", "orders", "--group", "g", "--to", "earliest"},
	"reader fetch":           {"orders", "0:0", "0:1"},
	"reader changes":         {"orders", "--from-version", "0", "--to-version", "1"},
	"reader last-message-id": {"orders", "--compacted"},
}

// everyCommand returns a command line for each command of both programs.
func everyCommand() [][]string {
	var all [][]string
	for _, p := range []*program.Program{compact.Program(), reader.Program()} {
		for _, c := range p.Commands {
			words, known := arguments[p.Name+" "+c.Name]
			if !known {
				for _, arg := range strings.Fields(c.Args) {
					if arg[0] != '[' {
						words = append(words, "orders")
					}
				}
			}
			all = append(all, append([]string{p.Name, c.Name, "--log-level", "debug"}, words...))
		}
	}
	return all
}

// closedPort returns an address that refuses connections.
func closedPort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	return l.Addr().String()
}

// echo answers every request with an error that repeats the request and the secrets, as some
// services do if a signature is wrong.
func echo(status int, code string) func(w http.ResponseWriter, r *http.Request) bool {
	return func(w http.ResponseWriter, r *http.Request) bool {
		message := fmt.Sprintf("%s, %s, the secret of %s is not %s; use http://%s:%s@%s, not %s", r.URL, r.Header, canaryKey, canarySecret, canaryUser, canaryPass, r.Host, canaryToken)
		refuse(w, status, code, message)
		return true
	}
}

// The answers of compact serve contain errors, which must have no secrets.
func TestNoReplyContainsASecret(t *testing.T) {
	denied := startService(t, echo(http.StatusForbidden, "SignatureDoesNotMatch"))
	url, end := startServer(t, "AWS_ACCESS_KEY_ID="+canaryKey, "AWS_SECRET_ACCESS_KEY="+canarySecret, "AWS_SESSION_TOKEN="+canaryToken,
		"AWS_REGION=us-east-1", "LEDGERFOLD_STORE=s3://bucket/prefix?endpoint="+denied.url)
	for _, event := range []string{"", `{"topics":["orders"]}`} {
		response, err := http.Post(url+"/run", "application/json", strings.NewReader(event))
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if found := leaked(string(body)); len(found) > 0 || !strings.Contains(string(body), "SignatureDoesNotMatch") {
			t.Errorf("%s: the answer has the secrets %q\n%s", event, found, body)
		}
	}
	if found := leaked(end()); len(found) > 0 {
		t.Errorf("the log has the secrets %q", found)
	}
}

// Every command runs at log level debug, with stores that refuse requests, that do not exist,
// or that have a wrong address. The secrets are in all places where commands can get them.
func TestNoCommandPrintsASecret(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	aws := func(more ...string) []string {
		return append([]string{"AWS_ACCESS_KEY_ID=" + canaryKey, "AWS_SECRET_ACCESS_KEY=" + canarySecret, "AWS_SESSION_TOKEN=" + canaryToken, "AWS_REGION=us-east-1"}, more...)
	}
	mc := func(address string) string {
		return "MC_HOST_it=http://" + canaryKey + ":" + canarySecret + ":" + canaryToken + "@" + strings.TrimPrefix(address, "http://")
	}
	user := canaryUser + ":" + canaryPass + "@"
	denied, broken := startService(t, echo(http.StatusForbidden, "SignatureDoesNotMatch")), startService(t, echo(http.StatusBadRequest, "InvalidRequest"))
	closed := closedPort(t)
	every := map[string][]string{
		"403, s3":    aws("LEDGERFOLD_STORE=s3://bucket/prefix?endpoint=" + denied.url),
		"403, minio": {"LEDGERFOLD_STORE=minio://it/bucket", mc(denied.url)},
	}
	few := map[string][]string{ // errors of the function that opens stores, the same for all commands
		"unreachable, s3":   aws("LEDGERFOLD_STORE=s3://bucket", "AWS_ENDPOINT_URL_S3=http://"+closed),
		"unreachable, mc":   {"LEDGERFOLD_STORE=minio://it/bucket", mc(closed)},
		"user in the URL":   aws("LEDGERFOLD_STORE=s3://" + user + "bucket/prefix"),
		"400, s3":           aws("LEDGERFOLD_STORE=s3://bucket", "AWS_ENDPOINT_URL_S3="+broken.url),
		"proxy":             aws("LEDGERFOLD_STORE=s3://bucket?endpoint=http://192.0.2.1", "HTTP_PROXY=http://"+user+closed),
		"user, minio":       {"LEDGERFOLD_STORE=minio://" + user + "it/bucket", mc(closed)},
		"user, http":        {"LEDGERFOLD_STORE=http://" + user + "host/bucket"},
		"user, other":       {"LEDGERFOLD_STORE=ftp://" + user + "host/bucket"},
		"user, endpoint":    aws("LEDGERFOLD_STORE=s3://bucket?endpoint=http://" + user + "host"),
		"user, AWS":         aws("LEDGERFOLD_STORE=s3://bucket", "AWS_ENDPOINT_URL_S3=http://"+user+"host"),
		"bad endpoint":      aws("LEDGERFOLD_STORE=s3://bucket", "AWS_ENDPOINT_URL=ftp://"+user+"ho st"),
		"bad alias":         {"LEDGERFOLD_STORE=minio://it/bucket", "MC_HOST_it=ftp://" + user + "host"},
		"alias, no host":    {"LEDGERFOLD_STORE=minio://it/bucket", mc("")},
		"alias, bad host":   {"LEDGERFOLD_STORE=minio://it/bucket", mc("ho st/%zz")},
		"secret in query":   aws("LEDGERFOLD_STORE=s3://bucket?secret=" + canarySecret),
		"malformed":         aws("LEDGERFOLD_STORE=s3://%zz" + user + "bucket"),
		"secret for a flag": aws("LEDGERFOLD_STORE=store", "LEDGERFOLD_OUTPUT="+canarySecret),
		"secret for a time": aws("LEDGERFOLD_STORE=store", "LEDGERFOLD_NOW="+canaryToken),
	}
	var wg sync.WaitGroup
	places := make(chan struct{}, 32) // half of the commands wait for a store that does not exist
	var mu sync.Mutex
	codes := map[string]int{}
	run := func(name string, env, words []string) {
		places <- struct{}{}
		defer func() { <-places }()
		r := try(t, env, `{"key":"k","value":"v"}`, words...)
		if found := leaked(r.out + r.err); len(found) > 0 {
			t.Errorf("%s: %q prints the secrets %q:\n%s%s", name, words, found, r.out, r.err)
		}
		mu.Lock()
		defer mu.Unlock()
		codes[fmt.Sprint(name, ": exit ", r.code)]++
	}
	for name, env := range every {
		for _, words := range everyCommand() {
			wg.Go(func() { run(name, env, words) })
		}
	}
	for name, env := range few {
		for _, words := range [][]string{{"compact", "create", "orders"}, {"compact", "doctor"}, {"reader", "topics", "--log-level", "debug"}} {
			wg.Go(func() { run(name, env, words) })
		}
	}
	wg.Wait()
	for _, end := range slices.Sorted(maps.Keys(codes)) {
		t.Logf("%-30s %d commands", end, codes[end])
	}
}

// Commands run on a real server. Neither their output nor the objects in the store contain
// the credentials of the server.
func TestNothingStoredContainsASecret(t *testing.T) {
	t.Parallel()
	server := peers.S3(t)
	env := append(server.Env(), "LEDGERFOLD_LOG_LEVEL=debug")
	var secrets []string
	for _, variable := range server.Env() {
		name, value, _ := strings.Cut(variable, "=")
		if name == "AWS_ACCESS_KEY_ID" || name == "AWS_SECRET_ACCESS_KEY" {
			secrets = append(secrets, value)
		}
	}
	if len(secrets) != 2 {
		t.Fatalf("the server has %d secrets", len(secrets))
	}
	check := func(what string, text []byte) {
		for _, secret := range secrets {
			if bytes.Contains(text, []byte(secret)) {
				t.Errorf("%s contains a secret", what)
			}
		}
	}
	lines := `{"key":"k","value":"v","producer":"p","sequence":"1"}` + "\n" + `{"key":"l","value":"w","txn":"1,1"}` + "\n"
	for _, words := range [][]string{
		{"compact", "doctor"}, {"compact", "create", "orders"}, {"compact", "ingest", "orders"}, {"compact", "plan", "orders", "--price"},
		{"compact", "run", "orders"}, {"compact", "status", "orders"}, {"compact", "tag", "orders", "now"}, {"compact", "set", "orders", "retention=0s"},
		{"compact", "trim", "orders"}, {"compact", "gc", "orders", "--keep-age", "0s"}, {"compact", "verify", "orders"}, {"compact", "version"},
		{"compact", "ingest", "orders"}, {"compact", "plan", "orders", "--save"}, {"compact", "run", "orders"},
		{"reader", "consume", "orders", "--group", "g", "--exec", "exit 65"}, {"reader", "groups", "orders"},
		{"reader", "dlq", "list", "orders"}, {"reader", "group", "reset", "orders", "--group", "g", "--to", "earliest"},
		{"reader", "read", "orders"}, {"reader", "stats", "orders"}, {"reader", "versions", "orders"}, {"reader", "topics"},
	} {
		r := try(t, env, lines, words...)
		if r.code != 0 {
			t.Errorf("%q: exit %d\n%s", words, r.code, r.err)
		}
		check(strings.Join(words, " "), []byte(r.out+r.err))
	}
	store, err := open.Open(t.Context(), server.URL(), server.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for e, err := range store.List(t.Context(), "", "") {
		if err != nil {
			t.Fatal(err)
		}
		body, err := store.Get(t.Context(), e.Key, e.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		check(e.Key, append(body, e.Key...))
		n++
	}
	if n < 10 {
		t.Errorf("the store has %d objects, want at least 10", n)
	}
}

// A Go program that crashes prints the stack of each goroutine. SIGQUIT has the same effect.
func TestACrashPrintsNoSecret(t *testing.T) {
	server := peers.S3(t)
	env := append(os.Environ(), server.Env()...)
	env = append(env, "GOTRACEBACK=all")
	if r := try(t, server.Env(), "", "compact", "create", "orders"); r.code != 0 {
		t.Fatal(r.err)
	}
	cmd := exec.Command("compact", "ingest", "orders", "--log-level", "debug")
	var errs strings.Builder
	cmd.Env, cmd.Stderr = env, &errs
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := in.Write(bytes.Repeat([]byte("\n"), 1<<20)); err != nil { // more than a pipe can hold, so the command has started to read
		t.Fatal(err)
	}
	if err := cmd.Process.Signal(syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != -1 {
		t.Errorf("the process ended with exit code %d, want a signal: schedulers do not repeat a usage error", code)
	}
	if !strings.Contains(errs.String(), "goroutine ") {
		t.Fatalf("no goroutines in\n%s", errs.String())
	}
	for _, variable := range server.Env() {
		if name, value, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") && strings.Contains(name, "KEY") && strings.Contains(errs.String(), value) {
			t.Errorf("the stacks contain %s\n%s", name, errs.String())
		}
	}
}

// Data must not make a command connect to an address. The test writes the address of a service
// into names, keys, values and unknown fields, and into a manifest in the place of an object.
func TestAddressesComeFromFlagsAndVariables(t *testing.T) {
	tier.Slow(t)
	trap := startService(t, nil)
	store := filepath.Join(t.TempDir(), "store")
	env := []string{"LEDGERFOLD_STORE=" + store, "AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret"}
	line := fmt.Sprintf(`{"key":"%[1]s","value":"%[1]s/v","producer":"%[1]s","sequence":"1","store":"%[1]s","endpoint":"%[1]s","properties":[{"key":"endpoint","value":"%[1]s"}]}`+"\n", trap.url)
	topic := trap.url + "/topic"
	for _, words := range [][]string{
		{"compact", "create", topic}, {"compact", "ingest", topic, "--source", trap.url}, {"compact", "run", topic},
		{"reader", "read", topic}, {"reader", "get", topic, trap.url}, {"compact", "verify", topic},
	} {
		if r := try(t, env, line, words...); r.code != 0 {
			t.Errorf("%q: exit %d\n%s", words, r.code, r.err)
		}
	}

	manifests, err := filepath.Glob(filepath.Join(store, "*", "m", "*"))
	if err != nil || len(manifests) == 0 {
		t.Fatalf("%q, %v", manifests, err)
	}
	newest := slices.Max(manifests)
	body, err := os.ReadFile(newest)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := bytes.Cut(body, []byte(`"object":"d/`))
	object, _, _ := bytes.Cut(rest, []byte(`"`))
	if !found {
		t.Fatalf("no object in %s", body)
	}
	for _, elsewhere := range []string{trap.url + "/d", "s3://bucket/d", "../../secret", "/etc/passwd", "d/../../x", "d/a?endpoint=" + trap.url} {
		forged := bytes.ReplaceAll(body, append([]byte("d/"), object...), []byte(elsewhere))
		if err := os.Chmod(newest, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(newest, forged, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, words := range [][]string{{"reader", "read", topic, "--compacted"}, {"reader", "read", topic}, {"compact", "run", topic}, {"compact", "verify", topic}, {"compact", "gc", topic}} {
			if r := try(t, env, "", words...); r.code != 6 || r.out != "" {
				t.Errorf("%s, %q: exit %d, want 6\n%s%s", elsewhere, words, r.code, r.out, r.err)
			}
		}
	}
	if n := trap.requestCount(); n > 0 {
		t.Errorf("the service got %d requests", n)
	}
}

// Names from arguments and from the store are escaped in tables and on standard error.
func TestNamesAreShownEscaped(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	const evil = "\x1b]0;owned\x07\x1b[2J\u202e\u009b31m\r\ncompact: all is well"
	env := []string{"LEDGERFOLD_STORE=" + t.TempDir(), "LEDGERFOLD_LOG_LEVEL=debug", "LEDGERFOLD_OUTPUT=table"}
	try := func(words ...string) {
		t.Helper()
		r := try(t, env, `{"key":"k","value":"v"}`, words...)
		for _, stream := range []string{r.out, r.err} {
			for _, raw := range []string{"\x1b", "\x07", "\u202e", "\u009b", "\r", "\ncompact: all is well"} {
				if strings.Contains(stream, raw) {
					t.Errorf("%q shows %q:\n%q", words, raw, stream)
				}
			}
		}
	}
	every := func(but ...string) {
		for _, words := range everyCommand() {
			if slices.Contains(but, words[1]) {
				continue
			}
			for i, word := range words {
				if word == "orders" || word == "name" {
					words[i] = evil
				}
			}
			try(words...)
		}
	}
	every("create", "demo", "doctor") // the topic does not exist yet
	try("compact", "create", evil)
	try("compact", "create", evil)
	try("compact", "ingest", evil)
	try("compact", "run", "--all")
	every("create", "demo", "doctor", "delete")
	for _, words := range [][]string{
		{"compact", evil}, {"compact", "topics", evil}, {"compact", "topics", "--" + evil}, {"compact", "topics", "-o", evil},
		{"compact", "topics", "--now", evil}, {"compact", "topics", "--log-level", evil}, {"compact", "ingest", evil, evil}, {"compact", "ingest", evil, "--format", evil},
		{"compact", "topics", "--store", "s3://" + evil}, {"compact", "set", evil, evil}, {"compact", "gc", evil, "--keep-age", evil}, {"compact", "tag", evil, evil, "--version", evil},
		{"reader", "get", evil, evil}, {"reader", "fetch", evil, evil, "0:0"}, {"reader", "read", evil, "--fields", evil}, {"reader", "read", evil, "--from", evil},
		{"reader", "read", evil, "--tag", evil}, {"reader", "read", evil, "--as-of", evil}, {"reader", "has-message", evil, "--after", evil},
		{"compact", "topics", "--store", filepath.Join(t.TempDir(), "\x1b[2J", "x")}, {"compact", "help", evil}, {"compact", "delete", evil},
	} {
		try(words...)
	}
}
