package kafka

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/magiconair/properties"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// Settings say how to connect to a cluster. Their names are those of Kafka's Java clients, such as
// "security.protocol"; the constants below have those that are used. The zero value connects
// without TLS and without a user.
type Settings map[string]string

// The settings that are used. Where librdkafka, which kcat uses, has another name for one, that name
// works, too.
const (
	BootstrapServers = "bootstrap.servers" // for an address without brokers
	ClientID         = "client.id"

	SecurityProtocol = "security.protocol" // PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL
	SASLMechanism    = "sasl.mechanism"    // PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER or AWS_MSK_IAM
	SASLJAAS         = "sasl.jaas.config"  // has the user and the password, as the next two
	SASLUser         = "sasl.username"
	SASLPassword     = "sasl.password"                       // of OAUTHBEARER: the token
	SASLTokenFile    = "sasl.oauthbearer.token.endpoint.url" // file:///path, or the token endpoint of an OAuth server

	// Of OAuth's client credentials, which SASLJAAS may have instead.
	OAuthClient     = "sasl.oauthbearer.client.credentials.client.id"
	OAuthSecret     = "sasl.oauthbearer.client.credentials.client.secret"
	OAuthScope      = "sasl.oauthbearer.scope"
	OAuthExtensions = "sasl.oauthbearer.extensions" // as in logicalCluster=lkc-1,identityPoolId=pool-1

	// The classes of Java that log in. They tell MSK's IAM from other tokens.
	loginHandler  = "sasl.login.callback.handler.class"
	clientHandler = "sasl.client.callback.handler.class"

	registryURL  = "schema.registry.url"
	registryUser = "basic.auth.user.info"

	// Certificates are PEM: a file, or the text itself.
	TrustFile   = "ssl.truststore.location"
	TrustText   = "ssl.truststore.certificates"
	CertFile    = "ssl.keystore.location" // the chain, and also the key unless KeyFile has it
	CertText    = "ssl.keystore.certificate.chain"
	KeyFile     = "ssl.key.location"
	KeyText     = "ssl.keystore.key"
	KeyPassword = "ssl.key.password"                      // of an encrypted key
	CheckHost   = "ssl.endpoint.identification.algorithm" // https, or empty: any host with a valid certificate
)

var used = []string{
	BootstrapServers, ClientID, SecurityProtocol, SASLMechanism, SASLJAAS, SASLUser, SASLPassword, SASLTokenFile,
	TrustFile, TrustText, CertFile, CertText, KeyFile, KeyText, KeyPassword, CheckHost,
	OAuthClient, OAuthSecret, OAuthScope, OAuthExtensions, loginHandler, clientHandler, registryURL, registryUser,
}

// otherNames are those of librdkafka.
var otherNames = map[string]string{
	"metadata.broker.list":            BootstrapServers,
	"sasl.mechanisms":                 SASLMechanism,
	"ssl.ca.location":                 TrustFile,
	"ssl.ca.pem":                      TrustText,
	"ssl.certificate.location":        CertFile,
	"ssl.certificate.pem":             CertText,
	"sasl.oauthbearer.client.id":      OAuthClient,
	"sasl.oauthbearer.client.secret":  OAuthSecret,
	"schema.registry." + registryUser: registryUser,
	"ssl.key.pem":                     KeyText,
}

// withoutEffect matches settings that tune what this client does by itself. All others of security
// must be known, because a connection without them would fail, or be less safe than it looks.
var (
	ofSecurity    = lazy.Regexp(`^(sasl|ssl|security|enable\.ssl|config\.providers)\b`)
	withoutEffect = lazy.Regexp(`^(ssl\.(protocol|enabled\.protocols|cipher\.suites|provider|(key|trust)manager\.algorithm|secure\.random\.implementation|(trust|key)store\.(type|password))|` +
		`security\.providers|sasl\.oauthbearer\.(method|header\.urlencode)|sasl\.login\.(refresh|retry|connect|read)\..*)$`)
)

// ErrSettings says that settings or an address are wrong. Nothing was sent.
var ErrSettings = exit.New(exit.Usage, "settings of Kafka",
	"nothing was done. docs/reference/kafka-security.md has examples")

// ReadSettings reads a properties file, as --command-config of Kafka's own tools does. Settings that
// have nothing to do with the connection are left out.
func ReadSettings(file string) (Settings, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	// Passwords can have ${ in them.
	p, err := (&properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}).LoadBytes(bytes.TrimPrefix(text, []byte("\ufeff")))
	if err != nil {
		return nil, fmt.Errorf("%s: %w: it is not a properties file (want lines such as security.protocol=SASL_SSL)", file, ErrSettings)
	}
	s := make(Settings)
	for name, value := range p.Map() {
		if known, ok := otherNames[name]; ok {
			name = known
		}
		switch {
		case slices.Contains(used, name):
			s[name] = strings.TrimSpace(value)
		case ofSecurity().MatchString(name) && !withoutEffect().MatchString(name):
			return nil, fmt.Errorf("%s: %w: %s is not supported (want %s)", file, ErrSettings, name, strings.Join(used, ", "))
		}
	}
	return s, nil
}

