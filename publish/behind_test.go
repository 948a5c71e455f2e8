package publish_test

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
)

// With a spare core, one batch is written while the next is built.
func TestAFileOfManyBatchesIsTheSameOnAnyNumberOfCores(t *testing.T) {
	tier.Slow(t)
	topic := testtopic.New(t, "columns=detect")
	var messages []string
	for i := range 60_000 {
		const row = `0:%d k%d={"n":%d,"few":"f%d","text":"%030d","at":"2026-03-01T10:%02d:%02dZ","list":[%d],"s":{"b":%v}}`
		messages = append(messages, fmt.Sprintf(row, i, i, i*i, i%7, i*31, i/60%60, i%60, i, i%3 == 0))
	}
	topic.Add(messages...)
	_, err := compactor.Run(t.Context(), topic.Topic, compactor.Job{})
	topic.Must(err)
	tableOn := func(cores int) (files []string) {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cores))
		table := new(mem.Store)
		_, err := publish.Run(t.Context(), topic.Topic, table, publish.Options{})
		topic.Must(err)
		s, err := publish.NewDeltaLog(table).Latest(t.Context())
		topic.Must(err)
		for _, f := range s.Own.(*delta.State).Files {
			files = append(files, fmt.Sprint(f.Size, f.Stats))
		}
		slices.Sort(files)
		return files
	}
	if one, four := tableOn(1), tableOn(4); !slices.Equal(one, four) {
		t.Errorf("on one core the files are %v, and on four %v", one, four)
	}
}
