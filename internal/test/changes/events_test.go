package changes_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold"
)

// events is a feed of Debezium's change events for a table of Postgres.
type events struct {
	w   *world
	to  transport
	db  *database
	log []*record
	lsn int // of the current change

	// The primary key.
	idName          string
	isText, hasShop bool
	hasNewKey       bool // no event has shown it yet
}

// transport carries change events to a sync.
type transport interface {
	start() // makes a new source, and points the sync file at it
	send([]event)
	steps() []step
	synced()
}

// event is a record of Kafka. Its key and value are JSON, and its value can be nil.
type event struct {
	key, value []byte
	headers    map[string]string
}

func newEvents(w *world, to transport) *events {
	return &events{w: w, to: to, db: new(database)}
}

func (f *events) start() {
	*f.db, f.log = *newDatabase(f.w), nil
	f.idName, f.isText, f.hasShop = "id", false, false
	f.to.start()
	f.snapshot()
	namesColumns := f.w.entry["event-time"]+f.w.entry["drop"]+f.w.entry["delete-when"] != ""
	if !f.w.behaves && f.w.entry["value"] != "" && !namesColumns && f.w.oneIn(3) {
		f.w.entry["value"] = ""
		f.w.misbehave("the sync file lacks value: debezium for one cycle")
		f.w.cycle(ledgerfold.SyncOptions{})
		f.w.entry["value"] = "debezium"
	}
}

func (f *events) steps() []step {
	return slices.Concat(f.db.alterations(), f.to.steps(), []step{
		{weight: 10, take: f.write},
		{weight: 1, take: f.snapshot},
		{weight: 2, take: f.changeKey, misbehaves: true},
		{weight: 1, take: f.w.toggle("delete-when", "state=gone"), misbehaves: true},
	})
}

func (f *events) records() []*record { return f.log }

// want has each row as it was last sent. ALTER TABLE sends no events, so the others keep their old columns.
func (f *events) want() []row {
	return fold(f.log, []string{"id"}, func(r *record) bool {
		return r.deletes || f.w.entry["delete-when"] != "" && r.row["state"] == "gone"
	})
}

func (f *events) resend() { f.snapshot() }

func (f *events) synced() { f.to.synced() }

func (f *events) snapshot() {
	f.lsn = f.w.next()
	var list []event
	for i, r := range f.db.rows {
		phase := "true"
		if i == 0 {
			phase = "first"
		} else if i == len(f.db.rows)-1 {
			phase = "last"
		}
		list = append(list, f.event("r", r, "", phase))
	}
	f.to.send(list)
}

func (f *events) write() {
	var list []event
	for range 1 + f.w.rand.IntN(3) {
		f.lsn = f.w.next()
		switch c := f.db.write(); {
		case c.before == nil:
			list = append(list, f.event("c", c.after, "", "false"))
		case c.after == nil:
			list = append(list, f.event("d", c.before, "", "false"), event{key: f.key(c.before)})
		case c.before["id"] == c.after["id"]:
			list = append(list, f.event("u", c.after, f.unsent(c), "false"))
		default:
			unsent := f.unsent(c)
			deletion, creation := f.event("d", c.before, "", "false"), f.event("c", c.after, unsent, "false")
			deletion.headers = map[string]string{"__debezium.newkey": string(creation.key)}
			creation.headers = map[string]string{"__debezium.oldkey": string(deletion.key)}
			list = append(list, deletion, event{key: deletion.key}, creation)
		}
	}
	f.to.send(list)
}

// unsent chooses whether an update leaves out the large column, and returns its name if so.
func (f *events) unsent(c change) string {
	large := f.db.others[0]
	if c.before[large] != c.after[large] || f.w.oneIn(2) {
		return ""
	}
	hasOlder := slices.ContainsFunc(f.want(), func(r row) bool { return r["id"] == c.before["id"] && r[large] != "" })
	if !hasOlder {
		if f.w.behaves {
			return ""
		}
		f.w.misbehave("%s is unsent for id %s, and the topic has no older value", large, c.after["id"])
	}
	return large
}

func (f *events) changeKey() {
	switch f.w.rand.IntN(3) {
	case 0:
		f.hasShop = !f.hasShop
	case 1:
		f.isText = !f.isText
	case 2:
		f.idName = map[string]string{"id": "no", "no": "id"}[f.idName]
	}
	f.hasNewKey = true
	f.w.tell("the primary key becomes like %s", f.key(f.db.rows[0]))
}

func (f *events) id(r row) any {
	if f.isText {
		return r["id"]
	}
	return json.Number(r["id"])
}

func (f *events) key(r row) []byte {
	key := map[string]any{f.idName: f.id(r)}
	if f.hasShop {
		key["shop"] = r["shop"]
	}
	return f.marshal(key)
}

// event returns the event of a row, and notes it in the log.
func (f *events) event(op string, r row, unsent, snapshot string) event {
	if f.hasNewKey {
		f.hasNewKey = false
		f.w.misbehave("the first event with the new key follows")
	}
	f.log = append(f.log, &record{row: maps.Clone(r), deletes: op == "d"})
	value := map[string]any{"op": op, "before": nil, "after": nil, "source": map[string]any{
		"connector": "postgresql", "name": "db", "schema": "public", "table": "t", "snapshot": snapshot,
		"lsn": f.lsn, "ts_ms": epoch.UnixMilli() + int64(f.lsn),
	}}
	if op == "d" {
		value["before"] = json.RawMessage(f.key(r))
	} else {
		after := map[string]any{f.idName: f.id(r)}
		for _, name := range f.db.columns()[1:] {
			after[name] = nil
			if name == unsent {
				after[name] = "__debezium_unavailable_value"
			} else if r[name] != "" {
				after[name] = r[name]
			}
		}
		value["after"] = after
	}
	return event{key: f.key(r), value: f.marshal(value)}
}

func (f *events) marshal(value any) []byte {
	text, err := json.Marshal(value)
	f.w.must(err)
	return text
}

// eventFiles is a transport of files with an event on each line, as Debezium Server writes them.
type eventFiles struct {
	w      *world
	folder string
}

func (t *eventFiles) start() {
	t.folder = t.w.newName()
	t.w.entry["from"], t.w.entry["format"] = t.folder, "debezium"
}

func (t *eventFiles) send(list []event) {
	var text []byte
	for _, e := range list {
		line, err := json.Marshal(struct {
			Key   json.RawMessage `json:"key"`
			Value json.RawMessage `json:"value"`
		}{e.key, e.value})
		t.w.must(err)
		text = append(append(text, line...), '\n')
	}
	t.w.put(fmt.Sprintf("%s/%05d.json", t.folder, t.w.next()), string(text))
}

func (*eventFiles) steps() []step { return nil }
func (*eventFiles) synced()       {}
