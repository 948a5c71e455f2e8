package gcs

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/store/rest"
	"github.com/ledgerfold/ledgerfold/internal/store/storeaddr"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// tokenServer answers with a status, or with a token that names the path and the grant of the request.
func tokenServer(t *testing.T, status *atomic.Int64) (address string, requests *atomic.Int64) {
	requests = new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		w.Header().Set("Content-Type", "application/json")
		if status.Load() != 0 {
			http.Error(w, `{"error":"invalid_grant"}`, int(status.Load()))
			return
		}
		fmt.Fprintf(w, `{"access_token":%q,"token_type":"Bearer","expires_in":3600}`, filepath.Base(r.URL.Path)+r.FormValue("refresh_token")+r.FormValue("subject_token"))
	}))
	t.Cleanup(server.Close)
	return server.URL, requests
}

func write(t *testing.T, name, text string) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	return name
}

func userFile(tokenURL string) string {
	return `{"type":"authorized_user","client_id":"i","client_secret":"s","refresh_token":"-of-user","token_uri":"` + tokenURL + `"}`
}

func authorization(t *testing.T, env map[string]string) (string, error) {
	login, err := findLogin(func(name string) string { return env[name] })
	if err != nil {
		return "", err
	}
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
	err = login.Sign(request, new(client).denied)
	return request.Header.Get("Authorization"), err
}

func TestCredentialsAreFoundInGooglesOrder(t *testing.T) {
	server, requests := tokenServer(t, new(atomic.Int64))
	home, host := t.TempDir(), strings.TrimPrefix(server, "http://")
	t.Setenv("GCE_METADATA_HOST", host)
	write(t, filepath.Join(home, ".config/gcloud/application_default_credentials.json"), userFile(server+"/gcloud"))
	federation := write(t, filepath.Join(home, "federation.json"), fmt.Sprintf(
		`{"type":"external_account","audience":"a","subject_token_type":"urn:ietf:params:oauth:token-type:jwt","token_url":"%s/sts","credential_source":{"file":%q}}`,
		server, write(t, filepath.Join(home, "jwt"), "-of-pod")))
	for want, env := range map[string]map[string]string{
		"sts-of-pod":     {"GOOGLE_APPLICATION_CREDENTIALS": federation, "HOME": home, "GCE_METADATA_HOST": host},
		"gcloud-of-user": {"HOME": home, "GCE_METADATA_HOST": host},
		"token":          {"HOME": home, "CLOUDSDK_CONFIG": t.TempDir(), "GCE_METADATA_HOST": host},
	} {
		requests.Store(0)
		for range 2 {
			if got, err := authorization(t, env); got != "Bearer "+want || err != nil || requests.Load() != 1 {
				t.Errorf("got %q, %v after %d requests; want %s after one", got, err, requests.Load(), want)
			}
		}
	}
}

func TestWithoutCredentialsNoServerIsAsked(t *testing.T) {
	server, requests := tokenServer(t, new(atomic.Int64))
	t.Setenv("GCE_METADATA_HOST", strings.TrimPrefix(server, "http://")) // where the library would look
	for want, env := range map[string]map[string]string{
		"no credentials":  {"HOME": t.TempDir()},
		"no such file":    {"GOOGLE_APPLICATION_CREDENTIALS": `{"private_key":"CANARY"}`},
		"not in the JSON": {"GOOGLE_APPLICATION_CREDENTIALS": write(t, filepath.Join(t.TempDir(), "key"), "CANARY")},
	} {
		_, err := authorization(t, env)
		if !errors.Is(err, objstore.ErrDenied) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "CANARY") || requests.Load() != 0 {
			t.Errorf("got %v after %d requests, want ErrDenied with %q and none", err, requests.Load(), want)
		}
	}
}

func TestARefusedLoginIsFinalAndAnOutageIsNot(t *testing.T) {
	var status atomic.Int64
	server, _ := tokenServer(t, &status)
	env := map[string]string{"GOOGLE_APPLICATION_CREDENTIALS": write(t, filepath.Join(t.TempDir(), "user.json"), userFile(server))}
	for code, isFinal := range map[int64]bool{400: true, 401: true, 429: false, 503: false} {
		status.Store(code)
		if _, err := authorization(t, env); err == nil || objstore.IsOutcome(err) != isFinal {
			t.Errorf("after status %d: %v", code, err)
		}
	}
	status.Store(0)
	if _, err := authorization(t, env); err != nil {
		t.Errorf("after the outage: %v", err)
	}
}

func TestATokenThatTheServiceRefusesIsNotSentAgain(t *testing.T) {
	server, logins := tokenServer(t, new(atomic.Int64))
	env := map[string]string{"GOOGLE_APPLICATION_CREDENTIALS": write(t, filepath.Join(t.TempDir(), "user.json"), userFile(server+"/revoked"))}
	login, err := findLogin(func(name string) string { return env[name] })
	if err != nil {
		t.Fatal(err)
	}
	var status atomic.Int64
	service, _ := tokenServer(t, &status)
	c := rest.NewClient(func(r *http.Request) error { return login.Sign(r, new(client).denied) })
	for _, step := range []struct{ status, logins int64 }{{0, 1}, {403, 1}, {401, 1}, {0, 2}, {0, 2}} {
		status.Store(step.status)
		reply, err := c.Send(t.Context(), rest.Request{Method: http.MethodGet, URL: service})
		if err != nil {
			t.Fatal(err)
		}
		reply.Body.Close()
		if logins.Load() != step.logins {
			t.Fatalf("%+v: got %d logins", step, logins.Load())
		}
	}
}

func TestOnlyAnEmulatorGetsNoToken(t *testing.T) {
	for _, c := range []struct {
		parameter, variable, want string
		isEmulator                bool
	}{
		{"", "", "", false},
		{"https://private.example/storage/v1/", "localhost:1", "https://private.example", false},
		{"http://127.0.0.1:1/", "", "http://127.0.0.1:1", true},
		{"", "localhost:1", "http://localhost:1", true},
		{"", "https://localhost:1", "https://localhost:1", true},
	} {
		got, isEmulator, err := Endpoint(storeaddr.Address{Endpoint: c.parameter}, func(string) string { return c.variable })
		if got != c.want || isEmulator != c.isEmulator || err != nil {
			t.Errorf("%+v: got %q, %v, %v", c, got, isEmulator, err)
		}
	}
}
