package server

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A cycle can vanish with its machine, or freeze while its sockets stay open. It must not keep its slot, its snapshot or its locks then.
// So each state of a session has a timeout in the server, which a living cycle never reaches:
//
//	state of the session          ended by                               kept alive by
//	streaming                     wal_sender_timeout                     Stream.watch
//	idle in a transaction         idle_in_transaction_session_timeout    the heartbeat
//	idle                          idle_session_timeout                   the heartbeat
//	sending rows                  tcp_user_timeout                       reading them
//	waiting for a lock            lock_timeout

// maxPatience is how long either side waits for a sign of life from the other. A copy reads no rows while the store is retried.
const maxPatience = 5 * time.Minute

// patienceFor returns the timeouts of a session that serves a context.
func patienceFor(ctx context.Context) time.Duration {
	const closingTime = 10 * time.Second // a cycle still advances its slot after its work has ended
	if end, ends := ctx.Deadline(); ends {
		return min(maxPatience, max(time.Until(end), 0)+closingTime)
	}
	return maxPatience
}

// maxWait is how long a cycle waits for other users of the server.
const maxWait = 30 * time.Second

// WaitLimit returns how long to wait for other users of the server: 30 seconds, or a third of the time that is left.
func WaitLimit(ctx context.Context) time.Duration {
	if end, ends := ctx.Deadline(); ends {
		return min(maxWait, time.Until(end)/3)
	}
	return maxWait
}

// millis spells a timeout as a setting, in which 0 would mean none.
func millis(d time.Duration) string { return strconv.FormatInt(max(d.Milliseconds(), 1), 10) }

// limitWaits makes statements fail with ErrWaited after WaitLimit.
func (c *Conn) limitWaits(ctx context.Context) error {
	return c.Exec(ctx, "set lock_timeout = "+millis(WaitLimit(ctx)))
}

// settings returns those that keep the settings of the database and the role from cutting a long read short, or from changing its result.
func (c *Conn) settings(patience time.Duration) map[string]string {
	settings := map[string]string{
		"statement_timeout":                   "0",
		"lock_timeout":                        millis(maxWait),
		"idle_in_transaction_session_timeout": millis(patience),
		"idle_session_timeout":                millis(patience),
		"row_security":                        "off", // a policy then fails the query, and does not filter it
		"standard_conforming_strings":         "on",
		"synchronize_seqscans":                "off", // rows come in the order of their ids
		"max_parallel_workers_per_gather":     "0",
		"jit":                                 "off",
	}
	maps.Copy(settings, pgtype.Settings())
	if c.Version >= 17 {
		settings["transaction_timeout"] = "0"
	}
	if c.same.monetary != "" {
		settings["lc_monetary"] = c.same.monetary
	}
	return settings
}

// prepare checks the version, and sets the session up. Some proxies drop the settings of a login, so it uses SET. Some poolers
// pass each statement to another session, so it reads the settings back. It asks for the encoding, too, because a pooler reports that of its
// first login, although the database may be a new one.
func (c *Conn) prepare(ctx context.Context) error {
	version := c.conn.ParameterStatus("server_version")
	_, _ = fmt.Sscanf(version, "%d.%d", &c.Version, &c.minor) // 0 is too old
	if c.Version < OldestVersion {
		return fmt.Errorf("%w: it has version %s, and %d or later is needed; read older versions through Debezium", ErrSetup, version, OldestVersion)
	}
	if c.same.isLocal {
		row, err := c.command(ctx, "select pg_catalog.current_setting('lc_monetary'), pg_catalog.pg_backend_pid(), pg_catalog.getdatabaseencoding(), "+serverID, 4)
		if err == nil {
			c.isPooled = string(row[1]) != fmt.Sprint(c.conn.PID())
			c.same.monetary = cmp.Or(c.same.monetary, string(row[0]))
			c.encoding, c.same.server = string(row[2]), string(row[3])
		}
		return err
	}
	wanted := c.settings(c.patience)
	names := slices.Sorted(maps.Keys(wanted))
	const senderTimeout = "select set_config('wal_sender_timeout', '1min', false) where current_setting('wal_sender_timeout') = '0'"
	if err := c.Exec(ctx, c.setAll("session", wanted)+senderTimeout); err != nil {
		return err
	}

	asked := strings.Join(slices.Concat(names, []string{"lc_monetary", "server_encoding", "in_hot_standby"}), ",")
	results, err := c.run(ctx, "select lower(name), setting from pg_catalog.pg_settings where lower(name) = any('{"+asked+"}') union all select 'server', "+serverID)
	if err != nil {
		return err
	}
	actual := make(map[string]string)
	for _, result := range results {
		for _, row := range result.Rows {
			actual[string(row[0])] = string(row[1])
		}
	}
	for _, name := range names {
		if actual[name] != wanted[name] {
			return fmt.Errorf("%w: the session has %s = %q after it was set to %q, as behind a pooler in transaction mode; "+
				"connect to the server itself, or use the method select",
				ErrSetup, name, actual[name], wanted[name])
		}
	}
	c.same.monetary = cmp.Or(c.same.monetary, actual["lc_monetary"])
	c.encoding, c.same.server = actual["server_encoding"], actual["server"]
	c.isStandby = actual["in_hot_standby"] == "on"
	return nil
}

// setAll returns the statements that apply settings for the session, or for the transaction if scope is local. They also set
// tcp_user_timeout, which cannot be read back from a Unix socket.
func (c *Conn) setAll(scope string, settings map[string]string) string {
	var statements strings.Builder
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		fmt.Fprintf(&statements, "set %s %s = %s; ", scope, name, Literal(settings[name]))
	}
	fmt.Fprintf(&statements, "set %s tcp_user_timeout = %s; ", scope, millis(c.patience))
	return statements.String()
}

// begin begins a transaction that reads one snapshot. first is its first statement, and may be empty.
func (c *Conn) begin(ctx context.Context, first string) error {
	settings := map[string]string{}
	if c.same.isLocal {
		settings = c.settings(c.patience)
	}
	settings["lock_timeout"] = millis(WaitLimit(ctx))
	statements := "begin isolation level repeatable read read only; " + first + "; " + c.setAll("local", settings)
	if c.isPooled { // its queries are not cancelled, so the server must notice by itself that they are abandoned. Not every system can
		statements += "select set_config('client_connection_check_interval', '1000', true) where version() like '%linux%'"
	}
	return c.Exec(ctx, statements)
}

// startHeartbeat sends an empty statement often enough to keep an idle session from timing out, until the connection is closed.
func (c *Conn) startHeartbeat(patience time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	c.endHeartbeat = func() {
		cancel()
		<-ended
	}
	go func() {
		defer close(ended)
		for manifest.Sleep(ctx, patience/5) == nil {
			_ = c.Exec(ctx, ";") // the next statement meets the same fault
		}
	}()
}
