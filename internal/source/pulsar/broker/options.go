package broker

import (
	"cmp"
	"errors"
	"io/fs"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
)

const (
	subscriptionOption = "pulsar-subscription"
	tokenOption        = "pulsar-token"
	caOption           = "pulsar-ca"
	certOption         = "pulsar-cert"
	keyOption          = "pulsar-key"
	oauthOption        = "pulsar-oauth"
	audienceOption     = "pulsar-audience"
	adminOption        = "pulsar-admin"

	group = "Pulsar options"
)

var definitions = []source.Definition{
	{Name: subscriptionOption, Group: group, Default: "ledgerfold- and the id of the topic",
		Usage: "name of the durable subscription that keeps Pulsar from deleting unread messages; nothing else may use it"},
	{Name: tokenOption, Group: group, IsSecret: true,
		Usage: "authentication token, or file:PATH; prefer LEDGERFOLD_PULSAR_TOKEN, which other users cannot see"},
	{Name: caOption, Group: group, Usage: "PEM file with the CA certificates for the brokers (default: the system's CAs)"},
	{Name: certOption, Group: group, Usage: "PEM file with the client's certificate"},
	{Name: keyOption, Group: group, Usage: "PEM file with the client's private key"},
	{Name: oauthOption, Group: group, Usage: "key file for OAuth client credentials: JSON with client_id, client_secret and issuer_url"},
	{Name: audienceOption, Group: group, Usage: "audience of the OAuth tokens"},
	{Name: adminOption, Group: group, Usage: "URL of the admin API, which a dry run asks for backlog quotas"},
}

func (Driver) Complete(o *source.Options, folder string, getenv func(string) string) {
	for _, option := range []string{caOption, certOption, keyOption, oauthOption} {
		if file := o.Value(option); file != "" {
			o.SetValue(option, source.InFolder(folder, file))
		}
	}
	if o.Value(tokenOption)+o.Value(oauthOption)+o.Value(certOption) == "" {
		o.SetValue(tokenOption, getenv("LEDGERFOLD_PULSAR_TOKEN"))
	}
	if file, isFile := wire.TokenFile(o.Value(tokenOption)); isFile {
		o.SetValue(tokenOption, "file:"+source.InFolder(folder, file))
	}
}

func validateLogin(o *source.Options, a address) error {
	switch {
	case o.Value(tokenOption) != "" && o.Value(oauthOption) != "":
		return source.Usagef("{pulsar-token} and {pulsar-oauth} can't be used together")
	case o.Value(keyOption) != "" && o.Value(certOption) == "":
		return source.Usagef("{pulsar-key} needs {pulsar-cert}")
	case o.Value(audienceOption) != "" && o.Value(oauthOption) == "":
		return source.Usagef("{pulsar-audience} needs {pulsar-oauth}")
	case !a.hasTLS && (o.Value(certOption) != "" || o.Value(caOption) != "" && o.Value(oauthOption) == ""):
		return source.Usagef("{pulsar-ca} and {pulsar-cert} are for TLS, which needs an address with pulsar+ssl://")
	}
	admin, err := adminAddress(o)
	if admin != nil && a.hasTLS && admin.Scheme != "https" {
		return source.Usagef("{pulsar-admin} must begin with https:// if {from} uses TLS, because it gets the same login")
	}
	return err
}

// adminAddress returns the address of the admin API, or nil if the options have none.
func adminAddress(o *source.Options) (*url.URL, error) {
	if o.Value(adminOption) == "" {
		return nil, nil
	}
	u, err := url.Parse(o.Value(adminOption))
	if err != nil || u.Hostname() == "" || u.User != nil || !slices.Contains([]string{"http", "https"}, u.Scheme) {
		return nil, source.Usagef("{pulsar-admin} is no address of Pulsar's admin API; want http://HOST:8080 or https://HOST:8443")
	}
	return u, nil
}

// loginKey is equal for options that log in alike.
func loginKey(o *source.Options) (key []string) {
	for _, d := range definitions {
		if d.Name != subscriptionOption && d.Name != adminOption {
			key = append(key, o.Value(d.Name))
		}
	}
	return key
}

// newClient reads the files of the options, and makes no request.
func (d Driver) newClient(o *source.Options, a address) (_ *wire.Client, err error) {
	c := &wire.Client{Hosts: a.hosts, Timeout: d.Timeout}
	if a.hasTLS {
		c.Login.TLS, err = wire.ReadTLS(o.Value(caOption), o.Value(certOption), o.Value(keyOption))
	}
	if token := o.Value(tokenOption); token != "" {
		c.Login.Token = wire.TokenOf(token)
	}
	if file := o.Value(oauthOption); file != "" && err == nil {
		c.Login.Token, err = wire.OAuth(file, o.Value(audienceOption), o.Value(caOption))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, source.Missing(err)
	case err != nil:
		return nil, source.Usagef("%w", err)
	}
	return c, nil
}

// address is pulsar://HOST:PORT,HOST:PORT/TENANT/NAMESPACE/TOPIC. The topic can be a pattern.
type address struct {
	hosts     []string // with ports
	hasTLS    bool
	namespace string // with its tenant
	topic     string // the full name
}

func parseAddress(text string) (a address, _ error) {
	// The text is not repeated, because it may have a password.
	wrong := func(why string) (address, error) {
		return address{}, source.Usagef("{from} is no address of Pulsar: %s; want pulsar://HOST:6650/TENANT/NAMESPACE/TOPIC, or pulsar+ssl://HOST:6651/... for TLS", why)
	}
	scheme, rest, _ := strings.Cut(text, "://")
	hosts, path, _ := strings.Cut(rest, "/")
	parts := strings.Split(strings.TrimPrefix(path, "persistent://"), "/")
	if len(parts) == 1 {
		parts = []string{"public", "default", parts[0]}
	}
	a.hasTLS = strings.EqualFold(scheme, "pulsar+ssl")
	switch {
	case !a.hasTLS && !strings.EqualFold(scheme, "pulsar"):
		return wrong("it does not begin with the scheme of a broker")
	case strings.Contains(hosts, "@"):
		return wrong("it has a user, but logins have options of their own")
	case strings.HasPrefix(path, "non-persistent:"):
		return wrong("a non-persistent topic keeps no messages")
	case len(parts) != 3 || parts[0] == "" || parts[1] == "" || parts[2] == "":
		return wrong("it does not end with a topic, or with a tenant, a namespace and a topic")
	case names.IsPattern(parts[0] + parts[1]):
		return wrong("only the topic can have wildcards")
	}
	a.namespace, a.topic = parts[0]+"/"+parts[1], "persistent://"+strings.Join(parts, "/")
	for host := range strings.SplitSeq(hosts, ",") {
		name, port, err := net.SplitHostPort(host)
		if err != nil {
			name = strings.Trim(host, "[]")
		}
		port = cmp.Or(port, a.defaultPort())
		if _, err := strconv.ParseUint(port, 10, 16); err != nil || name == "" {
			return wrong("a host or its port is wrong")
		}
		a.hosts = append(a.hosts, net.JoinHostPort(name, port))
	}
	return a, nil
}

func (a address) defaultPort() string {
	if a.hasTLS {
		return "6651"
	}
	return "6650"
}
