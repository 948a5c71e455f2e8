package main

import (
	"context"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// The bounds of a cycle that imports a few changes from Kafka, in a new process.
const (
	// Each such cycle takes these requests:
	//
	//	4  list the topics, the marks and the notes of lag; read the last note
	//	4  look at the topic: read its name, list its versions, read the last one, list the floor
	//	1  list the end of the table's log, which an idle cycle would need at this time
	//	2  list the versions and the floor again, for the import
	//	4  commit the import and the compaction: put a version, and list the floor
	//	2  announce the publish, and withdraw that
	//	2  find the table's checkpoint, and list the log from there
	//	1  list the versions again, only if that listing has ended after the compaction
	//	3  put the deletion vectors and the table's commit, and list the log to see that the commit counts
	//	6  replace the witness of the table, the note of lag and the mark
	protocolRequests = 29

	// Each tenth cycle lists the table's folder, puts a checkpoint, deletes and puts its name, and lists the versions for an erasure.
	checkpointRequests = 5

	// The table's last checkpoint and up to nine commits are read.
	logRequests = 10

	// All other requests are for data, one for each object. Their number has no useful bound, because a cycle can join up to 32 small
	// segments, and reads the index and the file of each. The bound of a whole cycle leaves these two out.
	joinRequests  = 2
	cycleRequests = 60
	meanRequests  = 52
)

var (
	// Segments, key indexes, deletion vectors and nodes of a topic's lists, and the Parquet files of its table.
	dataKey    = regexp.MustCompile(`^(\w{26}/[dxbp]|tables/\w+/d)/`)
	segmentKey = regexp.MustCompile(`^\w{26}/d/`)
	logKey     = regexp.MustCompile(`/_delta_log/\d{20}\.`)
	checkpoint = regexp.MustCompile(`/_delta_log/\d{20}\.checkpoint\.`)
)

// cycleCost counts the requests of a cycle by their purpose.
type cycleCost struct {
	all      int64 // also counts the further pages of a listing
	protocol int64 // without those of a checkpoint
	log      int64
	repeated int64 // for a data object that the cycle has read or written already
	joined   int64 // segments that it has read, which it does only to write their rows again
}

func costOf(requests []fault.Op, all int64) cycleCost {
	c := cycleCost{all: all}
	isKnown := make(map[string]bool)
	for _, op := range requests {
		isRead := op.Verb == fault.Get || op.Verb == fault.ReadAt
		switch {
		case dataKey.MatchString(op.Key) && isKnown[op.Key]:
			c.repeated++
		case dataKey.MatchString(op.Key):
			isKnown[op.Key] = true
			if isRead && segmentKey.MatchString(op.Key) {
				c.joined++
			}
		case isRead && logKey.MatchString(op.Key):
			c.log++
		default:
			c.protocol++
		}
		if op.Verb == fault.Put && checkpoint.MatchString(op.Key) {
			c.protocol -= checkpointRequests
		}
	}
	return c
}

// busyCycles loads 10,000 changes of the topic busy, and returns the costs of some later cycles with 240 changes each.
func (l *changeLog) busyCycles(ctx context.Context, store objstore.Store, cycles int) ([]cycleCost, error) {
	const keys = 10_000
	if _, err := l.busyCycle(ctx, store, keys, keys); err != nil {
		return nil, err
	}
	var costs []cycleCost
	for range cycles {
		cost, err := l.busyCycle(ctx, store, 240, keys)
		if err != nil {
			return nil, err
		}
		costs = append(costs, cost)
	}
	return costs, nil
}

func (l *changeLog) busyCycle(ctx context.Context, store objstore.Store, changes, keys int) (cycleCost, error) {
	if err := l.send(ctx, "busy", changes, keys, time.Now()); err != nil {
		return cycleCost{}, err
	}
	var mu sync.Mutex
	var requests []fault.Op
	counted := count.New(fault.New(store, func(op fault.Op) fault.Fault {
		mu.Lock()
		defer mu.Unlock()
		requests = append(requests, op)
		return fault.None
	}))
	_, err := ledgerfold.New(counted, manifest.Env{}).Sync(ctx, "sync.yaml", ledgerfold.SyncOptions{Text: l.file("busy")})
	return costOf(requests, counted.Snapshot().Requests()), err
}

// addCycles adds the highest costs of some cycles, and holds them to their bounds.
func (r *report) addCycles(cycles []cycleCost) {
	var most cycleCost
	var sum, withoutJoins int64
	for _, c := range cycles {
		sum += c.all
		withoutJoins = max(withoutJoins, c.all-joinRequests*c.joined)
		most = cycleCost{max(most.all, c.all), max(most.protocol, c.protocol), max(most.log, c.log), max(most.repeated, c.repeated), max(most.joined, c.joined)}
	}
	bounded := func(what string, count, bound int64) {
		r.add(what, count, bound)
		r.atMost(what, count, bound)
		if bound > 0 {
			r.ratio = max(r.ratio, float64(count)/float64(bound))
		}
	}
	n := int64(len(cycles))
	bounded(fmt.Sprintf("requests, 240 changes over 12 partitions: the mean of %d cycles", n), (sum+n-1)/n, meanRequests)
	r.add("the most", most.all, "")
	r.add("the most segments that a cycle joins", most.joined, "")
	bounded("the most without two for each joined segment", withoutJoins, cycleRequests)
	bounded("the most for the protocol, without five for a checkpoint", most.protocol, protocolRequests)
	bounded("the most that read the table's log", most.log, logRequests)
	bounded("the most that repeat one for data", most.repeated, 0)
}
