package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// rewrite changes the text of a sealed object, as a newer program would have written it.
func rewrite(t *testing.T, s objstore.Store, key string, oldAndNew ...string) {
	t.Helper()
	text := textOf(t, s, key)
	text = text[:len(text)-sealBytes] + "}"
	for pair := range slices.Chunk(oldAndNew, 2) {
		if !strings.Contains(text, pair[0]) {
			t.Fatalf("no %s in %s", pair[0], text)
		}
		text = strings.Replace(text, pair[0], pair[1], 1)
	}
	if err := errors.Join(s.Delete(t.Context(), key), s.Put(t.Context(), key, bytes.NewReader(addSeal([]byte(text))))); err != nil {
		t.Fatal(err)
	}
}

func textOf(t *testing.T, s objstore.Store, key string) string {
	t.Helper()
	body, err := s.Get(t.Context(), key, maxObjectBytes)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

// The items with unknown members move from the manifest into nodes, which are written again and again.
func TestCommitsKeepUnknownMembers(t *testing.T) {
	for _, old := range []string{`"kind":`, `"keyless":`, `"range":`, `"tombstones":`, `"lines":`, `"partition":`, `"sequence":`, `"items":`} {
		s := new(mem.Store)
		topic := newTopic(t, s)
		topic.env.NodeBytes = 2000
		const later = `"later":{"a":[1,"b"]}`
		for i := range int64(30) {
			e := appendTo(latest(t, topic), fmt.Sprint("J", i+1), at(i, 0))
			e.Sources = []Source{{Name: fmt.Sprint("s", i%10), Lines: i + 1, Log: &Log{Partition: "p"}}}
			e.Producers = []Producer{{fmt.Sprint("s", i%10), []Epoch{{Sequence: i, Added: 1}}}}
			m := mustCommit(t, topic, fmt.Sprint(i+1), e)
			if i == 0 {
				rewrite(t, s, versionKey(topic, 1), old, later+","+old)
			}
			text := textOf(t, s, versionKey(topic, m.Version))
			for _, object := range namesOf(t, m) {
				if strings.HasPrefix(object, "p/") {
					text += textOf(t, s, topic.key(strings.TrimPrefix(object, topic.key(""))))
				}
			}
			if n := strings.Count(text, later); n != 1 {
				t.Fatalf("a member beside %s is %d times in version %d", old, n, m.Version)
			}
		}
		if m := latest(t, topic); m.lists.Originals.Nodes == nil || m.lists.Sources.Nodes == nil {
			t.Fatal("the lists have no nodes")
		}
	}
}

func TestAnObjectThatAnUnknownMemberNamesIsNoGarbage(t *testing.T) {
	topic := newTopic(t, new(mem.Store))
	putAll(t, topic, "p/J1/named", "p/J1/other")
	rewrite(t, topic.store, versionKey(topic, 0), `"kind":`, `"later":"p/J1/named","kind":`)
	c, err := topic.PlanCollection(t.Context(), Keep{MinJob: "J2"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for g, err := range c.Garbage(t.Context()) {
		got = append(got, fmt.Sprint(g.Key, " ", err))
	}
	if !slices.Equal(got, []string{"p/J1/other <nil>"}) {
		t.Errorf("garbage is %q", got)
	}
}

func TestWhatIsNewerIsRefusedAsNewer(t *testing.T) {
	for name, c := range map[string]struct {
		changes    []string
		isReadable bool
	}{
		"feature of writers": {[]string{`"format":1`, `"format":2,"writer_required":["later"]`}, true},
		"feature of readers": {[]string{`"format":1`, `"format":2,"reader_required":["later"]`, `"horizon":"-1:-1"`, `"horizon":[]`}, false},
		"value of a setting": {[]string{`"fold":"last"`, `"fold":"sum"`}, false},
		"no names":           {[]string{`"format":1`, `"format":2`}, false},
	} {
		topic := newFormat1Topic(t, new(mem.Store))
		e := appendTo(latest(t, topic), "J1", at(0, 0))
		rewrite(t, topic.store, versionKey(topic, 0), c.changes...)
		_, readErr := topic.Latest(t.Context())
		_, commitErr := topic.Commit(t.Context(), attempt("1", e))
		_, collectErr := topic.PlanCollection(t.Context(), Keep{})
		if (readErr == nil) != c.isReadable {
			t.Errorf("%s: Latest = %v", name, readErr)
		}
		for _, err := range []error{commitErr, collectErr, topic.Delete(t.Context(), attempt("2", nil))} {
			if !errors.Is(err, ErrUnsupported) || errors.Is(err, segments.ErrCorrupt) {
				t.Errorf("%s: %v, want ErrUnsupported", name, err)
			}
		}
	}
}

// Release 0.2.0 calls a manifest corrupt that has another setting than these.
func TestANewTopicOfRowsHasOnlyTheSettingsOfRelease020(t *testing.T) {
	topic := newFormat1Topic(t, new(mem.Store))
	var stored struct {
		Format   int
		Settings map[string]string
	}
	err := json.Unmarshal([]byte(textOf(t, topic.store, versionKey(topic, 0))), &stored)
	const want = "batch_bytes compression empty_is_tombstone fold keyless max_dead_share min_lag order producer_expiry " +
		"publish retention schema segment_bytes tombstone_retention value_retention"
	if got := strings.Join(slices.Sorted(maps.Keys(stored.Settings)), " "); err != nil || stored.Format != 1 || got != want {
		t.Errorf("format %d has %s, %v. A new setting needs neededBy", stored.Format, got, err)
	}
}

func TestANewSettingIsAFeatureWhileItIsUsed(t *testing.T) {
	was := settings
	defer func() { settings = was }()
	settings = append(slices.Clone(was), choice("later", "no", "yes", func(s *Settings) *bool { return &s.Publish }).neededBy(byWriters))
	s := new(mem.Store)
	topic := newFormat1Topic(t, s)
	for i, value := range []string{"yes", "no"} {
		now, err := SetDefaults(t.Context(), s, []string{"layout=rows", "later=" + value}, env())
		if err != nil {
			t.Fatal(err)
		}
		m := mustCommit(t, topic, fmt.Sprint(i+1), Set{Was: latest(t, topic).Settings, Now: now})
		for _, key := range []string{versionKey(topic, m.Version), defaultsChain(s, env()).key(uint64(i))} {
			text := textOf(t, s, key)
			isNew := strings.HasPrefix(text, `{"format":2,"writer_required":["later"]`) && strings.Contains(text, `"later":"yes"`)
			isOld := strings.HasPrefix(text, `{"format":1,`) && !strings.Contains(text, "later")
			if isNew != now.Publish || isOld == now.Publish {
				t.Errorf("later=%s is stored as %s", value, text)
			}
		}
	}
}
