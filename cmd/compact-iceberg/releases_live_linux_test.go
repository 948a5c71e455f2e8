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
	tier.Slow(t)
	t.Parallel()
	unpackLive(t, "0.4.0").Replay()
}

func TestTheStoreOfRelease050KeepsItsCursorsAndMarks(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	f := unpackLive(t, "0.5.0")
	f.WantFeatures("public.orders", "postgres_cursor", "postgres_money", "zoneless_times", "column_checksums")
	f.WantFeatures("public.orders.changes", "history_name")
	f.WantFeatures("public.prices", "postgres_select")
	f.WantFeatures("public.parts", "postgres_backfill")
	f.WantFeatures("carts", "pulsar_decoding")
	f.WantFeatures("trips", "column_checksums", "source_sums")
	f.WantFeatures("docs", "inexact_rows")
	f.WantFeatures("meters", "replay_base")
	f.WantFinishedBackfill("trips")
	f.WantFinishedBackfill("public.stock")
	f.WantFiles("store/*/j/*/splits")
	f.WantFiles("store/slots/*/*/*.json")
	f.WantFiles("store/sync/delta_table/trips/*")
	f.WantFiles("store/sync/iceberg_table/zones/*")
	f.Replay()
}

func unpackLive(t *testing.T, release string) *releasetest.Folder {
	f := releasetest.Unpack(t, release+"-live")
	f.Env = []string{"LEDGERFOLD_STORE=/proc/self/cwd/store"}
	return f
}

func TestProgramsOfRelease040TakeTurnsWithTodays(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	old := takeTurnsOnArchives(t, "0.4.0")
	t.Run("on Postgres and Pulsar", func(t *testing.T) {
		s := startLiveSources(t)
		s.addPulsar()
		s.takeTurns(old)
	})
}

func TestProgramsOfRelease050TakeTurnsWithTodays(t *testing.T) {
	t.Parallel()
	old := takeTurnsOnArchives(t, "0.5.0", "0.5.0-locator")
	t.Run("on Postgres with both methods", func(t *testing.T) {
		s := startLiveSources(t)
		s.addSelect()
		s.takeTurns(old)
	})
	t.Run("on Postgres and Pulsar", func(t *testing.T) {
		tier.Third(t)
		s := startLiveSources(t)
		s.addPulsar()
		s.takeTurns(old)
	})
}

// takeTurnsOnArchives replays the two archives of a release, and any further ones, with its programs and today's in turn.
// It returns the folder of the release's programs.
func takeTurnsOnArchives(t *testing.T, release string, further ...string) (old string) {
	old = releasetest.Build(t, release, "compact", "compact-iceberg", "reader")
	replay := func(t *testing.T, turns ...string) {
		folders := []*releasetest.Folder{releasetest.Unpack(t, release), unpackLive(t, release)}
		for _, archive := range further {
			folders = append(folders, releasetest.Unpack(t, archive))
		}
		for _, f := range folders {
			f.Programs = turns
			f.Replay()
		}
	}
	replay(t, "", old)
	t.Run("in the other order", func(t *testing.T) {
		tier.Third(t)
		replay(t, old, "")
	})
	return old
}

// liveSources is a folder whose sync file reads tables of Postgres, and perhaps topics of Pulsar. All get the same changes.
type liveSources struct {
	*releasetest.Folder
	db           *peers.Database
	tables       []string
	pulsarTopics []*peers.PulsarTopic

	syncFile string
	topics   []string // that the sync file names
	logs     []string // these, and their histories

	state   map[string]int // the value n of each key
	changes int
}

// startLiveSources starts with two tables that are read by replication.
func startLiveSources(t *testing.T) *liveSources {
	db := peers.StartPostgres(t)
	f := &releasetest.Folder{T: t, Path: t.TempDir(), Env: []string{
		"LEDGERFOLD_STORE=/proc/self/cwd/store", "POSTGRES=" + db.Host + ":" + db.Port, "PGPASSWORD=" + db.Password,
	}}
	s := &liveSources{Folder: f, db: db, syncFile: "store: /proc/self/cwd/store\nsources:\n", state: map[string]int{}}
	s.addTables("publication: lake", "orders", "notes")
	db.Query("create publication lake for table orders, notes")
	return s
}

func (s *liveSources) addSelect() { s.addTables("method: select", "prices", "rates") }

func (s *liveSources) addTables(options, first, second string) {
	s.db.Query(fmt.Sprintf("create table %s (id int primary key, n int); create table %s (like %[1]s including all)", first, second))
	s.tables = append(s.tables, first, second)
	s.addPair(`from: "postgres://postgres@${POSTGRES}/postgres", `+options+", table: NAME", first, second)
}

func (s *liveSources) addPulsar() {
	pulsar := peers.Pulsar(s.T)
	namespace := pulsar.Namespace(s.T, "public")
	s.Env = append(s.Env, "PULSAR="+pulsar.Plain+"/"+namespace.Name)
	s.pulsarTopics = append(s.pulsarTopics, namespace.Create("carts", 2), namespace.Create("clicks", 0))
	s.addPair(`from: "${PULSAR}/NAME"`, "carts", "clicks")
}

// addPair adds two sources to the sync file. NAME in their options stands for the topic.
func (s *liveSources) addPair(options, first, second string) {
	s.syncFile += strings.ReplaceAll("  - {"+options+", topic: NAME, history: true}\n", "NAME", first)
	s.syncFile += strings.ReplaceAll("  - {"+options+", topic: NAME, set: {layout: rows}}\n", "NAME", second)
	s.topics = append(s.topics, first, second)
	s.logs = append(s.logs, first, first+"_history", second)
}

// takeTurns lets a release begin the topics, because an archive cannot hold the servers that its cursors belong to. Then
// the release's programs and today's alternate.
func (s *liveSources) takeTurns(old string) {
	if err := os.WriteFile(filepath.Join(s.Path, "ledgerfold.yaml"), []byte(s.syncFile), 0o600); err != nil {
		s.T.Fatal(err)
	}
	for round, programs := range []string{old, old, "", "", old, ""} {
		s.change(round)
		s.Programs = []string{programs}
		s.Run(0, "compact", "sync")
		s.Programs = []string{old, ""}
		if s.check(); s.T.Failed() {
			s.T.Fatalf("in round %d, with the programs in %q", round, programs)
		}
	}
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
		for _, table := range s.tables {
			sql.WriteString(strings.Replace(statement, "TABLE", table, 1))
		}
		messages = append(messages, peers.PulsarMessage{Key: []byte(key), Value: value})
	}
	s.db.Query(sql.String())
	for _, topic := range s.pulsarTopics {
		topic.Produce(peers.PulsarSend{Messages: messages})
	}
}

// check wants each topic to be healthy, with the right state, and each log and history to have each change once.
func (s *liveSources) check() {
	for _, topic := range s.topics {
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
	for _, topic := range s.logs {
		if log, _ := s.Run(0, "reader", "read", topic, "-o", "ndjson"); strings.Count(log, "\n") != s.changes {
			s.T.Errorf("want %d changes in %s, got\n%s", s.changes, topic, log)
		}
		if status, _ := s.Run(0, "compact", "status", topic, "-o", "json"); !strings.Contains(status, `"health":"ok"`) {
			s.T.Errorf("the status of %s is %s", topic, status)
		}
	}
}
