package jobs

import (
	"cmp"
	"context"
	"errors"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func (j *Runner) openTopic(ctx context.Context, store objstore.Store, name string) (*manifest.Topic, error) {
	if j.OpenTopic != nil {
		return j.OpenTopic(ctx, store, name)
	}
	return manifest.Open(ctx, store, name, manifest.Env{})
}

// Deleted tells what the error of a job means for a topic whose name was listed. If the topic was
// deleted since, that is no failure. The job may also have missed another topic.
func Deleted(ctx context.Context, store objstore.Store, name string, err error) (isDeleted bool, failure error) {
	if !errors.Is(err, manifest.ErrTopicNotFound) {
		return false, err
	}
	t, ownErr := manifest.Open(ctx, store, name, manifest.Env{})
	if ownErr == nil {
		_, ownErr = t.Latest(ctx)
	}
	if errors.Is(ownErr, manifest.ErrTopicNotFound) {
		return true, nil
	}
	return false, cmp.Or(ownErr, err)
}

// Unique returns names without those that are repeated.
func Unique(names []string) (list []string) {
	seen := make(map[string]bool, len(names))
	for _, name := range names {
		if !seen[name] {
			list = append(list, name)
		}
		seen[name] = true
	}
	return list
}