// With returns the settings with others, which replace those of the same name. Empty ones do not.
func (s Settings) With(others Settings) Settings {
	all := maps.Clone(s)
	if all == nil {
		all = make(Settings)
	}
	for name, value := range others {
		if value != "" {
			all[name] = value
		}
	}
	return all
}

// RegistrySecret returns the user:password that the settings have for the schema registry at an address, or "".
func (s Settings) RegistrySecret(address string) string {
	for known := range strings.SplitSeq(s[registryURL], ",") {
		if strings.Trim(known, " /") == strings.TrimRight(address, "/") {
			return s[registryUser]
		}
	}
	return ""
}

// options are those of the client.
func (s Settings) options() ([]kgo.Opt, error) {
	var options []kgo.Opt
	if id := s[ClientID]; id != "" {
		options = append(options, kgo.ClientID(id))
	}
	protocol, err := s.protocol()
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(protocol, "SSL") {
		c, err := s.tls()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.DialTLSConfig(c))
	}
	if strings.HasPrefix(protocol, "SASL_") {
		m, err := s.mechanism()
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.SASL(m))
	}
	return options, nil
}

// protocol is SecurityProtocol, or what the other settings need. A password is sent without TLS
// only if SecurityProtocol says so.
func (s Settings) protocol() (string, error) {
	hasUser := s[SASLMechanism]+s[SASLJAAS]+s[SASLUser]+s[SASLPassword]+s[SASLTokenFile] != ""
	hasCertificates := s[TrustFile]+s[TrustText]+s[CertFile]+s[CertText] != ""
	switch text := strings.ToUpper(s[SecurityProtocol]); {
	case slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, text):
		if hasUser && !strings.HasPrefix(text, "SASL_") {
			return "", wrong("%s is %s, which sends no user; want SASL_%s", SecurityProtocol, text, text)
		}
		return text, nil
	case text != "":
		return "", wrong("%s is %q, want PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL", SecurityProtocol, s[SecurityProtocol])
	case hasUser:
		return "SASL_SSL", nil
	case hasCertificates:
		return "SSL", nil
	}
	return "PLAINTEXT", nil
}

func (s Settings) tls() (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	authorities, err := s.pem(TrustFile, TrustText)
	if err != nil {
		return nil, err
	}
	if authorities != nil {
		c.RootCAs = certPool(authorities)
		if c.RootCAs == nil {
			return nil, wrong("%s has no certificate", cmp.Or(s[TrustFile], TrustText))
		}
	}
	chain, err := s.pem(CertFile, CertText)
	if err != nil {
		return nil, err
	}
	key, err := s.pem(KeyFile, KeyText)
	if err != nil {
		return nil, err
	}
	if chain != nil {
		if key == nil {
			key = chain
		}
		own, err := keyPair(chain, key, s[KeyPassword])
		if err != nil {
			return nil, wrong("the client certificate cannot be used: %v", err)
		}
		c.Certificates = []tls.Certificate{own}
	}
	if check, ok := s[CheckHost]; ok && check == "" {
		anyHost(c)
	}
	return c, nil
}

// anyHost accepts a certificate for another host, if an authority has signed it.
func anyHost(c *tls.Config) {
	c.InsecureSkipVerify = true // VerifyConnection does it
	c.VerifyConnection = func(state tls.ConnectionState) error {
		between := x509.NewCertPool()
		for _, cert := range state.PeerCertificates[1:] {
			between.AddCert(cert)
		}
		_, err := state.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: c.RootCAs, Intermediates: between})
		return err
	}
}

// pem is the text of certificates or of a key: from a file, or from a setting itself. It is nil if
// neither is set.
func (s Settings) pem(file, text string) ([]byte, error) {
	if s[file] == "" {
		if s[text] == "" {
			return nil, nil
		}
		return []byte(s[text]), nil
	}
	found, err := os.ReadFile(s[file])
	if err != nil {
		return nil, wrong("%s: %v", file, err)
	}
	if !pemMarkers().Match(found) {
		return nil, wrong("%s: %s is no PEM file; convert it, a truststore by `keytool -list -rfc -keystore %[2]s > ca.pem`, "+
			"and a keystore by `openssl pkcs12 -in %[2]s -nodes -out client.pem`", file, s[file])
	}
	return found, nil
}

func wrong(text string, args ...any) error {
	return option.Errorf("%w: "+text, append([]any{ErrSettings}, args...)...)
}
