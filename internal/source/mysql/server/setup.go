package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/gtid"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// Setup is what a source needs to know of the settings of a server.
type Setup struct {
	IgnoresCase  bool // in the names of databases and tables
	LogsCascades bool // the log has the rows that foreign keys delete or update
	IsReadOnly   bool // it is a replica, which may be behind

	OwnSource string   // of the GTIDs that it assigns
	Notes     []string // about settings that cost comparisons
}

// variables has global variables by their names.
type variables map[string]string

func (v variables) isOn(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return v[name] == "ON" })
}

// ReadSetup returns the settings. If the server's log cannot be followed, the error has the statements that change that.
func (c *Conn) ReadSetup(ctx context.Context) (s Setup, _ error) {
	rows, err := c.Rows(ctx, `show global variables where variable_name in ('log_bin', 'binlog_format', 'gtid_mode', 'binlog_row_image',
		'binlog_row_value_options', 'lower_case_table_names', 'innodb_native_foreign_keys', 'read_only', 'server_uuid', 'gtid_domain_id',
		'log_slave_updates', 'log_replica_updates', 'wsrep_on', 'gtid_slave_pos')`)
	if err != nil {
		return s, err
	}
	v := make(variables)
	for _, row := range rows {
		v[row[0]] = row[1]
	}
	if err := c.checkSetup(ctx, v); err != nil {
		return s, err
	}
	s = Setup{
		IgnoresCase: v["lower_case_table_names"] != "0", LogsCascades: v["innodb_native_foreign_keys"] == "OFF",
		IsReadOnly: v["read_only"] != "OFF", OwnSource: v["server_uuid"] + v["gtid_domain_id"],
	}
	if image := v["binlog_row_image"]; !strings.HasPrefix(image, "FULL") {
		s.Notes = append(s.Notes, "the server logs only parts of rows, so a change costs a comparison of its table; run: "+c.assignment("binlog_row_image", "FULL"))
	}
	if v["binlog_row_value_options"] != "" {
		s.Notes = append(s.Notes, "the server logs only parts of JSON values, so an update costs a comparison of its table; run: "+c.assignment("binlog_row_value_options", "''"))
	}
	return s, nil
}

// assignment returns the statement that changes a variable.
func (c *Conn) assignment(name, value string) string {
	if c.IsMariaDB {
		return fmt.Sprintf("SET GLOBAL %s = %s;", name, value)
	}
	return fmt.Sprintf("SET PERSIST %s = %s;", name, value)
}

func (c *Conn) checkSetup(ctx context.Context, v variables) error {
	if !c.IsMariaDB && strings.HasPrefix(c.client.GetServerVersion(), "5.") {
		return source.Usagef("the server is MySQL %s, and the oldest that can be followed is 8.0", c.client.GetServerVersion())
	}
	var faults, statements, lines []string // lines are those of the option file
	if !v.isOn("log_bin") {
		faults, lines = append(faults, "log_bin is OFF"), append(lines, "log-bin = binlog")
	}
	if format := v["binlog_format"]; format != "ROW" && format != "" {
		faults, statements = append(faults, "binlog_format is "+format), append(statements, c.assignment("binlog_format", "ROW"))
		if c.IsMariaDB {
			lines = append(lines, "binlog-format = ROW")
		}
	}
	modes := []string{"OFF", "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON"}
	if at := slices.Index(modes, v["gtid_mode"]); at >= 0 && modes[at] != "ON" {
		faults, statements = append(faults, "gtid_mode is "+modes[at]), append(statements, c.assignment("enforce_gtid_consistency", "ON"))
		for _, mode := range modes[at+1:] { // it changes only one step at a time
			statements = append(statements, c.assignment("gtid_mode", mode))
		}
	}
	if v.isOn("log_bin") {
		status, err := c.logStatus(ctx)
		if err != nil && len(faults) == 0 {
			return err
		}
		if errors.Is(err, failure.ErrDenied) {
			faults, statements = append(faults, "the account may not read the log"), append(statements, c.grant())
		}
		if err == nil && status[2]+status[3] != "" {
			faults = append(faults, "binlog-do-db or binlog-ignore-db keeps changes out of the log, so remove them from its option file and restart it")
		}
	}
	if !v.isOn("log_slave_updates", "log_replica_updates") && len(faults) == 0 {
		isReplica, err := c.isReplica(ctx, v)
		if err != nil {
			return err
		}
		if isReplica {
			faults = append(faults, "it is a replica that does not log the changes which it receives")
			lines = append(lines, map[bool]string{true: "log-slave-updates = ON", false: "log-replica-updates = ON"}[c.IsMariaDB])
		}
	}
	if len(faults) == 0 {
		return nil
	}
	text := "the server is not set up for change data capture: " + strings.Join(faults, "; ")
	if len(statements) > 0 {
		text += ".\nAs an administrator, run:\n  " + strings.Join(statements, "\n  ")
	}
	if len(lines) > 0 {
		text += "\nPut this under [mysqld] in its option file, which it reads at each start:\n  " + strings.Join(lines, "\n  ")
	}
	return source.Usagef("%s", text)
}

func (c *Conn) isReplica(ctx context.Context, v variables) (bool, error) {
	if !c.IsMariaDB {
		channels, err := c.Rows(ctx, "show replica status")
		if isSyntax(err) { // before 8.0.22
			channels, err = c.Rows(ctx, "show slave status")
		}
		return len(channels) > 0, err
	}
	running, err := c.Rows(ctx, "show global status like 'Slaves_running'") // SHOW SLAVE STATUS needs another privilege
	if err != nil {
		return false, err
	}
	received, err := gtid.Parse(v["gtid_slave_pos"])
	if err != nil {
		return false, err
	}
	logged, err := c.Executed(ctx)
	isRunning := len(running) > 0 && running[0][1] != "0"
	return isRunning || v.isOn("wsrep_on") || !logged.HasAll(received), err
}

func (c *Conn) grant() string {
	return "GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + c.Account + ";"
}

// withGrant adds the remedy to an error that denies access to the log.
func (c *Conn) withGrant(err error) error {
	if errors.Is(err, failure.ErrDenied) {
		return fmt.Errorf("%w: the account may not read the log. As an administrator, run: %s", failure.ErrDenied, c.grant())
	}
	return err
}
