package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// Address is a parsed connection string.
type Address struct {
	config *pgconn.Config
	name   string

	// monetary is the lc_monetary that the first connection has found. Later ones use it too, so all of them spell money alike.
	monetary string

	// server identifies the one that the first connection has reached; see sameserver.go. Later ones must reach it, too.
	server string

	isLocal bool          // see WithoutSession
	memory  limits.Memory // see WithMemory
}

// Parse reads a connection string as psql does, together with the PG* variables and the password and service files.
// Its error has no password.
func Parse(text string) (Address, error) {
	config, err := parseConfig(text)
	if err != nil {
		return Address{}, err
	}
	keywords := takeKeywords(config)
	if keywords["hostaddr"] != "" && !namesHost(text, config) {
		if config, err = parseConfig(withHost(text, keywords["hostaddr"])); err != nil {
			return Address{}, err
		}
		takeKeywords(config)
	}
	config.Database = cmp.Or(config.Database, config.User)
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, 15*time.Second)
	if err := keywords.apply(config); err != nil {
		return Address{}, err
	}
	host, _, _ := strings.Cut(keywords["hostaddr"], ",")
	name := fmt.Sprintf("%s:%d/%s", cmp.Or(host, config.Host), config.Port, config.Database)
	return Address{config: config, name: name}, nil
}

var errSyntax = errors.New("want postgres://USER:PASSWORD@HOST:PORT/DATABASE, with %40 for an @ in the password, %2F for a / and so on, or host=HOST dbname=DATABASE")

// parseConfig never quotes a text that it cannot divide, since any part of that may be the password.
func parseConfig(text string) (*pgconn.Config, error) {
	if scheme, rest, isURL := strings.Cut(text, "://"); isURL && !strings.Contains(scheme, "=") {
		rest, _, _ = strings.Cut(rest, "?")
		server, database, _ := strings.Cut(rest, "/")
		if scheme != "postgres" && scheme != "postgresql" || strings.Count(server, "@") > 1 || strings.Contains(database, "@") {
			return nil, errSyntax
		}
	}
	config, err := pgconn.ParseConfig(text)
	parseErr, isParseErr := errors.AsType[*pgconn.ParseConfigError](err)
	if !isParseErr {
		return config, err
	}
	parseErr.ConnString = ""
	cause := strings.TrimPrefix(parseErr.Error(), "cannot parse ``: ")
	if strings.HasPrefix(cause, "failed to parse as") || strings.HasPrefix(cause, "invalid port") {
		return nil, errSyntax
	}
	return nil, errors.New(cause)
}

// WithoutSession returns an address whose connections change no setting outside of their transactions. So they work through a pooler in
// transaction mode, and leave nothing to its other clients.
func (a Address) WithoutSession() Address {
	a.isLocal = true
	return a
}

// WithMemory returns an address whose connections leave out the values that cannot fit into a limit; see omit.go.
func (a Address) WithMemory(limit limits.Memory) Address {
	a.memory = limit
	return a
}

// User returns the role that logs in.
func (a Address) User() string { return a.config.User }

// Database returns the name of the database.
func (a Address) Database() string { return a.config.Database }

// String names the server and the database, without the login.
func (a Address) String() string { return a.name }

// pinnedTo returns an address that leads only to one of its servers, given as the host and port that were dialed.
func (a Address) pinnedTo(reached string) Address {
	pinned := a
	pinned.config = a.config.Copy()
	pinned.config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != reached {
			return nil, errors.New("another server was reached first")
		}
		return a.config.DialFunc(ctx, network, address)
	}
	return pinned
}
