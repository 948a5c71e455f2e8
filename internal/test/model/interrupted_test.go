package model_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// interrupted is the store of a process, in which something happens at one of its appends to the topic of the history.
type interrupted struct {
	objstore.Store
	appends   int64                        // that come before
	interrupt func(put func() error) error // takes the place of the request; may be nil

	seen   atomic.Int64
	isDead atomic.Bool

	mu   sync.Mutex
	keys []string // of its puts
}

func (s *interrupted) Put(ctx context.Context, key string, body objstore.Body) error {
	s.mu.Lock()
	s.keys = append(s.keys, key)
	s.mu.Unlock()
	put := func() error { return s.Store.Put(ctx, key, body) }
	var version struct{ Name, Kind string }
	isVersion := strings.Contains(key, "/m/") && json.NewDecoder(io.NewSectionReader(body, 0, body.Size())).Decode(&version) == nil
	isAppend := isVersion && version.Name == testtopic.Name && version.Kind == "append"
	if s.interrupt != nil && isAppend && s.seen.Add(1) == s.appends+1 {
		return s.interrupt(put)
	}
	return put()
}

func (s *interrupted) putKeys() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.keys)
}

func (s *interrupted) wasInterrupted() bool { return s.seen.Load() > s.appends }

// killAt lets the process die before or after the append.
func (s *interrupted) killAt(isCommitted bool) {
	s.interrupt = func(put func() error) error {
		s.isDead.Store(true)
		if isCommitted {
			return errors.Join(put(), fault.ErrInjected)
		}
		return fault.ErrInjected
	}
}

// orDead returns the store as its process sees it: after a kill, no request is made.
func (s *interrupted) orDead() objstore.Store {
	return fault.New(s, func(fault.Op) fault.Fault {
		if s.isDead.Load() {
			return fault.Before
		}
		return fault.None
	})
}
