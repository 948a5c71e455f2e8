package source

import (
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Group is several sources that come through one log, as the tables of a database do. The log is read once for all of them, and
// its system may forget a part only when each of them has stored it. A cycle calls
//
//	Discover of each entry, Read, ( Backlog, Import of each member )*, Acknowledge
//
// Without Acknowledge nothing is lost, and the next cycle reads the same part again.
type Group interface {
	// Read reads what the topics of the members lack, through one position. An error is that of all members.
	Read(ctx context.Context, pass Pass) error

	// Served returns those of some topics for which the system may still keep records. It may be called concurrently, before Read.
	Served(ctx context.Context, store objstore.Store, topics []string) []string

	// Follow returns the source of a topic that Discover no longer finds with some options, as after its table was dropped or renamed.
	// As a member, the topic gets the last records of that source. The error is an ErrMissing if the source still exists, and says how
	// to bring it back. Both results are nil if the topic is not of this group. Follow may be called concurrently, before Read.
	Follow(ctx context.Context, o Options, m *manifest.Manifest) (*Match, error)

	// Acknowledge lets the system forget what all members have committed. It is not called in a dry run or a resync.
	Acknowledge(ctx context.Context) error
}

// Pass is one reading of a Group. Sources of the group that are no members lose their place in the log, unless HasOtherMembers is set.
type Pass struct {
	Env     Env
	Members []Member
	Groups  []string // of all sources of the sync file; see Description.Group

	HasOtherMembers bool // other commands read other sources of the group
	IsDryRun        bool // nothing may be changed, in the store or in the source
	IsResync        bool // the members are also imported into empty topics
	IsAudit         bool // the same, but nothing that lasts may be changed in the source. IsResync is set too
}

// NewPass returns an ordinary pass.
func NewPass(env Env, members ...Member) Pass { return Pass{Env: env.withDefaults(), Members: members} }

// Member is a source of a Group with its topic.
type Member struct {
	Source Source
	Topic  string

	KeepsAll bool // the topic is about to get fold=all

	// Latest returns the latest version of the topic, or nil if there is no such topic.
	Latest func(context.Context) (*manifest.Manifest, error)
}

// Group returns the group that a driver has opened under a key with Once, or nil.
func (s *Shared) Group(key string) Group {
	result, isOpened := s.results.Load(key)
	if !isOpened {
		return nil
	}
	value, err := result.(func() (any, error))()
	if err != nil {
		return nil
	}
	group, _ := value.(Group)
	return group
}
