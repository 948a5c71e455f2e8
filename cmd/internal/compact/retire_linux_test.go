package compact

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// succeed runs a command that must succeed, and returns its answers and its log.
func (w *alarmWorld) succeed(format string, args ...any) string {
	w.Helper()
	code, out, log := w.run(fmt.Sprintf(format, args...))
	if code != program.Done {
		w.fail("the command has failed")
	}
	return out + log
}

func (w *alarmWorld) expect(text, part string) {
	w.Helper()
	if !strings.Contains(text, part) {
		w.fail("%q is not in\n%s", part, text)
	}
}

// filesIn lists the files below a folder, apart from the temporary ones of a store.
func (w *alarmWorld) filesIn(folder string) (names []string) {
	w.must(fs.WalkDir(os.DirFS(w.path(folder)), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !strings.Contains(name, "tmp~") {
			names = append(names, name)
		}
		return err
	}))
	return names
}

func TestRetiringDeletesOnlyTheFilesOfTheTable(t *testing.T) {
	t.Parallel()
	w := newAlarmWorld(t, rand.New(rand.NewPCG(1, 1)))
	w.put("a.yaml", "store: store\nsources: [{from: a/, topic: a, key: id, to: lake}]")
	w.put("b.yaml", "store: store\nsources: [{from: fine.csv, topic: b, key: id, to: lake/b}]")
	for i, rows := range []string{"1,1\n2,1\n3,1\n4,1\n5,1\n6,1\n7,1\n8,1\n", "1,2\n"} {
		w.put(fmt.Sprintf("a/%d.csv", i), "id,v\n"+rows)
		w.succeed("compact sync %s", w.path("a.yaml"))
	}
	w.succeed("compact sync %s", w.path("b.yaml"))
	w.put("lake/metadata/customers.avro", "mine")
	all, nested := w.filesIn("lake"), w.filesIn("lake/b")

	w.must(os.CopyFS(w.path("copy"), os.DirFS(w.path("store"))))
	w.expect(w.succeed("compact delete a --retire --store %s", w.path("copy")), `"stays":["the table `)
	if left := w.filesIn("lake"); len(left) != len(all) {
		w.fail("a copy of the store has left %q of %q", left, all)
	}

	w.expect(w.succeed("compact delete a --retire --store %s", w.path("store")), fmt.Sprint(len(nested)+1, " files of other programs"))
	if left := w.filesIn("lake"); len(left) != len(nested)+1 || len(w.filesIn("lake/b")) != len(nested) {
		w.fail("%q are left, and the other table had %q", left, nested)
	}
}

// slotWorld is a store whose topics public.a and public.b are read from the database in the variable RETIRED_DB.
type slotWorld struct {
	*alarmWorld
	db *peers.Database
}

func (w *slotWorld) use(db *peers.Database) {
	db.Query("create table a (id int primary key); create table b (id int primary key); insert into a values (1); create publication lake for table a, b")
	w.Cleanup(func() { w.dropSlot(db) })
	w.Setenv("RETIRED_DB", db.Address())
}

func (w *slotWorld) dropSlot(db *peers.Database) {
	for db.Query("select count(*) from pg_replication_slots where active")[0] != "0" {
		time.Sleep(10 * time.Millisecond)
	}
	db.Query("select pg_drop_replication_slot(slot_name) from pg_replication_slots")
}

func (w *slotWorld) sync(store, tables string) {
	w.put("sync.yaml", fmt.Sprintf("sources: [{from: '${RETIRED_DB}', publication: lake, slot: s, table: '%s'}]", tables))
	w.succeed("compact sync %s --store %s", w.path("sync.yaml"), w.path(store))
}

func (w *slotWorld) retire(store, topics string) string {
	return w.succeed("compact delete %s --retire --yes --store %s", topics, w.path(store))
}

func (w *slotWorld) hasSlots(db *peers.Database, want string) {
	w.Helper()
	if got := db.Query("select count(*) from pg_replication_slots")[0]; got != want {
		w.fail("the server has %s slots, want %s", got, want)
	}
}

func (w *slotWorld) listsNoSlot() {
	w.Helper()
	if text := w.succeed("compact status --store %s", w.path("store")); strings.Contains(text, "unsubscribe") {
		w.fail("a slot is still listed: %s", text)
	}
}

