package postgres

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// balancer passes each connection to the next of its servers.
type balancer struct {
	address string
	servers atomic.Pointer[[]*peers.Database]
}

// balance makes the file read through a new balancer.
func (d *database) balance(servers ...*peers.Database) *balancer {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	d.Must(err)
	d.Cleanup(func() { _ = listener.Close() })
	b := &balancer{address: listener.Addr().String()}
	b.leadTo(servers...)
	d.Text = strings.ReplaceAll(d.Text, d.db.Host+":"+d.db.Port, b.address)
	go func() {
		for n := 0; ; n++ {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			servers := *b.servers.Load()
			go relay(client, servers[n%len(servers)])
		}
	}()
	return b
}

func (b *balancer) leadTo(servers ...*peers.Database) { b.servers.Store(&servers) }

func relay(client net.Conn, to *peers.Database) {
	defer client.Close()
	server, err := net.Dial("tcp", net.JoinHostPort(to.Host, to.Port))
	if err != nil {
		return
	}
	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
}

// awaitReplay returns when the standbys have all that the primary has written.
func (d *database) awaitReplay(standbys ...*peers.Database) {
	end := d.db.Query("select pg_current_wal_lsn()")[0]
	for _, standby := range standbys {
		for standby.Query(fmt.Sprintf("select pg_last_wal_replay_lsn() >= '%s'", end))[0] != "t" {
			time.Sleep(10 * time.Millisecond)
		}
	}
}

func TestSelectWorksBehindABalancerOfStandbys(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.selects()
	d.fill()
	standbys := []*peers.Database{d.db.Standby("a", "hot_standby_feedback=on"), d.db.Standby("b", "hot_standby_feedback=on")}
	d.balance(standbys...)
	d.cycle("t", 3)
	for id := 1; id <= 3; id++ {
		d.sql(fmt.Sprint("update t set n = 0 where id = ", id))
		d.awaitReplay(standbys...)
		d.cycle("t", 1)
	}
	d.Audits("public.t", "source", "")
}

func TestAStandbyWithoutTheSlotIsATemporaryFailure(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	b := d.balance(d.db)
	d.begin()
	standby := d.db.Standby("standby", "hot_standby_feedback=on")
	d.sql("update t set v = 'first' where id = 1", "update t set v = 'second' where id = 1")

	b.leadTo(standby)
	err := d.fails(pipeline.Env{}, "without the replication slot", "target_session_attrs=primary")
	d.Equal("whether the failure is temporary", errors.Is(err, failure.ErrUnreachable), true)
	d.Equal("the slots of the standby", standby.Query("select count(*) from pg_replication_slots"), "[0]")
	b.leadTo(d.db)
	d.cycle("t", 2)
}

func TestABackfillDoesNotCopyFromAStandbyThatIsBehindItsPlan(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.fill()
	d.sql("create publication lake for table t")
	standby := d.db.Standby("standby", "hot_standby_feedback=on")
	standby.Query("select pg_wal_replay_pause()")
	for standby.Query("select pg_get_wal_replay_pause_state()")[0] != "paused" {
		time.Sleep(10 * time.Millisecond)
	}
	d.sql("delete from t where id = 1")
	b := d.balance(d.db)
	plan := d.Plan("public.t", 1)
	b.leadTo(standby)
	d.Equal("whether the task waits", errors.Is(d.TryTask(t.Context(), nil, "public.t", plan, 0), failure.ErrBlocked), true)
}
