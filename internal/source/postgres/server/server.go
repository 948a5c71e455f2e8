// Package server talks to one server of Postgres: queries, replication slots, exported snapshots and the stream of changes.
// Its errors have the kinds of package failure.
package server

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
)

// Address is a parsed connection string.
type Address struct{ config *pgconn.Config }

// sessionSettings keep the settings of the database and the role from cutting a long read short, or from changing its result.
var sessionSettings = map[string]string{
	"statement_timeout": "0", "idle_in_transaction_session_timeout": "0", "wal_sender_timeout": "0", "lock_timeout": "0",
	"row_security":                    "off", // a policy then fails the query, and does not filter it
	"standard_conforming_strings":     "on",
	"synchronize_seqscans":            "off", // rows come in the order of their ids
	"max_parallel_workers_per_gather": "0",
	"jit":                             "off",
}

// Parse reads a connection string as psql does, together with the PG* variables and the password and service files.
// Its error has no password.
func Parse(text string) (Address, error) {
	config, err := parseConfig(text)
	if err != nil {
		return Address{}, err
	}
	config.Database = cmp.Or(config.Database, config.User)
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, 15*time.Second)
	settings := map[string]string{"application_name": "ledgerfold"}
	for name, value := range config.RuntimeParams {
		settings[strings.ToLower(name)] = value
	}
	delete(settings, "replication")
	maps.Copy(settings, sessionSettings)
	maps.Copy(settings, pgtype.Settings())
	config.RuntimeParams = settings
	return Address{config}, nil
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

// Database returns the name of the database.
func (a Address) Database() string { return a.config.Database }

// String names the server and the database, without the login.
func (a Address) String() string {
	return fmt.Sprintf("%s:%d/%s", a.config.Host, a.config.Port, a.config.Database)
}

// Conn is one connection. It is not safe for concurrent use.
type Conn struct {
	Version int // the major one

	conn *pgconn.PgConn
	same Address // leads to this server, even if the connection string has several
}

// OldestVersion is the first one that can scan a range of row ids.
const OldestVersion = 14

// Connect opens a connection for queries. The caller closes it.
func (a Address) Connect(ctx context.Context) (*Conn, error) { return a.connect(ctx, false) }

// Again opens another connection to the same server. It may be called during a use of c.
func (c *Conn) Again(ctx context.Context) (*Conn, error) { return c.same.connect(ctx, false) }

func (a Address) connect(ctx context.Context, replicates bool) (*Conn, error) {
	config := a.config.Copy()
	if replicates {
		config.RuntimeParams["replication"] = "database"
	}
	var reached string
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := a.config.DialFunc(ctx, network, address)
		if err == nil {
			reached = address
		}
		return conn, err
	}
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, explainConnect(ctx, a, err)
	}
	c := &Conn{conn: conn, same: a.pinnedTo(reached)}
	if err := c.prepare(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

func (a Address) pinnedTo(reached string) Address {
	pinned := a.config.Copy()
	pinned.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != reached {
			return nil, errors.New("another server was reached first")
		}
		return a.config.DialFunc(ctx, network, address)
	}
	return Address{pinned}
}

// prepare checks the version, and switches off the timeouts that older versions do not know.
func (c *Conn) prepare(ctx context.Context) error {
	version := c.conn.ParameterStatus("server_version")
	_, _ = fmt.Sscanf(version, "%d", &c.Version) // 0 is too old
	if c.Version < OldestVersion {
		return fmt.Errorf("%w: it has version %s, and %d or later is needed; read older versions through Debezium", ErrSetup, version, OldestVersion)
	}
	statements := "set idle_session_timeout = 0"
	if c.Version >= 17 {
		statements += "; set transaction_timeout = 0"
	}
	return c.Exec(ctx, statements)
}

// Close ends the connection, with its transaction and its temporary slots.
func (c *Conn) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.conn.Close(ctx) // the socket is closed in any case
}

// Exec runs statements whose results are not needed.
func (c *Conn) Exec(ctx context.Context, sql string) error {
	_, err := c.conn.Exec(ctx, sql).ReadAll()
	return explain(ctx, err)
}

// Rows calls use for each row of a query. A null is nil, and the values are valid until use returns. An error of use closes the
// connection, since the rest of the result may be large.
func (c *Conn) Rows(ctx context.Context, sql string, arguments [][]byte, use func(values [][]byte) error) error {
	result := c.conn.ExecParams(ctx, sql, arguments, nil, nil, nil)
	for result.NextRow() {
		if err := use(result.Values()); err != nil {
			_ = c.conn.Conn().Close()
			_, _ = result.Close()
			return err
		}
	}
	_, err := result.Close()
	return explain(ctx, err)
}

// Select returns the rows of a query. Its columns are the JSON names of the fields of T.
func Select[T any](ctx context.Context, c *Conn, sql string, arguments ...string) (rows []T, _ error) {
	texts := make([][]byte, len(arguments))
	for i, argument := range arguments {
		texts[i] = []byte(argument)
	}
	err := c.Rows(ctx, "select to_json(result) from ("+sql+") result", texts, func(values [][]byte) error {
		var row T
		err := json.Unmarshal(values[0], &row, json.MatchCaseInsensitiveNames(true))
		rows = append(rows, row)
		return err
	})
	return rows, err
}

// Quote returns a name as an identifier of SQL.
func Quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

// Literal returns a text as a string of SQL.
func Literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// Array returns numbers as the text of an array, for an argument of a query.
func Array[N int | uint32](numbers []N) string {
	texts := make([]string, len(numbers))
	for i, n := range numbers {
		texts[i] = strconv.FormatInt(int64(n), 10)
	}
	return "{" + strings.Join(texts, ",") + "}"
}

// maxWait is how long a statement waits for other transactions.
const maxWait = 30 * time.Second

// limitWaits makes statements fail with ErrWaited after maxWait, or after a third of the time that is left.
func (c *Conn) limitWaits(ctx context.Context) error {
	limit := maxWait
	if end, ends := ctx.Deadline(); ends {
		limit = min(limit, time.Until(end)/3)
	}
	return c.Exec(ctx, "set lock_timeout = "+strconv.FormatInt(max(limit.Milliseconds(), 1), 10))
}
