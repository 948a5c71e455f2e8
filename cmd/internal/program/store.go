package program

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/checked"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

// Store opens the store at StoreAddress.
func (s *Session) Store(ctx context.Context) (objstore.Store, error) {
	address, err := s.StoreAddress(ctx)
	if err != nil {
		return nil, err
	}
	return OpenStore(ctx, address, os.Getenv)
}

// BareStore opens the store that --store names, without limits and retries. Only such a store
// can be an objstore.Watcher or an objstore.Uploader. It has its own connections, because a
// watch needs one all the time.
func (s *Session) BareStore(ctx context.Context) (objstore.Store, error) {
	store, err := open.Open(ctx, s.Flags.String("store"), os.Getenv)
	return store, wrongAddress(err)
}

// OpenStore opens the store at an address, as package checked does.
func OpenStore(ctx context.Context, address string, env func(string) string) (objstore.Store, error) {
	store, err := checked.Open(ctx, address, env)
	return store, wrongAddress(err)
}

// wrongAddress turns an error of opening a store into a usage error, because no request was sent
// to the store. A service for credentials that does not answer may answer the next time.
func wrongAddress(err error) error {
	if err == nil || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return Usagef("%w", err)
}

// Topic opens the topic called name.
func (s *Session) Topic(ctx context.Context, name string) (*manifest.Topic, error) {
	store, err := s.Store(ctx)
	if err != nil {
		return nil, err
	}
	return s.TopicIn(ctx, store, name)
}

// Latest opens the topic that the first argument names, and its newest version.
func (s *Session) Latest(ctx context.Context) (*manifest.Topic, *manifest.Manifest, error) {
	t, err := s.Topic(ctx, s.Args[0])
	if err != nil {
		return nil, nil, err
	}
	m, err := t.Latest(ctx)
	return t, m, err
}

// TopicEnv returns the environment of the topics that the command opens.
func (s *Session) TopicEnv() manifest.Env { return manifest.Env{Now: s.Now, MaxMemory: s.MaxMemory} }

// TopicIn opens the topic called name in an open store.
func (s *Session) TopicIn(ctx context.Context, store objstore.Store, name string) (*manifest.Topic, error) {
	t, err := manifest.Open(ctx, store, name, s.TopicEnv())
	if errors.Is(err, manifest.ErrTopicNotFound) {
		err = &noTopic{err, func() string { return nearestTopic(ctx, store, name) }}
	}
	return t, err
}

// noTopic is the error for a topic that does not exist.
type noTopic struct {
	error
	suggestion func() string // lists the topics, so it is called only if the error is printed
}

func (e *noTopic) Unwrap() error { return e.error }

// nearestTopic asks whether the user meant a topic with a similar name. It takes a few seconds at
// most, and is silent about errors, because there is one already.
func nearestTopic(ctx context.Context, store objstore.Store, name string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second) // the work of the command is over
	defer cancel()
	var names []string
	for topic, err := range manifest.Names(ctx, store) {
		if err != nil {
			return ""
		}
		names = append(names, topic)
	}
	if len(names) == 0 {
		return "the store has no topics; is its address right? "
	}
	return suggestTopic(name, names)
}

// CreateTopic creates a topic in an open store. Settings are like name=value; the others are the
// defaults of the store.
func (s *Session) CreateTopic(ctx context.Context, store objstore.Store, name string, settings ...string) (*manifest.Topic, error) {
	return manifest.Create(ctx, store, manifest.NewTopic{Name: name, Set: settings}, s.TopicEnv())
}

// OpenOrCreateTopic opens a topic. It creates a missing one with the defaults of the store.
func (s *Session) OpenOrCreateTopic(ctx context.Context, store objstore.Store, name string) (*manifest.Topic, error) {
	return manifest.OpenOrCreate(ctx, store, manifest.NewTopic{Name: name}, s.TopicEnv())
}
