package server

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Address is a server with a login.
type Address struct {
	Database string // may be empty

	user, password string
	host, port     string
	parameters     map[string]string // by the names in knownParameters
}

// The parameters have the names and the meanings of the options of the program mysql.
var (
	knownParameters = []string{"ssl-mode", "ssl-ca", "ssl-cert", "ssl-key", "socket", "defaults-file"}
	sslModes        = []string{"DISABLED", "PREFERRED", "REQUIRED", "VERIFY_CA", "VERIFY_IDENTITY"}
)

// Parse reads mysql://USER:PASSWORD@HOST:PORT/DATABASE?PARAMETERS. It reads no file, and its errors never quote the password.
func Parse(text string) (a Address, _ error) {
	u, err := url.Parse(text)
	switch {
	case !strings.HasPrefix(strings.ToLower(text), "mysql://") && !strings.HasPrefix(strings.ToLower(text), "mariadb://"):
		return a, errors.New("it must begin with mysql:// or mariadb://, as in mysql://USER@HOST:PORT/DATABASE")
	case err != nil, u.Fragment != "", u.Opaque != "", strings.Contains(u.Path, "@"):
		return a, errors.New("want mysql://USER@HOST:PORT/DATABASE; write characters such as / # ? % in a password as %2F %23 %3F %25, or put the password into MYSQL_PWD")
	}
	a = Address{user: u.User.Username(), host: u.Hostname(), port: u.Port(), Database: strings.Trim(u.Path, "/"), parameters: make(map[string]string)}
	a.password, _ = u.User.Password()
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return a, errors.New("its parameters are not NAME=VALUE, joined by &")
	}
	for name, values := range query {
		name = optionName(name)
		if !slices.Contains(knownParameters, name) {
			return a, fmt.Errorf("it has the parameter %q, want one of %s", name, strings.Join(knownParameters, ", "))
		}
		a.parameters[name] = values[len(values)-1]
	}
	switch {
	case a.host == "" && a.parameters["socket"] == "":
		return a, errors.New("it has no host")
	case strings.Contains(a.host, ","):
		return a, errors.New("it has several hosts, want one")
	case strings.Contains(a.Database, "/"):
		return a, errors.New("its path must be one database; name tables with the option table")
	}
	_, err = a.sslMode()
	return a, err
}

func optionName(name string) string { return strings.ReplaceAll(strings.ToLower(name), "_", "-") }

// String returns the server and the database, without the login.
func (a Address) String() string {
	_, place := a.place()
	return place + "/" + a.Database
}

// User returns the name in the address, which may be empty.
func (a Address) User() string { return a.user }

func (a Address) place() (network, address string) {
	if socket := a.parameters["socket"]; socket != "" {
		return "unix", socket
	}
	return "tcp", net.JoinHostPort(a.host, cmp.Or(a.port, "3306"))
}

// sslMode returns one of sslModes.
func (a Address) sslMode() (string, error) {
	mode := strings.ToUpper(strings.ReplaceAll(a.parameters["ssl-mode"], "-", "_"))
	switch {
	case mode == "" && a.parameters["ssl-ca"] != "":
		return "VERIFY_CA", nil
	case mode == "":
		return "PREFERRED", nil
	case !slices.Contains(sslModes, mode):
		return "", fmt.Errorf("ssl-mode is %q, want one of %s", mode, strings.Join(sslModes, ", "))
	}
	return mode, nil
}

// completed returns the address with what it leaves to the option file and to the environment, in that order.
func (a Address) completed() (Address, error) {
	options, err := readOptionFile(a.parameters["defaults-file"])
	if err != nil {
		return a, err
	}
	if options["user"] != "" && a.user != "" && options["user"] != a.user { // that password is of another account
		delete(options, "password")
	}
	a.user = cmp.Or(a.user, options["user"], os.Getenv("USER"))
	a.password = cmp.Or(a.password, options["password"], os.Getenv("MYSQL_PWD"))
	given := a.parameters
	a.parameters = map[string]string{"socket": given["socket"]}
	for _, name := range knownParameters {
		if strings.HasPrefix(name, "ssl-") {
			a.parameters[name] = cmp.Or(given[name], options[name])
		}
	}
	return a, nil
}

// readOptionFile returns the options of the group [client] in a file. Without a name it reads ~/.my.cnf, if that exists.
func readOptionFile(name string) (map[string]string, error) {
	isNamed := name != ""
	if !isNamed {
		home, err := os.UserHomeDir()
		if err != nil {
			return nil, nil
		}
		name = filepath.Join(home, ".my.cnf")
	}
	text, err := os.ReadFile(name)
	if !isNamed && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)) {
		return nil, nil
	}
	return parseOptionFile(string(text)), err
}

var optionEscapes = strings.NewReplacer(`\b`, "\b", `\t`, "\t", `\n`, "\n", `\r`, "\r", `\\`, `\`, `\s`, " ", `\"`, `"`, `\'`, `'`)

func parseOptionFile(text string) map[string]string {
	options, group := make(map[string]string), ""
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		line = strings.TrimSpace(withoutComment(line))
		if name, isGroup := strings.CutPrefix(line, "["); isGroup {
			group = strings.ToLower(strings.TrimSpace(strings.TrimSuffix(name, "]")))
		}
		name, value, hasValue := strings.Cut(line, "=")
		if group != "client" || !hasValue {
			continue
		}
		value = strings.TrimSpace(value)
		if last := len(value) - 1; last > 0 && value[0] == value[last] && (value[0] == '"' || value[0] == '\'') {
			value = value[1:last]
		}
		options[optionName(strings.TrimSpace(name))] = optionEscapes.Replace(value)
	}
	return options
}

// withoutComment cuts a line at the first # outside of quotes.
func withoutComment(line string) string {
	var quote byte
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case quote != 0 && c == '\\':
			i++
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case quote == 0 && c == '#':
			return line[:i]
		}
	}
	return line
}

// tlsConfig returns nil if the connection is not encrypted. isOffered says whether the server can do that.
func (a Address) tlsConfig(isOffered bool) (*tls.Config, error) {
	mode, err := a.sslMode()
	network, _ := a.place()
	switch {
	case err != nil, mode == "DISABLED", mode == "PREFERRED" && (!isOffered || network == "unix"):
		return nil, err
	case !isOffered:
		return nil, fmt.Errorf("ssl-mode is %s, but the server offers no TLS", mode)
	}
	config := &tls.Config{ServerName: a.host, InsecureSkipVerify: mode != "VERIFY_IDENTITY"}
	if name := a.parameters["ssl-ca"]; name != "" {
		pem, err := os.ReadFile(name)
		if err != nil {
			return nil, fmt.Errorf("ssl-ca: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("ssl-ca: %s has no certificate in PEM", name)
		}
	}
	if mode == "VERIFY_CA" {
		if config.RootCAs == nil { // anybody can get a certificate for some name from a public authority
			return nil, errors.New("ssl-mode is VERIFY_CA, which needs ssl-ca")
		}
		config.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, config.RootCAs) }
	}
	if certificate, key := a.parameters["ssl-cert"], a.parameters["ssl-key"]; certificate+key != "" {
		pair, err := tls.LoadX509KeyPair(cmp.Or(certificate, key), cmp.Or(key, certificate))
		if err != nil {
			return nil, fmt.Errorf("ssl-cert and ssl-key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// verifyChain checks the certificate of a server, but not its name.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	if _, err := chain[0].Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}