func TestRetiringDropsOnlyASlotThatIsCertainlyLeft(t *testing.T) {
	server, other := peers.StartPostgres(t), peers.StartPostgres(t)
	for name, story := range map[string]func(*slotWorld){
		"with its last topic": func(w *slotWorld) {
			w.sync("store", "public.a") // the other topic still has its position
			w.expect(w.retire("store", "public.a"), `has the position of \"public.b\"`)
			w.hasSlots(w.db, "1")
			w.expect(w.retire("store", "public.b"), `"subscriptions":["s"]`)
			w.hasSlots(w.db, "0")
			w.listsNoSlot()
		},
		"not from a copy of the store": func(w *slotWorld) {
			w.must(os.CopyFS(w.path("copy"), os.DirFS(w.path("store"))))
			w.expect(w.retire("copy", "public.*"), "it was last read by the store")
			w.hasSlots(w.db, "1")
		},
		"not if another store has made it": func(w *slotWorld) {
			w.dropSlot(w.db)
			w.db.Query("insert into a values (2)")
			w.sync("another", "*")
			w.expect(w.retire("store", "public.*"), "something else has read it")
			w.hasSlots(w.db, "1")
		},
		"not on another server": func(w *slotWorld) {
			db := other.Create(w.T)
			w.use(db)
			w.sync("another", "*")
			w.expect(w.retire("store", "public.*"), "leads to another server")
			code, _, log := w.run("compact unsubscribe --slot s --from " + db.Address() + " --store " + w.path("store"))
			if code == program.Done {
				w.fail("the slot of the other server is dropped")
			}
			w.expect(log, "is on another server")
			w.hasSlots(db, "1")
			w.expect(w.succeed("compact status --store %s", w.path("store")), "unsubscribe")
			w.succeed("compact unsubscribe --slot s --from %s --store %s", w.db.Address(), w.path("store"))
			w.hasSlots(w.db, "0")
			w.listsNoSlot()
		},
		"not if it is gone": func(w *slotWorld) {
			w.dropSlot(w.db)
			if text := w.retire("store", "public.*"); strings.Contains(text, "subscriptions") {
				w.fail("it is reported as removed: %s", text)
			}
			w.listsNoSlot()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := &slotWorld{newAlarmWorld(t, rand.New(rand.NewPCG(1, 1))), server.Create(t)}
			w.use(w.db)
			w.sync("store", "*")
			story(w)
		})
	}
}

// Stores, their copies and a person with SQL take turns at one slot. The oracle is the store that has read it last: whatever the others
// retire, and whichever advice they follow, the slot stays.
func TestOnlyTheLastReaderOfASlotCanDropIt(t *testing.T) {
	server := peers.StartPostgres(t)
	advice := regexp.MustCompile("compact unsubscribe [^`]*")
	for seed := range uint64(tier.Depth(t, 4, 20)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 97))
			w := &slotWorld{newAlarmWorld(t, r), server.Create(t)}
			w.use(w.db)
			w.sync("s0", "*")
			reader, stores := "s0", []string{"s0"}
			for step := range 8 {
				store := stores[r.IntN(len(stores))]
				switch r.IntN(6) {
				case 0:
					stores = append(stores, fmt.Sprint("s", len(stores)))
					w.must(os.CopyFS(w.path(stores[len(stores)-1]), os.DirFS(w.path(store))))
				case 1:
					w.dropSlot(w.db)
					stores = append(stores, fmt.Sprint("s", len(stores)))
					store = stores[len(stores)-1]
					fallthrough
				case 2:
					w.db.Query(fmt.Sprintf("insert into a values (%d)", 10+step))
					if code, _, log := w.run("compact sync " + w.path("sync.yaml") + " --store " + w.path(store)); code == program.Done {
						reader = store
					} else {
						w.expect(log, "replication slot s ")
					}
				default:
					w.must(os.Rename(w.path("sync.yaml"), w.path("retired.yaml"))) // or its source would keep the slot
					w.run(fmt.Sprintf("compact delete public.* --yes --retire=%t --store %s", r.IntN(2) == 0, w.path(store)))
					w.followAdvice(advice, store)
					w.must(os.Rename(w.path("retired.yaml"), w.path("sync.yaml")))
					if store == reader {
						reader = ""
					}
				}
				w.hasSlots(w.db, fmt.Sprint(min(len(reader), 1)))
			}
		})
	}
}

// followAdvice runs the command that the status of a store prints about a slot, and the one that an error of it names.
func (w *slotWorld) followAdvice(advice *regexp.Regexp, store string) {
	_, out, _ := w.run("compact status --store " + w.path(store))
	if command := advice.FindString(out); command != "" {
		command = os.ExpandEnv(strings.NewReplacer(`\"`, "", "'", "").Replace(command))
		if code, _, log := w.run(command); code != program.Done {
			w.expect(log, "--leave")
			w.succeed("%s --leave", command)
		}
	}
	if _, out, _ = w.run("compact status --store " + w.path(store)); advice.MatchString(out) {
		w.fail("the slot is still listed")
	}
}
