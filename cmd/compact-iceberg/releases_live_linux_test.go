package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/releasetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func TestTheStoreOfRelease040KeepsItsCursorsAndDoubts(t *testing.T) {
	t.Parallel()
	unpackLive(t).Replay()
}

func unpackLive(t *testing.T) *releasetest.Folder {
	f := releasetest.Unpack(t, "0.4.0-live")
	f.Env = []string{"LEDGERFOLD_STORE=/proc/self/cwd/store"}
	return f
}

func TestProgramsOfRelease040TakeTurnsWithTodays(t *testing.T) {
	t.Parallel()
	old := releasetest.Build(t, "0.4.0", "compact", "compact-iceberg", "reader")
	replay := func(t *testing.T, turns ...string) {
		for _, f := range []*releasetest.Folder{releasetest.Unpack(t, "0.4.0"), unpackLive(t)} {
			f.Programs = turns
			f.Replay()
		}
	}
	replay(t, "", old)
	t.Run("in the other order", func(t *testing.T) {
		tier.Third(t)
		replay(t, old, "")
	})

	// An archive cannot hold the servers that its cursors belong to, so the release begins these topics here.
	t.Run("on Postgres and Pulsar", func(t *testing.T) {
		tier.Third(t)
		s := startLiveSources(t)
		for round, programs := range []string{old, old, "", "", old, ""} {
			s.change(round)
			s.Programs = []string{programs}
			s.Run(0, "compact", "sync")
			s.Programs = []string{old, ""}
			if s.check(); t.Failed() {
				t.Fatalf("in round %d, with the programs in %q", round, programs)
			}
		}
	})
}

// liveSources is a folder whose sync file reads two tables and two topics of Pulsar. All four get the same changes.
type liveSources struct {
	*releasetest.Folder
	db     *peers.Database
	topics []*peers.PulsarTopic

	state   map[string]int // the value n of each key
	changes int
}

const liveSyncFile = `store: /proc/self/cwd/store
sources:
  - {from: "postgres://postgres@${POSTGRES}/postgres", publication: lake, table: orders, topic: orders, history: true}
  - {from: "postgres://postgres@${POSTGRES}/postgres", publication: lake, table: notes, topic: notes, set: {layout: rows}}
  - {from: "${PULSAR}/carts", topic: carts, history: true}
  - {from: "${PULSAR}/clicks", topic: clicks, set: {layout: rows}}
`

func startLiveSources(t *testing.T) *liveSources {
	db, pulsar := peers.StartPostgres(t), peers.Pulsar(t)
	db.Query(`create table orders (id int primary key, n int); create table notes (like orders including all);
		create publication lake for table orders, notes`)
	namespace := pulsar.Namespace(t, "public")
	f := &releasetest.Folder{T: t, Path: t.TempDir(), Env: []string{
		"LEDGERFOLD_STORE=/proc/self/cwd/store", "POSTGRES=" + db.Host + ":" + db.Port, "PGPASSWORD=" + db.Password,
		"PULSAR=" + pulsar.Plain + "/" + namespace.Name,
	}}
	if err := os.WriteFile(filepath.Join(f.Path, "ledgerfold.yaml"), []byte(liveSyncFile), 0o600); err != nil {
		t.Fatal(err)
	}
	return &liveSources{Folder: f, db: db, topics: []*peers.PulsarTopic{namespace.Create("carts", 2), namespace.Create("clicks", 0)}, state: map[string]int{}}
}

// change adds two keys, updates the second key of the round before, and deletes its first.
func (s *liveSources) change(round int) {
	var sql strings.Builder
	var messages []peers.PulsarMessage
	for _, id := range []int{2 * round, 2*round + 1, 2*round - 1, 2*round - 2} {
		if id < 0 {
			continue
		}
		s.changes++
		key, statement := fmt.Sprint(id), fmt.Sprintf("insert into TABLE values (%d, %d) on conflict (id) do update set n = excluded.n;", id, round)
		value := fmt.Appendf(nil, `{"id":%d,"n":%d}`, id, round)
		s.state[key] = round
		if id == 2*round-2 {
			statement, value = fmt.Sprintf("delete from TABLE where id = %d;", id), nil
			delete(s.state, key)
		}
		sql.WriteString(strings.Replace(statement, "TABLE", "orders", 1) + strings.Replace(statement, "TABLE", "notes", 1))
		messages = append(messages, peers.PulsarMessage{Key: []byte(key), Value: value})
	}
	s.db.Query(sql.String())
	for _, topic := range s.topics {
		topic.Produce(peers.PulsarSend{Messages: messages})
	}
}

// check wants each topic to be healthy, with the right state, and each log and history to have each change once.
func (s *liveSources) check() {
	for _, topic := range []string{"orders", "notes", "carts", "clicks"} {
		for range s.Programs {
			out, _ := s.Run(0, "reader", "read", topic, "--latest", "--select", "id,n", "-o", "ndjson")
			got := map[string]int{}
			for line := range strings.Lines(out) {
				var row struct{ ID, N int }
				if err := json.Unmarshal([]byte(line), &row); err != nil {
					s.T.Fatal(err)
				}
				got[fmt.Sprint(row.ID)] = row.N
			}
			if !maps.Equal(got, s.state) {
				s.T.Errorf("%s has %v, want %v", topic, got, s.state)
			}
		}
	}
	for _, topic := range []string{"orders", "orders_history", "notes", "carts", "carts_history", "clicks"} {
		if log, _ := s.Run(0, "reader", "read", topic, "-o", "ndjson"); strings.Count(log, "\n") != s.changes {
			s.T.Errorf("want %d changes in %s, got\n%s", s.changes, topic, log)
		}
		if status, _ := s.Run(0, "compact", "status", topic, "-o", "json"); !strings.Contains(status, `"health":"ok"`) {
			s.T.Errorf("the status of %s is %s", topic, status)
		}
	}
}
