package databases_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// before lets the source read through a proxy, which runs an event before it passes on a query with a text, until the event reports true.
func (w *world) before(query string, event func() bool) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	w.Must(err)
	var hasRun atomic.Bool
	w.Cleanup(func() {
		_ = listener.Close()
		w.Equal("the source has sent "+query, hasRun.Load(), true)
	})
	relay := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", "127.0.0.1:"+w.server.Port)
		if err != nil {
			return
		}
		defer server.Close()
		go func() {
			_, _ = io.Copy(client, server)
			_ = client.Close()
		}()
		for packet := make([]byte, 64<<10); err == nil; {
			var n int
			n, err = client.Read(packet)
			if bytes.Contains(packet[:n], []byte(query)) && !hasRun.Swap(true) {
				hasRun.Store(event())
			}
			_, _ = server.Write(packet[:n])
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go relay(client)
		}
	}()
	w.options = []string{"from=mysql://lake:dummy@" + listener.Addr().String() + "/" + w.session.Database + "?ssl-mode=DISABLED"}
	w.reads("")
}

// afterSnapshot is the first query after the start of a snapshot. What commits then is in the overlap, but not in the snapshot.
const afterSnapshot = "savepoint unlocked"

// races begin with the table t, which has the rows 1 to 3.
var races = map[string]func(*world){
	"the log decides the keys of the overlap": func(w *world) {
		w.before(afterSnapshot, func() bool {
			w.sql("update t set n = 7 where id = 1", "delete from t where id = 2", "update t set id = 4 where id = 3")
			return true
		})
		w.syncs("t")
	},
	"an overlap that makes the table stale needs another snapshot": func(w *world) {
		w.before(afterSnapshot, func() bool {
			w.sql("set binlog_row_image = minimal", "update t set n = 7")
			return true
		})
		w.syncs("t")
	},
	"a statement in the overlap needs another snapshot": func(w *world) {
		w.sql("create view v as select * from t")
		w.before(afterSnapshot, func() bool {
			w.sql("set binlog_format = statement", "update v set n = 7")
			return true
		})
		w.syncs("t")
	},
	"a table that is being swapped is not gone": func(w *world) {
		w.sql("create table u like t")
		writer, swapped := w.another(), make(chan error, 1)
		go func() {
			_, err := writer.session.Query(strings.Repeat("rename table t to x, u to t, x to u; do sleep(0.003); ", 200) + "do 0")
			swapped <- err
		}()
		for len(swapped) == 0 {
			var shared source.Shared
			o := w.sourceOptions("t")
			_, err := drivers.For(&o).Discover(w.Context(), o, &shared)
			shared.Close()
			w.Must(err)
		}
		w.Must(<-swapped)
	},
	"a snapshot misses no transaction that is logged but not yet visible": func(w *world) {
		w.syncs("t")
		w.sql("alter table t comment 'stale'")
		role := "rpl_semi_sync_master"
		if !w.isMariaDB() {
			role = "rpl_semi_sync_source"
			w.sql("install plugin rpl_semi_sync_source soname 'semisync_source.so'")
		}
		w.sql(strings.ReplaceAll("set global ROLE_wait_point = after_sync, global ROLE_timeout = 1000, global ROLE_enabled = on", "ROLE", role))
		defer w.sql("set global " + role + "_enabled = off")
		writer, committed := w.another(), make(chan error)
		go func() {
			_, err := writer.session.Query("update t set n = 7") // no replica answers, so it waits for a second
			committed <- err
		}()
		for len(w.query("select 1 from information_schema.processlist where state like 'Waiting for semi-sync%'")) == 0 {
			time.Sleep(time.Millisecond)
		}
		w.Sync("")
		w.Must(<-committed)
		w.syncs("t")
	},
	"a comparison does not take the rows of a later cycle for a gap": func(w *world) {
		w.overtakeComparisons(func(id int) {
			w.sql(fmt.Sprint("update t set n = 7 where id = ", id))
			if _, err := w.importWith(source.Env{}, "t", nil); !errors.Is(err, manifest.ErrConflict) { // a commit may be under way
				w.Must(err)
			}
		})
		w.syncs("t")
	},
	"nor a row that is erased meanwhile": func(w *world) {
		w.overtakeComparisons(func(id int) { w.erase("t", fmt.Sprint(id)) })
	},
	"a resync does not undo a cycle, whatever the clock says": func(w *world) {
		w.sql("set global init_connect = 'set timestamp = unix_timestamp() + 3600'")
		var isResyncing atomic.Bool
		w.before("force index", func() bool {
			if !isResyncing.Load() {
				return false
			}
			w.sql("set global init_connect = ''", "update t set n = 7")
			w.Sync("")
			return true
		})
		w.syncs("t")
		isResyncing.Store(true)
		report, err := w.Try(w.Context(), pipeline.Env{Resync: "t"})
		if err := errors.Join(append(report.Errors(), err)...); !errors.Is(err, manifest.ErrConflict) {
			w.Fatalf("the resync has ended with %v", err)
		}
		w.SyncWith(pipeline.Env{Resync: "t"}, "")
		w.Equal("the messages", len(w.log("t")), 6)
	},
}

// overtakeComparisons runs cycles in which an XA COMMIT makes t suspect, although its log lacks nothing. Each cycle stops before another
// one of its listings, while overtake does something to a stored row. None may raise a doubt.
func (w *world) overtakeComparisons(overtake func(id int)) {
	w.reads("history: true")
	w.sql("create table u (id int primary key)", insert("t", 4, 60, "0, ''"))
	w.Sync("")
	comparisons := 0
	for at, isReached := 1, true; isReached; at++ {
		w.sql("xa start 'x'", fmt.Sprint("insert into u values (", at, ")"), "xa end 'x'", "xa prepare 'x'", "xa commit 'x'")
		var lists atomic.Int64
		hasStopped, hasEnded := make(chan struct{}), make(chan struct{})
		stopped, resume := context.WithCancel(w.Context())
		store := fault.New(w.Store, func(op fault.Op) fault.Fault {
			if op.Verb == fault.List && lists.Add(1) == int64(at) {
				close(hasStopped)
				<-stopped.Done()
			}
			return fault.None
		})
		var report pipeline.Report
		var err error
		go func() {
			defer close(hasEnded)
			report, err = w.Try(w.Context(), pipeline.Env{Store: store, Only: "t"})
		}()
		select {
		case <-hasStopped:
			overtake(at)
		case <-hasEnded:
			isReached = false
		}
		resume()
		<-hasEnded
		w.Must(errors.Join(append(report.Errors(), err)...))
		w.DoubtsOf("t")
		if isReached && report.Results[0].Repair != "" {
			comparisons++
		}
	}
	w.Equal("some cycles have compared the table", comparisons > 0, true)
}

func TestWhatHappensBetweenTwoQueriesEndsInARightTable(t *testing.T) {
	eachMySQL(t, func(t *testing.T, server *peers.MySQL) {
		goThrough(t, func(t *testing.T) *world { return onMySQL(t, server) }, races)
	})
}
