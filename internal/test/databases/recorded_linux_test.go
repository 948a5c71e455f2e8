package databases_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tape"
)

// unrecorded are the cases that run only on real servers.
var unrecorded = []string{
	// They have many rows, or read ranges whose sizes depend on the speed of the server.
	"a kill shows all of a large transaction or none, and adds nothing twice",
	"a copy and a repair span cycles while the table changes",
	"one cycle finishes a copy in several turns",
	"a migration adds only the rows that differ",
	"a scan lets an ALTER pass between its ranges",
	"an erasure during a copy takes its bound along",
	"a comparison does not pause at an erased key",
	"ranges in the order of each kind of key",
	"a copy that each pause undoes stops pausing",
	// Postgres is asked about its two tables in any order.
	"the topic of a dropped table keeps its rows",
	// They open further sessions.
	"XA COMMIT in a later cycle",
	"a dropped column that gives its name away",
	"each fold",
}

func recorded[Case any](cases map[string]Case) map[string]Case {
	cases = maps.Clone(cases)
	maps.DeleteFunc(cases, func(name string, _ Case) bool { return slices.Contains(unrecorded, name) })
	return cases
}

func TestRecordedRepliesOfMySQLGiveRightTables(t *testing.T) {
	file, server := tape.Open(t, "testdata/mysql.tape"), &peers.MySQL{}
	if tape.IsRecording() {
		server = peers.StartMySQL(t, peers.MySQL8, "--tls-version=", "--mysql-native-password=ON", "--authentication-policy=mysql_native_password")
	}
	hideUserSettings(t)
	start := func(t *testing.T) *world {
		replies, session := file.Tape(t), &peers.Session{}
		database := tape.Step(replies, "create database", func() string {
			session = server.Create(t)
			return session.Database
		})
		session.Database = database
		w := inSession(t, &peers.MySQL{Release: peers.MySQL8, Port: replies.Serve(tape.MySQL, server.Port)}, session)
		w.tape = replies
		return w
	}
	beginEmpty(t, start, recorded(contract))
	goThroughEvents(t, start, recorded(events), peers.MySQL8)
	goThrough(t, start, recorded(situations))
	t.Run("awkward values", func(t *testing.T) { start(t).hasAwkwardValues() })
}

func TestRecordedRepliesOfPostgresGiveRightTables(t *testing.T) {
	file, server := tape.Open(t, "testdata/postgres.tape"), &peers.Database{}
	if tape.IsRecording() {
		server = startPostgresWithoutPasswords(t)
	}
	hideUserSettings(t)
	start := func(t *testing.T) *world {
		replies := file.Tape(t)
		var db *peers.Database
		database := tape.Step(replies, "create database", func() string {
			db = server.Create(t)
			return db.Name
		})
		address := "postgres://postgres@127.0.0.1:" + replies.Serve(tape.Postgres, server.Port) + "/" + database + "?sslmode=disable"
		return atPostgres(t, address, "method=select", func(sql string) []string {
			return tape.Step(replies, sql, func() []string { return db.Query(sql) })
		})
	}
	beginEmpty(t, start, recorded(contract))
}

// hideUserSettings keeps the variables and option files of the user's own databases from changing a request.
func hideUserSettings(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "PG") || strings.HasPrefix(name, "MYSQL") {
			t.Setenv(name, "")
		}
	}
}

// startPostgresWithoutPasswords starts a server that changes nothing by itself.
func startPostgresWithoutPasswords(t *testing.T) *peers.Database {
	logins := filepath.Join(t.TempDir(), "pg_hba.conf")
	if err := os.WriteFile(logins, []byte("host all all 127.0.0.1/32 trust\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return peers.StartPostgresRelease(t, peers.NewestPostgres, "hba_file="+logins, "autovacuum=off")
}
