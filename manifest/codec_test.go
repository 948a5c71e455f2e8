package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/segments"
)

// many is a manifest with n originals and n producers.
func many(n int) *Manifest {
	m := built(Manifest{Topic: "T", Name: "orders", Commit: "C", Job: "J", Settings: unstoredSettings(),
		Last: segments.None, MaxRead: segments.None, Horizon: segments.None, RetainedAfter: segments.None}, lists{})
	for i := range n {
		through := at(int64(i), 0)
		m.lists.Originals.Items = append(m.lists.Originals.Items, stretch(fmt.Sprintf("J%06d/0", i), m.Last, through))
		m.lists.Producers.Items = append(m.lists.Producers.Items, Producer{Name: fmt.Sprintf("p%06d", i), Epochs: []Epoch{{Sequence: int64(i)}}})
		m.Last, m.MaxRead = through, through
	}
	slices.SortFunc(m.lists.Producers.Items, func(a, b Producer) int {
		return a.key().compare(b.key())
	})
	return m
}

func TestANewerFormatIsRefused(t *testing.T) {
	body := strings.Replace(encoding(t, many(1)), `"format":1`, `"format":3`, 1)
	if _, err := decode([]byte(body)); !errors.Is(err, ErrUnsupported) {
		t.Errorf("decode = %v, want ErrUnsupported", err)
	}
}

func TestAManifestNamesObjectsOfItsTopicOnly(t *testing.T) {
	for _, key := range []string{"", "/d/J/1", "../T2/d/J/1", "d/../../T2/1", "d/J", "x/J/1", "d/J/1/2", "s3://b/d/1", "d//1", "http://h/x"} {
		m := many(1)
		m.lists.Originals.Items[0].Object = key
		if _, err := decode([]byte(encoding(t, m))); !errors.Is(err, segments.ErrCorrupt) {
			t.Errorf("decode with object %q = %v, want ErrCorrupt", key, err)
		}
	}
}

// Any sealed bytes are a manifest or an error.
func FuzzDecode(f *testing.F) {
	for _, n := range []int{0, 1, 3} {
		f.Add([]byte(encoding(f, many(n))))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		if n := len(body) - sealBytes; n > 0 {
			body = addSeal(append(bytes.Clone(body[:n]), '}'))
		}
		m, err := decode(body)
		if err != nil {
			return
		}
		if _, err := encode(m); err != nil {
			t.Fatalf("decoded, but cannot be encoded: %v", err)
		}
	})
}

func TestSettingsAreReadAsTheyWereWritten(t *testing.T) {
	for _, assignment := range []string{
		"tombstone_retention=0s", "tombstone_retention=forever", "tombstone_retention=7d", "keyless=drop", "empty_is_tombstone=true",
		"order=event_time", "min_lag=90m", "max_dead_share=0.25", "segment_bytes=100000", "batch_bytes=16KiB", "compression=zstd",
		"retention=1h", "producer_expiry=1h30m",
	} {
		set, err := DefaultSettings().With(assignment)
		if err != nil {
			t.Errorf("%s: %v", assignment, err)
			continue
		}
		if set == DefaultSettings() {
			t.Errorf("%s changes nothing", assignment)
		}
		b, err := json.Marshal(set)
		if err != nil {
			t.Fatal(err)
		}
		var back Settings
		if err := json.Unmarshal(b, &back); err != nil || back != set {
			t.Errorf("%s is read from %s as %+v, %v", assignment, b, back, err)
		}
	}
}

func TestInvalidSettingsAreRefused(t *testing.T) {
	for _, assignment := range []string{
		"min_lag=24", "min_lag=-1h", "min_lag=", "min_lag", "min_lag=forever", "retention=7", "retention=0", "retention=999999999d", "segment_bytes=lots",
		"segment_bytes=-1", "segment_bytes=0", "segment_bytes=10GiB", "batch_bytes=1QB", "compression=gzip", "keyless=maybe", "order=key", "max_dead_share=2",
		"max_dead_share=-0.1", "max_dead_share=NaN", "nosuch=1", "=1", "",
	} {
		if got, err := DefaultSettings().With(assignment); !errors.Is(err, ErrSetting) || got != DefaultSettings() {
			t.Errorf("With(%q) = %+v, %v, want ErrSetting", assignment, got, err)
		}
	}
}

// Each bit of sealed objects is changed, and each is cut at each byte.
func TestDamagedObjectsAreRefused(t *testing.T) {
	tag, err := seal(wireTag{named: named{"backup"}, Version: 12345, Commit: "C1"})
	if err != nil {
		t.Fatal(err)
	}
	for _, body := range [][]byte{[]byte(encoding(t, many(2))), tag} {
		if err := unseal(body, new(struct{})); err != nil {
			t.Fatalf("%s: %v", body, err)
		}
		for bit := range 8 * len(body) {
			changed := bytes.Clone(body)
			changed[bit/8] ^= 1 << (bit % 8)
			if err := unseal(changed, new(struct{})); !errors.Is(err, segments.ErrCorrupt) && !errors.Is(err, ErrUnsupported) {
				t.Fatalf("bit %d: %v\n%s", bit, err, changed)
			}
		}
		for n := range len(body) {
			if err := unseal(body[:n], new(struct{})); !errors.Is(err, segments.ErrCorrupt) {
				t.Fatalf("%d bytes of %d: %v", n, len(body), err)
			}
		}
	}
}
