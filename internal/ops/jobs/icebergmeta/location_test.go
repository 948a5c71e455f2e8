package icebergmeta

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func tableWithHint(t *testing.T, hint string) *Reader {
	t.Helper()
	objects := new(mem.Store)
	for key, text := range map[string]string{VersionKey(1): `{"location":"s3://b/t/"}`, VersionKey(2): `{"location":"s3://b/t/"}`, HintKey: hint} {
		if err := objects.Put(t.Context(), key, strings.NewReader(text)); err != nil {
			t.Fatal(err)
		}
	}
	return &Reader{Objects: objects}
}

func TestOnlyAHintThatNamesNoVersionIsDamage(t *testing.T) {
	for hint, want := range map[string]int{"2": 0, "2\n": 0, "1": 0, "": 1, "\x00\x00": 1} {
		s, err := tableWithHint(t, hint).Salvage(t.Context(), true)
		if err != nil || len(s.Damage) != want {
			t.Errorf("hint %q: got %+v, %v, want %d damaged objects", hint, s, err, want)
		}
	}
}

func TestATableAtAnotherAddressIsNoticed(t *testing.T) {
	r := tableWithHint(t, "2")
	if _, err := r.Salvage(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	for address, isMoved := range map[string]bool{"s3://b/t?region=x": false, "minio://local/b/t/": false, "s3://copy/t": true, "t": true} {
		if err := r.CheckAddress(address); (err != nil) != isMoved {
			t.Errorf("%s: got %v", address, err)
		}
	}
}
