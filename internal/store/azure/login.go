package azure

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/cloud"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
	"golang.org/x/oauth2"

	"github.com/ledgerfold/ledgerfold/internal/store/rest"
	"github.com/ledgerfold/ledgerfold/internal/store/storeaddr"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// apiVersion is the first version whose listings can start at a name.
const apiVersion = "2026-02-06"

// signer returns the function that completes each request. denied makes the error for a login that is refused later.
func signer(a storeaddr.Address, s Settings, denied func(reason string) error) (func(*http.Request) error, error) {
	authorize, err := authorizer(a, s, denied)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, objstore.ErrDenied)
	}
	return func(req *http.Request) error {
		req.Header.Set("X-Ms-Version", apiVersion)
		req.Header.Set("X-Ms-Date", time.Now().UTC().Format(http.TimeFormat))
		return authorize(req)
	}, nil
}

func authorizer(a storeaddr.Address, s Settings, denied func(reason string) error) (func(*http.Request) error, error) {
	switch s.Kind {
	case AccountKey:
		key, err := base64.StdEncoding.DecodeString(s.secret)
		if err != nil {
			return nil, fmt.Errorf("the account key in %s is not in Base64", s.Variable)
		}
		return func(req *http.Request) error {
			req.Header.Set("Authorization", "SharedKey "+a.Account+":"+signature(req, a.Account, key))
			return nil
		}, nil
	case SAS:
		sas, err := url.ParseQuery(strings.TrimPrefix(s.secret, "?"))
		if err != nil || !sas.Has("sig") || !sas.Has("sv") {
			return nil, fmt.Errorf("the shared access signature in %s lacks the parameter sv or sig", s.Variable)
		}
		sas.Set("sig", strings.ReplaceAll(sas.Get("sig"), " ", "+")) // Base64 that was not escaped
		sas.Set("api-version", apiVersion)                           // or else sv chooses the version
		return func(req *http.Request) error {
			req.URL.RawQuery = strings.TrimPrefix(req.URL.RawQuery+"&"+sas.Encode(), "&")
			return nil
		}, nil
	}
	if strings.HasPrefix(strings.ToLower(s.Endpoint), "http://") {
		return nil, fmt.Errorf("no key or shared access signature for the account %s, and tokens are not sent to an http:// endpoint", a.Account)
	}
	login, err := rest.SharedLogin("azure "+a.Cloud+" "+loginVariables(), func(client *http.Client) (oauth2.TokenSource, error) {
		credential, err := findCredential(a, client)
		return entraTokens{credential}, err
	})
	if err != nil {
		return nil, errors.New(rest.Line(err.Error()))
	}
	return func(req *http.Request) error { return login.Sign(req, denied) }, nil
}

// signature returns the Shared Key signature of a request.
//
// See https://learn.microsoft.com/rest/api/storageservices/authorize-with-shared-key
func signature(req *http.Request, account string, key []byte) string {
	length := ""
	if req.ContentLength > 0 {
		length = strconv.FormatInt(req.ContentLength, 10)
	}
	h := req.Header.Get
	lines := []string{
		req.Method, h("Content-Encoding"), h("Content-Language"), length, h("Content-MD5"), h("Content-Type"), h("Date"),
		h("If-Modified-Since"), h("If-Match"), h("If-None-Match"), h("If-Unmodified-Since"), h("Range"),
	}
	for _, name := range slices.Sorted(maps.Keys(req.Header)) { // Azure's collation differs only for names that are never sent here
		if strings.HasPrefix(name, "X-Ms-") {
			lines = append(lines, strings.ToLower(name)+":"+h(name))
		}
	}
	lines = append(lines, "/"+account+req.URL.EscapedPath())
	var parameters []string
	for name, values := range req.URL.Query() {
		parameters = append(parameters, strings.ToLower(name)+":"+strings.Join(values, ","))
	}
	slices.Sort(parameters)

	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(strings.Join(append(lines, parameters...), "\n")))
	return base64.StdEncoding.EncodeToString(mac.Sum(nil))
}

// login is a way to get tokens of Microsoft Entra ID.
type login int

const (
	byCLI       login = iota
	bySelection       // from azidentity's default chain
	byServicePrincipal
	byWorkloadIdentity
	byManagedIdentity
)

func has(variable string) bool { return os.Getenv(variable) != "" }

