// Package icebergmeta reads what an Iceberg table in a folder consists of, without the libraries for Iceberg.
// So compact, which does not link them, can check the tables that compact-iceberg writes.
//
// folder.go finds the newest metadata for both programs, and snapshot.go reads the manifests.
package icebergmeta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Readers that only know the folder find the newest version by HintKey.
const (
	HintKey       = "metadata/version-hint.text"
	VersionPrefix = "metadata/v"
	versionEnd    = ".metadata.json"
)

// MaxBytes bounds metadata and manifests.
const MaxBytes = 1 << 30

// VersionKey returns the key of a version of the metadata.
func VersionKey(v int) string { return fmt.Sprint(VersionPrefix, v, versionEnd) }

// VersionOf returns the version that has a key, or 0.
func VersionOf(key string) int {
	v, err := strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(key, VersionPrefix), versionEnd))
	if err != nil || VersionKey(v) != key {
		return 0
	}
	return v
}

// Versions lists the versions of the metadata, oldest first.
func Versions(ctx context.Context, objects objstore.Store) (versions []int, err error) {
	for e, err := range objects.List(ctx, VersionPrefix, "") {
		if err != nil {
			return nil, err
		}
		if v := VersionOf(e.Key); v > 0 {
			versions = append(versions, v)
		}
	}
	slices.Sort(versions)
	return versions, nil
}

// Head is the newest metadata of a table that can be read.
type Head struct {
	Body    []byte           // nil: there is none
	Version int              // the highest that the table has had, or 0. With Damage, Body is of an older one
	Hint    int              // what HintKey says, or 0
	Damage  []publish.Damage // versions after that of Body

	// HintDamage is not empty if HintKey exists and names no version. A hint that is missing or outdated is no damage:
	// each commit leaves it so for a moment.
	HintDamage []publish.Damage
}

// ReadHead finds the newest metadata. It costs a LIST and two GET.
func ReadHead(ctx context.Context, objects objstore.Store) (h Head, err error) {
	// The hint is written after its version, so it must be read first.
	hint, err := objects.Get(ctx, HintKey, 100)
	if err != nil && !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrTooLarge) {
		return h, err
	}
	h.Hint, _ = strconv.Atoi(strings.TrimSpace(string(hint))) // one that is unreadable says nothing
	if h.Hint <= 0 && !errors.Is(err, objstore.ErrNotFound) {
		h.HintDamage = []publish.Damage{{Object: HintKey, Cause: "it cannot be read: it is no number"}}
	}
	versions, err := Versions(ctx, objects)
	if err != nil {
		return h, err
	}
	if len(versions) > 0 {
		h.Version = versions[len(versions)-1]
	}
	if h.Hint > h.Version {
		key := VersionKey(h.Hint)
		switch _, err := objects.Get(ctx, key, MaxBytes); {
		case err == nil:
			return h, fmt.Errorf("%w: %s exists and is not listed", delta.ErrOvertaken, key)
		case !errors.Is(err, objstore.ErrNotFound):
			return h, err
		}
		h.Version = h.Hint
		h.Damage = append(h.Damage, publish.Damage{Object: key, Cause: "it is missing"})
	}
	for _, v := range slices.Backward(versions) {
		body, err := objects.Get(ctx, VersionKey(v), MaxBytes)
		if errors.Is(err, objstore.ErrNotFound) {
			err = fmt.Errorf("%w: %w", delta.ErrOvertaken, err)
		}
		if err != nil {
			return h, err
		}
		if json.Valid(body) {
			h.Body = body
			break
		}
		h.Damage = append(h.Damage, publish.Damage{Object: VersionKey(v), Cause: "it cannot be read: it is no JSON"})
	}
	return h, nil
}
