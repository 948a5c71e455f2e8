package manifest

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Listing is the topics that a store had at one time. It opens them without a LIST for each.
type Listing struct{ names map[string]link }

// List returns the topics of a store, at the cost of Names.
func List(ctx context.Context, s objstore.Store) (Listing, error) {
	names, err := listNames(ctx, s)
	return Listing{names}, err
}

// Names returns the names of the topics, in bytewise order.
func (l Listing) Names() []string { return slices.Sorted(maps.Keys(l.names)) }

// Has reports whether a topic was listed.
func (l Listing) Has(name string) bool {
	_, exists := l.names[name]
	return exists
}

// Open is the function Open at the time of the listing, and costs a GET. seen is a version that the topic
// probably has, or 0: Latest does not list those before it.
func (l Listing) Open(ctx context.Context, s objstore.Store, name string, seen Version, env Env) (*Topic, error) {
	last, exists := l.names[name]
	if !exists {
		return nil, errNoTopic(name)
	}
	env = env.withDefaults()
	slot, found, err := readName(ctx, nameChain(s, name, env), name, last)
	if errors.Is(err, objstore.ErrNotFound) {
		return Open(ctx, s, name, env)
	} else if err != nil {
		return nil, err
	}
	t := topicOf(s, env, slot, found)
	t.seen.Store(uint64(seen))
	return t, nil
}
