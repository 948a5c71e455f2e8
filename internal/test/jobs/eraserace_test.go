package jobs

import (
	"strings"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// beforeFirstCommit returns the topic through a store that calls do before it takes its first version.
func beforeFirstCommit(topic *testtopic.Topic, do func()) *manifest.Topic {
	var once sync.Once
	return topic.Through(fault.New(topic.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && strings.Contains(op.Key, "/m/") {
			once.Do(do)
		}
		return fault.None
	}))
}

// The compaction changes no segment that the erasure replaces, because the old row wins.
func TestAnErasedRowDoesNotWinInACompactionThatBeganEarlier(t *testing.T) {
	topic := testtopic.New(t, "fold=first")
	topic.Add("0:0 a=old", "0:1 b=1")
	_, err := compactor.Run(ctx, topic.Topic, compactor.Job{})
	topic.Must(err)

	isPlanned, mayCommit, erased := make(chan struct{}), make(chan struct{}), make(chan error)
	erasing := beforeFirstCommit(topic, func() {
		close(isPlanned)
		<-mayCommit
	})
	go func() {
		_, err := erase.Keys(ctx, erasing, [][]byte{[]byte("a")}, erase.Settings{})
		erased <- err
	}()
	<-isPlanned
	topic.Add("1:0 a=new")
	compacting := beforeFirstCommit(topic, func() {
		close(mayCommit)
		if err := <-erased; err != nil {
			t.Error(err)
		}
	})
	_, err = compactor.Run(ctx, compacting, compactor.Job{})
	topic.Must(err)
	topic.Want(topic.Compacted(), "0:1 b=1", "1:0 a=new")
}
