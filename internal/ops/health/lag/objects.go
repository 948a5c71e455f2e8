package lag

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/staged"
	"github.com/ledgerfold/ledgerfold/objstore"
)

const (
	folder         = "lag/"
	maxReportBytes = 64 << 20
)

// object names a report. The last one of each writer counts.
type object struct {
	writer string
	millis int64
}

func (o object) key() string { return fmt.Sprintf("%s%s/%020d", folder, o.writer, o.millis) }

func (o object) time() time.Time { return time.UnixMilli(o.millis) }

// listing is what load has found.
type listing struct {
	objects []object
	last    map[string]object // of each other writer
	reports Reports
	isAll   bool // reports has the last one of each writer
}

// load lists all reports. It reads the last one of a writer and those that are news to it, or if it has none the last one of each.
func load(ctx context.Context, store objstore.Store, writer string) (found listing, err error) {
	for range 4 {
		if found, err = loadOnce(ctx, store, writer); !errors.Is(err, objstore.ErrNotFound) { // else it was replaced
			break
		}
	}
	if err != nil {
		return listing{}, fmt.Errorf("read the lag of the sources: %w", err)
	}
	return found, nil
}

func loadOnce(ctx context.Context, store objstore.Store, writer string) (found listing, _ error) {
	last := make(map[string]object)
	for e, err := range store.List(ctx, folder, "") {
		if err != nil {
			return found, err
		}
		name, digits, _ := strings.Cut(strings.TrimPrefix(e.Key, folder), "/")
		millis, _ := strconv.ParseInt(digits, 10, 64)
		if o := (object{name, millis}); o.key() == e.Key {
			found.objects, last[name] = append(found.objects, o), o
		}
	}
	found.reports, found.last = make(Reports), last
	if o, ok := last[writer]; ok {
		if err := found.reports.read(ctx, store, o); err != nil {
			return found, err
		}
		delete(last, writer)
	}
	others := slices.Collect(maps.Keys(last))
	found.isAll = true
	if own, ok := found.reports[writer]; ok {
		others, found.isAll = own.news(last)
	}
	for _, other := range others {
		if err := found.reports.read(ctx, store, last[other]); err != nil {
			return found, err
		}
	}
	return found, nil
}

// read adds a report, unless it is damaged. The next cycle of its writer replaces that.
func (all Reports) read(ctx context.Context, store objstore.Store, o object) error {
	body, err := store.Get(ctx, o.key(), maxReportBytes)
	if r := (report{writer: o.writer}); err == nil && json.Unmarshal(body, &r) == nil {
		all[o.writer] = r
	}
	return err
}

// replace stores a report under a time, and deletes the earlier ones of its writer.
func (l *listing) replace(ctx context.Context, store objstore.Store, r report, at time.Time) error {
	ctx = staged.With(ctx)
	own := object{r.writer, max(0, at.UnixMilli())}
	for _, o := range l.objects {
		if o.writer == r.writer {
			own.millis = max(own.millis, o.millis+1) // whatever the clocks say
		}
	}
	body, err := json.Marshal(r)
	if err == nil {
		err = objstore.PutOnce(ctx, store, own.key(), body)
	}
	if err == nil {
		err = l.delete(ctx, store, r.writer)
	}
	l.objects = append(l.objects, own)                     // which a second call replaces
	if err != nil && !errors.Is(err, objstore.ErrExists) { // that is the report of a cycle at the same time
		return fmt.Errorf("save the lag of the sources: %w", err)
	}
	return nil
}

// delete deletes the listed reports of a writer.
func (l *listing) delete(ctx context.Context, store objstore.Store, writer string) error {
	for _, o := range l.objects {
		if o.writer != writer {
			continue
		}
		if err := store.Delete(ctx, o.key()); err != nil {
			return err
		}
	}
	l.objects = slices.DeleteFunc(l.objects, func(o object) bool { return o.writer == writer })
	return nil
}

// edit stores the reports that change reports to have changed, the oldest first. It returns whether there were any.
func (l *listing) edit(ctx context.Context, store objstore.Store, change func(*report) bool) (hasChanged bool, _ error) {
	for _, r := range l.reports.since(report{}) {
		if !change(&r) {
			continue
		}
		if err := l.replace(ctx, store, r, r.At); err != nil {
			return hasChanged, err
		}
		hasChanged = true
	}
	return hasChanged, nil
}
