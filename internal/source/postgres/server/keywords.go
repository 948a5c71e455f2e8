package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// keywords has the values of those keywords of libpq that pgconn does not know. It would send them to the server as settings.
type keywords map[string]string

// variableOf has each such keyword, with its environment variable if that matters here. Those that apply does not name are accepted
// and have no effect: they tune the client, or belong to a kind of login that then fails.
var variableOf = map[string]string{
	"hostaddr": "PGHOSTADDR", "fallback_application_name": "", "load_balance_hosts": "", "replication": "", "client_encoding": "",
	"keepalives": "", "keepalives_idle": "", "keepalives_interval": "", "keepalives_count": "", "tcp_user_timeout": "",
	"ssl_min_protocol_version": "PGSSLMINPROTOCOLVERSION", "ssl_max_protocol_version": "PGSSLMAXPROTOCOLVERSION",
	"sslcrl": "PGSSLCRL", "sslcrldir": "PGSSLCRLDIR", "requiressl": "PGREQUIRESSL", "requirepeer": "PGREQUIREPEER",
	"sslcompression": "", "sslkeylogfile": "", "gssencmode": "PGGSSENCMODE", "gsslib": "", "gssdelegation": "",
	"scram_client_key": "", "scram_server_key": "", "oauth_issuer": "", "oauth_client_id": "", "oauth_client_secret": "", "oauth_scope": "",
}

// takeKeywords removes the keywords from the settings that a login sends.
func takeKeywords(config *pgconn.Config) keywords {
	settings := make(map[string]string)
	for name, value := range config.RuntimeParams {
		settings[strings.ToLower(name)] = value
	}
	k := make(keywords)
	for name, variable := range variableOf {
		value, isGiven := settings[name]
		if !isGiven {
			value = os.Getenv(variable)
		}
		k[name] = value
		delete(settings, name)
	}
	config.RuntimeParams = settings
	return k
}

// namesHost reports whether a connection string or the environment names a host that hostaddr can stand for.
func namesHost(text string, config *pgconn.Config) bool {
	if network, _ := pgconn.NetworkAddress(config.Host, config.Port); network == "unix" {
		return false
	}
	const defaultHost = "localhost" // on a machine without a folder for sockets
	return config.Host != defaultHost || strings.Contains(text+os.Getenv("PGHOST"), defaultHost)
}

// withHost returns a connection string with another host.
func withHost(text, host string) string {
	switch {
	case !strings.HasPrefix(text, "postgres://") && !strings.HasPrefix(text, "postgresql://"):
		return text + " host=" + host
	case strings.Contains(text, "?"):
		return text + "&host=" + url.QueryEscape(host)
	}
	return text + "?host=" + url.QueryEscape(host)
}

// apply gives a configuration the effect of the keywords. It refuses those that it could only ignore at the cost of security.
func (k keywords) apply(config *pgconn.Config) error {
	attempts := append([]*pgconn.FallbackConfig{{Host: config.Host, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
	if err := k.checkSecurity(attempts); err != nil {
		return err
	}
	if err := k.limitTLS(attempts); err != nil {
		return err
	}
	if err := k.setAddresses(config, attempts); err != nil {
		return err
	}
	const nameSetting = "application_name"
	config.RuntimeParams[nameSetting] = cmp.Or(config.RuntimeParams[nameSetting], k["fallback_application_name"], "ledgerfold")
	return k.setKeepAlive(config)
}

func (k keywords) checkSecurity(attempts []*pgconn.FallbackConfig) error {
	mayBePlain := slices.ContainsFunc(attempts, func(a *pgconn.FallbackConfig) bool { return a.TLSConfig == nil })
	refuse := func(name, why string) error {
		return fmt.Errorf("%s (or %s) is not supported, and ignoring it would weaken security: %s", name, variableOf[name], why)
	}
	for _, name := range []string{"sslcrl", "sslcrldir"} {
		if k[name] != "" {
			return refuse(name, "a revoked certificate would be accepted")
		}
	}
	switch {
	case k["requirepeer"] != "":
		return refuse("requirepeer", "the owner of the socket would not be checked")
	case !slices.Contains([]string{"", "disable", "prefer"}, k["gssencmode"]):
		return refuse("gssencmode", "only disable and prefer work; encrypt with sslmode=verify-full")
	case strings.HasPrefix(k["requiressl"], "1") && mayBePlain:
		return refuse("requiressl", "use sslmode=require")
	}
	return nil
}

var tlsVersions = map[string]uint16{"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}

func (k keywords) limitTLS(attempts []*pgconn.FallbackConfig) error {
	var limits [2]uint16
	for i, name := range []string{"ssl_min_protocol_version", "ssl_max_protocol_version"} {
		version, isKnown := tlsVersions[strings.ToLower(k[name])]
		if !isKnown {
			return fmt.Errorf("%s is %q, want TLSv1, TLSv1.1, TLSv1.2 or TLSv1.3", name, k[name])
		}
		limits[i] = version
	}
	for _, a := range attempts {
		if a.TLSConfig != nil {
			a.TLSConfig.MinVersion, a.TLSConfig.MaxVersion = limits[0], limits[1]
		}
	}
	return nil
}

// setAddresses makes each host resolve to its hostaddr. The name still serves for the certificate and the password file.
func (k keywords) setAddresses(config *pgconn.Config, attempts []*pgconn.FallbackConfig) error {
	if k["hostaddr"] == "" {
		return nil
	}
	var hosts []string
	for _, a := range attempts {
		hosts = append(hosts, a.Host)
	}
	hosts = slices.Compact(hosts) // each has an attempt with TLS and one without
	addresses := slices.Compact(strings.Split(k["hostaddr"], ","))
	if len(hosts) != len(addresses) && len(hosts) > 1 && len(addresses) > 1 {
		return fmt.Errorf("hostaddr has %d addresses for %d hosts", len(addresses), len(hosts))
	}
	resolved := make(map[string][]string)
	for i := range max(len(hosts), len(addresses)) {
		host, address := hosts[i%len(hosts)], addresses[i%len(addresses)]
		if address != "" && net.ParseIP(address) == nil {
			return fmt.Errorf("hostaddr has %q, want a numeric IP address", address)
		}
		resolved[host] = append(resolved[host], address)
	}
	maps.DeleteFunc(resolved, func(_ string, addresses []string) bool { return slices.Contains(addresses, "") })
	lookup := config.LookupFunc
	config.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		if addresses := resolved[host]; addresses != nil {
			return addresses, nil
		}
		return lookup(ctx, host)
	}
	return nil
}

func (k keywords) setKeepAlive(config *pgconn.Config) error {
	numbers := make(map[string]int)
	for _, name := range []string{"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count"} {
		n, err := strconv.Atoi(cmp.Or(k[name], "0"))
		if err != nil {
			return fmt.Errorf("%s is %q, want a number", name, k[name])
		}
		numbers[name] = max(n, 0) // 0 is the default, here as in libpq
	}
	dialer := net.Dialer{Timeout: config.ConnectTimeout, KeepAlive: -1}
	dialer.KeepAliveConfig = net.KeepAliveConfig{
		Enable:   k["keepalives"] == "" || numbers["keepalives"] != 0,
		Idle:     time.Duration(numbers["keepalives_idle"]) * time.Second,
		Interval: time.Duration(numbers["keepalives_interval"]) * time.Second,
		Count:    numbers["keepalives_count"],
	}
	config.DialFunc = dialer.DialContext
	return nil
}
