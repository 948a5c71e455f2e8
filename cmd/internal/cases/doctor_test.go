package cases

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/test/warm"
)

// result has the output and the exit code of a command.
type result struct {
	out, err string
	code     int
}

// try runs a command in a worker. Its environment is env, PATH and HOME.
func try(t *testing.T, env []string, stdin string, words ...string) result {
	t.Helper()
	return tryUntil(t.Context(), t, append([]string{"PATH=" + warm.PATH()}, env...), stdin, append([]string{warm.Program(words[0])}, words[1:]...)...)
}

// tryUntil runs a command like try, but as a process of its own, and kills it when ctx ends. The exit code is then -1.
func tryUntil(ctx context.Context, t *testing.T, env []string, stdin string, words ...string) result {
	t.Helper()
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	var out, errs strings.Builder
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}, env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(stdin), &out, &errs
	code := 0
	if err := cmd.Run(); err != nil {
		exit, ok := errors.AsType[*exec.ExitError](err)
		switch {
		case ok:
			code = exit.ExitCode()
		case ctx.Err() != nil:
			code = -1
		default:
			t.Fatal(err)
		}
	}
	return result{out.String(), errs.String(), code}
}

// dropCondition makes a service ignore If-None-Match, as some services and proxies do.
func dropCondition(_ http.ResponseWriter, r *http.Request) bool {
	r.Header.Del("If-None-Match")
	return false
}

func credentials(s *service) []string {
	return []string{
		"AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret", "AWS_ENDPOINT_URL_S3=" + s.url, "AWS_REGION=us-east-1",
		"MC_HOST_it=http://key:secret@" + strings.TrimPrefix(s.url, "http://"),
	}
}

// The first create in a store that ignores If-None-Match fails and leaves no objects. When the
// store is fixed, create succeeds.
func TestAnUnfitStoreIsRefusedBeforeTheFirstCommit(t *testing.T) {
	tier.Slow(t)
	for _, store := range []string{"s3://bucket/prefix", "minio://it/bucket/prefix"} {
		s := startService(t, dropCondition)
		env := append(credentials(s), "LEDGERFOLD_STORE="+store)
		refused := try(t, env, "", "compact", "create", "orders")
		for _, want := range []string{"the store cannot hold topics", "commit", "If-None-Match", "another store", "compact doctor"} {
			if refused.code != 1 || refused.out != "" || !strings.Contains(refused.err, want) {
				t.Errorf("create: exit %d, %q, want %q in\n%s", refused.code, refused.out, want, refused.err)
			}
		}
		if demo := try(t, env, "", "compact", "demo"); demo.code != 1 || !strings.Contains(demo.err, "cannot hold topics") {
			t.Errorf("demo: exit %d\n%s", demo.code, demo.err)
		}
		if left := s.keys(); len(left) > 0 {
			t.Errorf("the objects %q are left", left)
		}

		s.mu.Lock()
		s.answer = nil
		s.mu.Unlock()
		if r := try(t, env, "", "compact", "create", "orders"); r.code != 0 {
			t.Errorf("create in the fixed store: exit %d\n%s", r.code, r.err)
		}
		before := s.requestCount()
		if r := try(t, env, "", "reader", "topics"); r.code != 0 || s.requestCount() != before+1 {
			t.Errorf("listing topics: exit %d, %d requests, want 1", r.code, s.requestCount()-before)
		}
	}
}

// compact doctor saves its verdict in the store, and compact create uses it.
func TestTheVerdictOfTheDoctorIsSaved(t *testing.T) {
	tier.Slow(t)
	s := startService(t, dropCondition)
	env := append(credentials(s), "LEDGERFOLD_STORE=minio://it/bucket")
	r := try(t, env, "", "compact", "doctor")
	var report struct {
		Store, Verdict string
		Checks         []struct{ Name, Verdict, Seen, Breaks string }
	}
	if err := json.Unmarshal([]byte(r.out), &report); err != nil {
		t.Fatalf("%v in %q, %s", err, r.out, r.err)
	}
	if r.code != 1 || report.Verdict != "fail" || report.Store != "minio://it/bucket" || len(report.Checks) != 14 {
		t.Errorf("exit %d: %+v", r.code, report)
	}
	for _, c := range report.Checks {
		if c.Verdict == "fail" && !strings.Contains(r.err, c.Name+": "+c.Seen) {
			t.Errorf("the error does not name %s: %s", c.Name, r.err)
		}
	}
	if left := s.keys(); len(left) != 1 || !strings.HasSuffix(left[0], "-fail") || !strings.HasPrefix(left[0], "doctor/verdict-1/") {
		t.Errorf("the objects %q are left, want only the verdict", left)
	}
	s.mu.Lock()
	s.answer = nil
	s.mu.Unlock()
	if r := try(t, env, "", "compact", "create", "orders"); r.code != 1 || !strings.Contains(r.err, "last-examination") {
		t.Errorf("create: exit %d\n%s", r.code, r.err)
	}
}

// An error of the connection or the credentials is no verdict about the store.
func TestAnUnreachableStoreHasNoVerdict(t *testing.T) {
	s := startService(t, func(w http.ResponseWriter, _ *http.Request) bool {
		refuse(w, http.StatusForbidden, "AccessDenied", "no")
		return true
	})
	for _, words := range [][]string{{"doctor"}, {"create", "orders"}} {
		r := try(t, append(credentials(s), "LEDGERFOLD_STORE=s3://bucket"), "", append([]string{"compact"}, words...)...)
		if r.code != 2 || r.out != "" || strings.Contains(r.err, "cannot hold") {
			t.Errorf("%s: exit %d\n%s", words, r.code, r.err)
		}
	}
}
