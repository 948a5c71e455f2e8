package azure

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
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/storeaddr"
	"github.com/ledgerfold/ledgerfold/objstore"
)

var lake = storeaddr.Address{Service: storeaddr.Azure, Bucket: "lake", Account: "dummy", Cloud: "core.windows.net"}

// setOnly hides the logins of the user who runs the test, and sets some variables.
func setOnly(t *testing.T, variables ...string) {
	for variable := range strings.SplitSeq(loginVariables(), "\x00") {
		name, _, _ := strings.Cut(variable, "=")
		t.Setenv(name, "") // restores it afterwards
		os.Unsetenv(name)
	}
	for _, variable := range variables {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

func authorization(t *testing.T, a storeaddr.Address) (string, error) {
	settings, err := Resolve(a, os.Getenv)
	if err != nil {
		return "", err
	}
	sign, err := signer(a, settings, new(client).denied)
	if err != nil {
		return "", err
	}
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
	err = sign(request)
	return request.Header.Get("Authorization"), err
}

func TestAServicePrincipalAndAWorkloadIdentityGetTokens(t *testing.T) {
	entra := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "openid-configuration") {
			fmt.Fprintf(w, `{"token_endpoint":"%[1]s/token","authorization_endpoint":"%[1]s/authorize","issuer":"%[1]s/v2.0"}`, "https://"+r.Host+"/tenant")
			return
		}
		scope, _, _ := strings.Cut(r.FormValue("scope"), " ")
		fmt.Fprintf(w, `{"access_token":%q,"expires_in":3600}`, r.FormValue("client_secret")+r.FormValue("client_assertion")+" for "+scope)
	}))
	defer entra.Close()
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("pod"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, variable := range map[string]string{"secret": "AZURE_CLIENT_SECRET=secret", "pod": "AZURE_FEDERATED_TOKEN_FILE=" + file} {
		setOnly(t, "AZURE_AUTHORITY_HOST="+entra.URL, "AZURE_TENANT_ID=tenant", "AZURE_CLIENT_ID=client", variable)
		credential, err := findCredential(lake, entra.Client())
		if err != nil {
			t.Fatal(err)
		}
		token, err := entraTokens{credential}.Token()
		if err != nil || token.AccessToken != want+" for https://storage.azure.com/.default" {
			t.Errorf("%s: got %+v, %v", variable, token, err)
		}
	}
}

func TestAnAnnouncedManagedIdentityIsUsed(t *testing.T) {
	var status atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(int(status.Load()))
		fmt.Fprintf(w, `{"access_token":%q,"expires_on":"%d"}`, r.FormValue("client_id"), time.Now().Add(time.Hour).Unix())
	}))
	defer server.Close()
	id := "client-" + server.Listener.Addr().String() // the library's cache outlives a test
	setOnly(t, "IDENTITY_ENDPOINT="+server.URL, "IDENTITY_HEADER=h", "AZURE_CLIENT_ID="+id)
	for code, isFinal := range map[int64]bool{400: true, 503: false} {
		status.Store(code)
		if _, err := authorization(t, lake); err == nil || objstore.IsOutcome(err) != isFinal {
			t.Errorf("after status %d: %v", code, err)
		}
	}
	status.Store(http.StatusOK)
	if got, err := authorization(t, lake); got != "Bearer "+id || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestTheCLIIsAskedOnceForAllStores(t *testing.T) {
	bin := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\necho >> \"$0.calls\"\necho '{\"accessToken\":\"of-cli\",\"expires_on\":%d}'\n", time.Now().Add(time.Hour).Unix())
	if err := os.WriteFile(filepath.Join(bin, "az"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	setOnly(t, "PATH="+bin, "AZURE_STORAGE_ACCOUNT=other", "AZURE_STORAGE_KEY=eA==")
	for range 2 {
		if got, err := authorization(t, lake); got != "Bearer of-cli" || err != nil {
			t.Errorf("got %q, %v", got, err)
		}
	}
	if calls, _ := os.ReadFile(filepath.Join(bin, "az.calls")); len(calls) != 1 {
		t.Errorf("az ran %d times", len(calls))
	}
	plain := lake
	plain.Endpoint = "http://127.0.0.1:1"
	if _, err := authorization(t, plain); !errors.Is(err, objstore.ErrDenied) {
		t.Errorf("with an endpoint without TLS: %v, want ErrDenied", err)
	}
}

func TestAnOutageOfTheCLIIsNoRefusal(t *testing.T) {
	const pool = "ERROR: HTTPSConnectionPool(host='login.test', port=443): Max retries exceeded with url: /token "
	for output, isFinal := range map[string]bool{
		pool + "(Caused by NewConnectionError('no route'))":              false,
		pool + "(Caused by SSLError('CERTIFICATE_VERIFY_FAILED'))":       true,
		"ERROR: ('Connection aborted.', ConnectionResetError(104))":      false,
		pool + "(Caused by ProxyError('Tunnel connection failed: 407'))": true,
		pool + "(Caused by SSLError(CertificateError('hostname')))":      true,
		"ERROR: Please run 'az login' to setup account.":                 true,
	} {
		bin := t.TempDir()
		if err := os.WriteFile(filepath.Join(bin, "az"), fmt.Appendf(nil, "#!/bin/sh\necho %q >&2\nexit 1\n", output), 0o700); err != nil {
			t.Fatal(err)
		}
		setOnly(t, "PATH="+bin)
		if _, err := authorization(t, lake); err == nil || objstore.IsOutcome(err) != isFinal {
			t.Errorf("after %q: %v", output, err)
		}
	}
}

// None of these variables says that there is a metadata server.
func TestOpenNamesWhatIsWrongWithTheVariables(t *testing.T) {
	for variable, want := range map[string]string{
		"AZURE_CLIENT_ID=client":                    "no credentials",
		"IDENTITY_ENDPOINT=http://127.0.0.1:1":      "no credentials",
		"AZURE_CLIENT_SECRET=CANARY":                "AZURE_TENANT_ID",
		"AZURE_STORAGE_KEY=CANARY!":                 "AZURE_STORAGE_KEY is not in Base64",
		"AZURE_STORAGE_SAS_TOKEN=CANARY":            "AZURE_STORAGE_SAS_TOKEN",
		ConnectionVariable + "=CANARY":              "Name=value",
		ConnectionVariable + "=BlobEndpoint=CANARY": "BlobEndpoint",
	} {
		setOnly(t, variable)
		_, err := Open(lake, os.Getenv)
		if !objstore.IsOutcome(err) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "CANARY") {
			t.Errorf("%s: got %v, want %q", variable, err, want)
		}
	}
}
