package wire

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// Login says how a client proves who it is. The zero value is anonymous, without TLS.
type Login struct {
	TLS *tls.Config // with a certificate and no Token, that certificate is the login

	// Token is called for each connection and each challenge, from any goroutine. It may be nil.
	Token func(context.Context) (string, error)
}

func (l *Login) method() string {
	switch {
	case l.Token != nil:
		return "token"
	case l.TLS != nil && len(l.TLS.Certificates) > 0:
		return "tls"
	}
	return "none"
}

// ReadTLS reads PEM files. Each name may be empty. Without authorities it trusts those of this machine.
func ReadTLS(authorities, certificate, key string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if authorities != "" {
		text, err := os.ReadFile(authorities)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s has no certificate in PEM", authorities)
		}
	}
	if certificate != "" {
		pair, err := tls.LoadX509KeyPair(certificate, cmp.Or(key, certificate))
		if err != nil {
			return nil, fmt.Errorf("read the client certificate %s: %w", certificate, err)
		}
		config.Certificates = append(config.Certificates, pair)
	}
	return config, nil
}

// TokenOf returns a Login.Token for a token, or for file:PATH. That file is read each time, because it may be renewed.
func TokenOf(text string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) {
		path, isFile := TokenFile(text)
		if !isFile {
			return strings.TrimSpace(strings.TrimPrefix(text, "token:")), nil
		}
		token, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("%w: read the token: %v", failure.ErrDenied, err)
		}
		return strings.TrimSpace(string(token)), nil
	}
}

// TokenFile returns the path in a text for TokenOf, if it names a file.
func TokenFile(text string) (path string, ok bool) {
	path, ok = strings.CutPrefix(text, "file:")
	return strings.TrimPrefix(path, "//"), ok
}

// oauth gets tokens by OAuth's client credentials grant. Its fields are those of the key files of Pulsar's clients.
type oauth struct {
	ID       string `json:"client_id"`
	Secret   string `json:"client_secret"`
	Issuer   string `json:"issuer_url"`
	Audience string `json:"audience"`
	Scope    string `json:"scope"`

	web *http.Client

	mu       sync.Mutex
	endpoint string
	token    *oauth2.Token
}

// OAuth returns a Login.Token for a key file. An audience that is not empty replaces that of the file. The issuer is trusted
// if the authorities of this machine sign it, or those in a PEM file, whose name may be empty. It makes no request yet.
func OAuth(keyFile, audience, authorities string) (func(context.Context) (string, error), error) {
	text, err := os.ReadFile(keyFile)
	if err != nil {
		return nil, err
	}
	o := new(oauth)
	if json.Unmarshal(text, o) != nil || o.ID == "" || o.Secret == "" || o.Issuer == "" { // the error could quote the secret
		return nil, fmt.Errorf("%s is no JSON object with client_id, client_secret and issuer_url", keyFile)
	}
	o.Audience = cmp.Or(audience, o.Audience)
	trusted, _ := x509.SystemCertPool()
	trusted = cmp.Or(trusted, x509.NewCertPool())
	if own, err := os.ReadFile(authorities); err == nil {
		trusted.AppendCertsFromPEM(own)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: trusted}, DisableKeepAlives: true}
	o.web = &http.Client{Timeout: 15 * time.Second, Transport: transport}
	return o.get, nil
}

func (o *oauth) get(ctx context.Context) (_ string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.token.Valid() && !o.token.Expiry.IsZero() {
		return o.token.AccessToken, nil
	}
	if o.endpoint == "" {
		o.endpoint, err = o.discover(ctx)
		if err != nil {
			return "", err
		}
	}
	grant := clientcredentials.Config{ClientID: o.ID, ClientSecret: o.Secret, TokenURL: o.endpoint, Scopes: strings.Fields(o.Scope)}
	if o.Audience != "" {
		grant.EndpointParams = url.Values{"audience": {o.Audience}}
	}
	o.token, err = grant.Token(context.WithValue(ctx, oauth2.HTTPClient, o.web))
	if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok { // its body may repeat the request
		return "", refusal(refused.Response.StatusCode, "gives no token")
	}
	if err != nil {
		return "", fmt.Errorf("%w: the OAuth server gives no token: %v", failure.ErrUnreachable, err)
	}
	return o.token.AccessToken, nil
}

// discover asks the issuer for its token endpoint.
func (o *oauth) discover(ctx context.Context) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(o.Issuer, "/")+"/.well-known/openid-configuration", nil)
	if err != nil {
		return "", fmt.Errorf("%w: issuer_url: %v", failure.ErrDenied, err)
	}
	response, err := o.web.Do(request)
	if err != nil {
		return "", fmt.Errorf("%w: ask the OAuth server: %v", failure.ErrUnreachable, err)
	}
	defer response.Body.Close()
	var found struct {
		Endpoint string `json:"token_endpoint"`
	}
	if json.UnmarshalRead(io.LimitReader(response.Body, 1<<20), &found) != nil || found.Endpoint == "" {
		return "", refusal(response.StatusCode, "names no token endpoint")
	}
	if request.URL.Scheme == "https" && !strings.HasPrefix(found.Endpoint, "https://") {
		return "", refusal(response.StatusCode, "names a token endpoint without TLS")
	}
	return found.Endpoint, nil
}

func refusal(status int, what string) error {
	kind := failure.ErrDenied
	if status >= http.StatusInternalServerError || status == http.StatusTooManyRequests {
		kind = failure.ErrUnreachable
	}
	return fmt.Errorf("%w: the OAuth server %s (HTTP status %d)", kind, what, status)
}
