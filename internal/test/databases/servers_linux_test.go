package databases_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// moveTo makes the world use another server with the same database.
func (w *world) moveTo(server *peers.MySQL) {
	session, err := server.Connect(w.session.Database)
	w.Must(err)
	w.Cleanup(session.Close)
	w.server, w.session, w.options = server, session, []string{"from=" + server.Address(session.Database)}
	w.reads("")
}

// follow makes a server a replica of the world's, until it has caught up.
func (w *world) follow(replica *peers.MySQL) {
	session, err := replica.Connect("")
	w.Must(err)
	defer session.Close()
	start := "change replication source to source_host = '127.0.0.1', source_port = %s, source_user = 'lake', source_password = 'dummy', " +
		"source_auto_position = 1, source_ssl = 1; start replica; do wait_for_executed_gtid_set('%s', 20); stop replica"
	position := "select @@global.gtid_executed as at"
	if w.isMariaDB() {
		start = "change master to master_host = '127.0.0.1', master_port = %s, master_user = 'lake', master_password = 'dummy', " +
			"master_use_gtid = slave_pos; start slave; do master_gtid_wait('%s', 20); stop slave"
		position = "select @@global.gtid_binlog_pos as at"
	}
	_, err = session.Query(fmt.Sprintf(start, w.server.Port, w.query(position)[0]["at"]))
	w.Must(err)
}

func TestAFailoverCostsAComparisonOnlyIfItLosesTransactions(t *testing.T) {
	eachMySQL(t, func(t *testing.T, primary *peers.MySQL) {
		replica := peers.StartMySQL(t, primary.Release, "--log-slave-updates=ON")
		whole, lossy, late := onMySQL(t, primary), onMySQL(t, primary), onMySQL(t, primary)
		for _, w := range []*world{late, whole, lossy} {
			w.sql("create table t (id int primary key, n int)", "insert into t values (1, 1), (2, 2)", "begin", "update t set n = 3", "do sleep(1)", "commit")
			w.syncs("t")
		}
		whole.sql("delete from t where id = 1")
		whole.follow(replica)
		for _, w := range []*world{late, lossy} {
			w.sql("insert into t values (9, 9)")
			w.syncs("t")
		}

		// The address stays the same.
		primary.Kill()
		replica.Stop()
		replica.Port = primary.Port
		whole.Must(replica.Start("--log-slave-updates=ON", "--read-only=ON", "--skip-slave-start", "--server-id=7"))
		whole.moveTo(replica)
		lossy.moveTo(replica)
		whole.syncs("t")
		whole.DoubtsOf("t")
		lossy.fails("until it has caught up")
		whole.sql("set global read_only = off")
		lossy.syncs("t")
		lossy.DoubtsOf("t", manifest.DoubtLogGap)
		whole.sql("insert into t values (5, 5)")
		whole.Equal("the repair", whole.syncs("t").Repair, "")
		whole.DoubtsOf("t")

		// By the next cycle of this one, MariaDB has given the lost numbers to other transactions.
		late.moveTo(replica)
		late.sql("insert into t values (5, 5)", "insert into t values (6, 6)")
		late.syncs("t")
		late.DoubtsOf("t", manifest.DoubtLogGap)
	})
}

