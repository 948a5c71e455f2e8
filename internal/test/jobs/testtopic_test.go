package jobs

import (
	"context"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
)

func TestATopicHasTheRowsThatWereAdded(t *testing.T) {
	topic := testtopic.New(t, "tombstone_retention=forever")
	lines := []string{
		"3:0 a=1", "3:1 a", "3:2 =1", "3:3:0/2 b=1 event=7", "3:3:1/2 b=2",
		"3:4 c=1 txn=1,4", "3:5 commit txn=1,4",
	}
	topic.Add(lines...)
	topic.Want(topic.Originals(), lines...)
	_, err := compactor.Run(context.Background(), topic.Topic, compactor.Job{})
	topic.Must(err)
	topic.Want(topic.Compacted(), "3:1 a", "3:2 =1", "3:3:1/2 b=2", "3:4 c=1 txn=1,4")
}
