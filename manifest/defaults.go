package manifest

import (
	"bytes"
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// storedDefaults is the last object in the chain of a store's defaults.
type storedDefaults struct {
	settings Settings
	unknown  unknown
	next     uint64 // number of the next object
}

// wireDefaults is that object as JSON. Its settings never have a layout, which would keep older programs from creating topics. They
// create them with rows, whatever it says.
type wireDefaults struct {
	wireSettings
	KeepsRows bool `json:"keeps_rows,omitempty"`
}

func defaultsChain(s objstore.Store, env Env) chain { return chain{s, env.Pause, "defaults/"} }

// Defaults returns the settings that a store gives to new topics: those of SetDefaults, or else
// DefaultSettings. It costs a LIST, and a GET if there are some.
func Defaults(ctx context.Context, s objstore.Store, env Env) (Settings, error) {
	d, err := readDefaults(ctx, defaultsChain(s, env.withDefaults()))
	return d.settings, err
}

func readDefaults(ctx context.Context, c chain) (storedDefaults, error) {
	links, err := c.list(ctx, 0)
	if err != nil || len(links) == 0 {
		return storedDefaults{settings: DefaultSettings()}, err
	}
	last := links[len(links)-1]
	body, err := c.store.Get(ctx, last.Key, maxObjectBytes)
	if err != nil {
		return storedDefaults{}, fmt.Errorf("read %s: %w", last.Key, err)
	}
	var w wireDefaults
	rest, err := unsealKnown(body, &w)
	if err == nil {
		err = checkFeatures("writers", w.Writers) // a new topic would lack the setting
	}
	if err != nil {
		return storedDefaults{}, fmt.Errorf("%s: %w", last.Key, err)
	}
	if !w.KeepsRows {
		w.Settings.known.Layout = segments.LayoutColumns
	}
	return storedDefaults{w.Settings.known, rest, last.n + 1}, nil
}

// SetDefaults changes the settings that a store gives to new topics by assignments, as
// "retention=30d", and returns all of them. Topics that exist keep theirs.
func SetDefaults(ctx context.Context, s objstore.Store, assignments []string, env Env) (Settings, error) {
	env = env.withDefaults()
	c := defaultsChain(s, env)
	for n := 1; ; n++ {
		was, err := readDefaults(ctx, c)
		if err != nil {
			return Settings{}, err
		}
		now, err := was.settings.with(assignments)
		if err != nil || now == was.settings {
			return now, err
		}
		stored := now
		stored.Layout = segments.LayoutRows
		w := wireDefaults{(&Manifest{Settings: stored}).wireSettings(), now.Layout == segments.LayoutRows}
		body, err := sealWith(w, w.required, was.unknown)
		if err != nil {
			return Settings{}, err
		}
		there, err := c.create(ctx, was.next, body)
		if err != nil {
			return Settings{}, fmt.Errorf("set defaults: %w", err)
		}
		if bytes.Equal(there, body) {
			return now, nil
		}
		if err := env.Pause(ctx, n); err != nil { // another process has changed them
			return Settings{}, fmt.Errorf("set defaults: %w: %w", ErrConflict, err)
		}
	}
}