// chooseLogin follows the order of azidentity's default chain, but takes a managed identity only if the environment announces
// one. The default chain would probe for the metadata server, so it is used only if the user selects from it.
func chooseLogin() login {
	switch {
	case has("AZURE_TOKEN_CREDENTIALS"):
		return bySelection
	case has("AZURE_CLIENT_SECRET"), has("AZURE_CLIENT_CERTIFICATE_PATH"):
		return byServicePrincipal
	case has("AZURE_FEDERATED_TOKEN_FILE"):
		return byWorkloadIdentity
	case has("IDENTITY_ENDPOINT") && (has("IDENTITY_HEADER") || has("IMDS_ENDPOINT")), has("MSI_ENDPOINT"):
		return byManagedIdentity
	}
	return byCLI
}

// UsesCLI reports whether the tokens of this process come from Azure's CLI, if it has no secret for an account.
func UsesCLI() bool {
	selection := strings.ToLower(os.Getenv("AZURE_TOKEN_CREDENTIALS"))
	return chooseLogin() == byCLI || selection == "dev" || selection == "azureclicredential"
}

func findCredential(a storeaddr.Address, client *http.Client) (azcore.TokenCredential, error) {
	options := azcore.ClientOptions{Transport: client}
	// A user who names the authority needs no check of it by Microsoft's public one, which a private cloud cannot reach.
	isNamed := has("AZURE_AUTHORITY_HOST")
	if !isNamed {
		options.Cloud = map[string]cloud.Configuration{"core.usgovcloudapi.net": cloud.AzureGovernment, "core.chinacloudapi.cn": cloud.AzureChina}[a.Cloud]
	}
	once := options
	once.Retry.MaxRetries = -1 // package retry repeats the request that needs the token

	switch chooseLogin() {
	case bySelection:
		return azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: isNamed})
	case byServicePrincipal:
		return azidentity.NewEnvironmentCredential(&azidentity.EnvironmentCredentialOptions{ClientOptions: once, DisableInstanceDiscovery: isNamed})
	case byWorkloadIdentity:
		return azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{ClientOptions: once, DisableInstanceDiscovery: isNamed})
	case byManagedIdentity:
		managed := azidentity.ManagedIdentityCredentialOptions{ClientOptions: once}
		if has("AZURE_CLIENT_ID") {
			managed.ID = azidentity.ClientID(os.Getenv("AZURE_CLIENT_ID"))
		}
		return azidentity.NewManagedIdentityCredential(&managed)
	}
	if _, err := exec.LookPath("az"); err != nil {
		return nil, fmt.Errorf("no credentials for the account %s; run `az login`, or set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or the variables of a "+
			"service principal. On a virtual machine, set AZURE_TOKEN_CREDENTIALS=ManagedIdentityCredential", a.Account)
	}
	return azidentity.NewAzureCLICredential(nil)
}

// loginVariables returns the part of the environment that selects a credential.
func loginVariables() string {
	return strings.Join(slices.DeleteFunc(os.Environ(), func(variable string) bool {
		family, _, _ := strings.Cut(variable, "_")
		return !slices.Contains([]string{"AZURE", "IDENTITY", "IMDS", "MSI"}, family) && !strings.HasPrefix(variable, "PATH=")
	}), "\x00")
}

// entraTokens is the oauth2.TokenSource of a credential.
type entraTokens struct{ credential azcore.TokenCredential }

func (e entraTokens) Token() (*oauth2.Token, error) {
	ctx, cancel := context.WithTimeout(context.Background(), rest.LoginTimeout)
	defer cancel()
	token, err := e.credential.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{"https://storage.azure.com/.default"}})
	if err != nil && ctx.Err() != nil {
		return nil, rest.ErrOutage
	}
	if err != nil && isOutageOfCLI(err) {
		return nil, fmt.Errorf("%w: %s", rest.ErrOutage, rest.Line(err.Error()))
	}
	if err != nil {
		return nil, err
	}
	return &oauth2.Token{AccessToken: token.Token, Expiry: token.ExpiresOn}, nil
}

// isOutageOfCLI reports whether Azure's CLI could not reach the service for credentials. The CLI has one exit code for all failures,
// and prints the error of Python's HTTP client. A wrong certificate, or a refusal by a proxy, is no outage.
func isOutageOfCLI(err error) bool {
	text := err.Error()
	hasNoConnection := strings.Contains(text, "HTTPSConnectionPool(") || strings.Contains(text, "Connection aborted.")
	isRefused := strings.Contains(strings.ToLower(text), "certificate") || strings.Contains(text, "Tunnel connection failed: 40")
	return hasNoConnection && !isRefused
}