func TestARestoreIsNoticedAlthoughItReusesGTIDs(t *testing.T) {
	eachMySQL(t, func(t *testing.T, server *peers.MySQL) {
		w, late := onMySQL(t, server), onMySQL(t, server)
		w.sql("create table t (id int primary key, n int)", "insert into t values (1, 1)")
		late.sql("create table t (id int primary key, n int)")
		w.syncs("t")
		restart := func(meanwhile func() error) {
			server.Stop()
			w.Must(errors.Join(meanwhile(), server.Start()))
			w.moveTo(server)
			late.moveTo(server)
		}
		restart(func() error { return os.CopyFS(server.Data+".backup", os.DirFS(server.Data)) })
		w.Equal("the repair after a restart", w.syncs("t").Repair, "")
		w.sql("insert into t values (2, 2)")
		late.sql("insert into t values (2, 2)")
		w.syncs("t")
		late.syncs("t") // it has only its snapshot
		time.Sleep(time.Second)
		restart(func() error {
			return errors.Join(os.RemoveAll(server.Data), os.Rename(server.Data+".backup", server.Data))
		})
		w.sql("insert into t values (3, 3)", "insert into t values (4, 4)", "insert into t values (5, 5)")
		for _, w := range []*world{w, late} {
			w.syncs("t")
			w.DoubtsOf("t", manifest.DoubtLogGap)
		}
	})
}

var advisedStatement = regexp.MustCompile(`SET (PERSIST|GLOBAL) [^;]*`)

func TestTheAdviceSetsAServerUp(t *testing.T) {
	eachMySQL(t, func(t *testing.T, server *peers.MySQL) {
		w := onMySQL(t, server)
		w.sql("create table t (id int primary key, n int)", "set global binlog_format = mixed")
		if !w.isMariaDB() {
			w.sql("set global gtid_mode = on_permissive", "set global gtid_mode = off_permissive", "set global gtid_mode = off", "set global enforce_gtid_consistency = off")
		}
		w.sql("insert into t values (1, 1)")
		report, err := w.Try(t.Context(), pipeline.Env{})
		w.Must(err)
		w.sql(advisedStatement.FindAllString(fmt.Sprint(report.Errors()), -1)...)
		w.syncs("t")
		w.sql("set global binlog_row_image = minimal", "insert into t values (2, 2)")
		w.Equal("the repair", w.syncs("t").Repair, "")
		w.HasLogged("binlog_row_image = FULL;")

		replica := peers.StartMySQL(t, server.Release, "--log-slave-updates=OFF")
		w.follow(replica)
		w.moveTo(replica)
		w.fails("does not log the changes", "-updates = ON")
		replica.Stop()
		w.Must(replica.Start("--log-slave-updates=ON", "--binlog-ignore-db=other"))
		w.fails("binlog-ignore-db")
	})
}

func TestTLSAndPasswordsFollowTheClientOfMySQL(t *testing.T) {
	server := peers.StartMySQL(t, peers.MySQL8)
	w := onMySQL(t, server)
	w.sql("create table t (id int primary key)")
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("MYSQL_PWD", "")
	try := func(login, parameters, want string) {
		t.Helper()
		w.options = []string{fmt.Sprintf("from=mysql://%s127.0.0.1:%s/%s?%s", login, server.Port, w.session.Database, strings.ReplaceAll(parameters, "DATA", server.Data))}
		w.reads("")
		if want == "" {
			w.syncs("t")
		} else {
			w.fails(want)
		}
	}
	try("lake@", "", "denies access")
	t.Setenv("MYSQL_PWD", "dummy")
	try("lake@", "ssl-mode=DISABLED", "")
	t.Setenv("MYSQL_PWD", "wrong")
	w.Must(os.WriteFile(filepath.Join(home, ".my.cnf"), []byte("[mysqld]\npassword=no\n[client]\nuser = lake # why\npassword = \"dummy\"\n"), 0o600))
	try("", "", "")

	w.sql("set global require_secure_transport = on")
	try("", "", "")
	try("", "ssl-mode=DISABLED", "denies access")
	try("", "ssl-ca=DATA/ca.pem", "")
	try("", "ssl-ca=DATA/client-cert.pem", "unknown authority")
	try("", "ssl-ca=DATA/ca.pem&ssl-mode=VERIFY_IDENTITY", "127.0.0.1")
	w.sql("alter user lake@'127.0.0.1' require x509")
	try("", "ssl-mode=required", "denies access")
	try("", "ssl-cert=DATA/client-cert.pem&ssl-key=DATA/client-key.pem", "")
}
