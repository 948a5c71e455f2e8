package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
)

// rounds is how often each thing is measured. The medians count. Tests set it to 1.
var rounds = 5

// The values in a report are text in the table, and numbers in its JSON.
type (
	size    int64
	seconds time.Duration
	factor  float64
)

func (b size) String() string { return humanize.IBytes(uint64(b)) }

func (s seconds) String() string { return fmt.Sprintf("%.3f s", time.Duration(s).Seconds()) }

func (s seconds) MarshalJSON() ([]byte, error) { return json.Marshal(time.Duration(s).Seconds()) }

func (f factor) String() string { return fmt.Sprintf("%.2f", float64(f)) }

// ratio returns a / b, also if b was too short to measure.
func ratio[T seconds | size | int64](a, b T) factor { return factor(float64(a) / max(float64(b), 1)) }

// times is how long something took.
type times struct {
	wall     seconds
	cpu      seconds // processor time of this process
	children seconds // processor time of the programs that it has started and that still run
}

// measure runs act, from a heap without garbage.
func measure(act func() error) (times, error) {
	runtime.GC()
	cpu, children, began := processorTime("self"), childrenTime("self"), time.Now()
	err := act()
	return times{seconds(time.Since(began)), processorTime("self") - cpu, childrenTime("self") - children}, err
}

// compare measures a and b in turn, so that other work of the machine slows down both. It
// returns the medians of each.
func compare(a, b func() error) (medianA, medianB times, err error) {
	all := make([][]times, 2)
	for i := range rounds {
		// The order changes, because the second one finds caches as the first left them.
		for _, n := range []int{i % 2, 1 - i%2} {
			t, err := measure([]func() error{a, b}[n])
			if err != nil {
				return times{}, times{}, err
			}
			all[n] = append(all[n], t)
		}
	}
	return medianTimes(all[0]), medianTimes(all[1]), nil
}

func medianTimes(list []times) times {
	return times{
		median(list, func(t times) seconds { return t.wall }),
		median(list, func(t times) seconds { return t.cpu }),
		median(list, func(t times) seconds { return t.children }),
	}
}

// median returns the median of a field.
func median[T any, V seconds | size | int64 | float64](list []T, field func(T) V) V {
	values := make([]V, len(list))
	for i, item := range list {
		values[i] = field(item)
	}
	slices.Sort(values)
	return values[len(values)/2]
}

// processorTime returns the processor time of a process, to 10 ms. It is 0 for a process
// that has ended, and without /proc.
func processorTime(pid string) seconds {
	own, _ := processorTimes(pid)
	return own
}

// processorTimes returns the processor time of a process, and that of its children that have ended.
func processorTimes(pid string) (own, ended seconds) {
	stat, _ := os.ReadFile("/proc/" + pid + "/stat")
	// The name of the program is in parentheses and can contain anything.
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) < 15 {
		return 0, 0
	}
	field := func(i int) seconds {
		ticks, _ := strconv.ParseInt(fields[i], 10, 64)
		return seconds(time.Duration(ticks) * 10 * time.Millisecond)
	}
	return field(11) + field(12), field(13) + field(14)
}

// childrenTime returns the processor time of the running children of a process.
func childrenTime(parent string) (sum seconds) {
	lists, _ := filepath.Glob("/proc/" + parent + "/task/*/children")
	for _, list := range lists {
		pids, _ := os.ReadFile(list) // the thread may have ended
		for _, pid := range strings.Fields(string(pids)) {
			sum += processorTime(pid)
		}
	}
	return sum
}

// heapPeak returns how many bytes of the heap act uses at most, without garbage, beyond
// those in use before.
func heapPeak(act func() error) (size, error) {
	before := heapInUse()
	peak := before
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
				peak = max(peak, heapInUse())
			}
		}
	}()
	err := act()
	close(stop)
	<-stopped
	return peak - before, err
}

func heapInUse() size {
	runtime.GC()
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(s)
	return size(s[0].Value.Uint64())
}
