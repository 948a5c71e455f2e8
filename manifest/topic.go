package manifest

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The errors that a caller may act on. Tell them apart with errors.Is.
var (
	// ErrTopicNotFound says that there is no such topic, or not any more.
	ErrTopicNotFound = exit.New(exit.NotFound, "topic not found",
		"`compact topics` lists the topics; `compact sync` or `compact create TOPIC` creates one")
	// ErrTopicExists says that another topic has the name.
	ErrTopicExists = exit.New(exit.Conflict, "topic exists",
		"nothing was changed. `compact set TOPIC name=value` changes the settings of a topic")
	// ErrTopicName says that a text cannot be the name of a topic.
	ErrTopicName = exit.New(exit.Usage, "bad topic name", "")
	// ErrVersionNotFound says that there is no such version, or not any more.
	ErrVersionNotFound = exit.New(exit.NotFound, "version not found",
		"`reader versions TOPIC` lists the versions that can be read")
	// ErrTagNotFound says that no version has this tag.
	ErrTagNotFound = exit.New(exit.NotFound, "tag not found",
		"`compact tag TOPIC NAME` makes a tag")
	// ErrTagExists says that another version has this tag.
	ErrTagExists = exit.New(exit.Conflict, "tag exists",
		"nothing was changed. --move moves the tag to another version")
	// ErrGroupNotFound says that there is no such group of workers, or not any more.
	ErrGroupNotFound = exit.New(exit.NotFound, "group not found",
		"`reader groups TOPIC` lists the groups of a topic")
	// ErrConflict says that an edit was not committed and never will be, because
	// what it was made from has changed. Plan again from the latest version.
	ErrConflict = exit.New(exit.Conflict, "overtaken by another commit",
		"no data is lost: other writers changed the topic each time. Run the same command again")
	// ErrUnknown says that an edit may have been committed, or may still be. Do not
	// delete the objects that it names. The next run finds out by itself.
	ErrUnknown = exit.New(exit.Retryable, "commit outcome unknown",
		"no data is lost, but it is not known whether this run was committed. Run the same command again; nothing is added twice")
	// ErrUnsupported says that the topic needs a newer program.
	ErrUnsupported = exit.New(exit.Failed, "written by a newer version of ledgerfold",
		"nothing was changed. Update this program")
	// ErrFenced says that a collection has shut out the job.
	ErrFenced = exit.New(exit.Conflict, "job fenced by a collection",
		"no data is lost: the run took longer than `compact gc` waits for it. Run the same command again")
	// ErrInvariant says that an edit would make an impossible manifest.
	ErrInvariant = errors.New("manifest invariant broken")
	// ErrMissing says that an object that a manifest names is not there.
	ErrMissing = exit.New(exit.Corrupt, "object named by the manifest is missing", exit.HintRestore)
)

// Topic is an open topic. It is safe for concurrent use.
type Topic struct {
	store  objstore.Store
	env    Env
	name   string
	slot   uint64 // number of the object that gives the name to the topic
	id     TopicID
	hasher segments.Hasher

	isUpgraded bool // it may have objects of the first layout

	stage *stage // nil unless it is a result of Stage

	seen   atomic.Uint64 // a version that exists; listings start there
	recent atomic.Pointer[sighting]
	tick   atomic.Uint64 // the last one; see Tick
	cache  cache

	decoded atomic.Pointer[decodedVersion] // the newest one that was read
}

// NewTopic is what Create makes a topic of.
type NewTopic struct {
	Name     string
	Settings Settings // zero is Defaults
	Set      []string // changes of Settings, as "retention=30d"

	// Secret is the key of the topic's digests. Zero is a random one. It is set for a temporary
	// copy of a topic, and by tests that need the same bytes each time.
	Secret [segments.SecretBytes]byte

	// WithoutColumnChecksums leaves Manifest.ColumnChecksums zero. It is set for a temporary copy of a topic that has none.
	WithoutColumnChecksums bool
}

// OpenOrCreate opens the topic with the name of n. If there is none, it creates one.
func OpenOrCreate(ctx context.Context, s objstore.Store, n NewTopic, env Env) (*Topic, error) {
	t, err := Open(ctx, s, n.Name, env)
	if !errors.Is(err, ErrTopicNotFound) {
		return t, err
	}
	if t, err = Create(ctx, s, n, env); errors.Is(err, ErrTopicExists) { // another process was faster
		return Open(ctx, s, n.Name, env)
	}
	return t, err
}

// Create makes a topic, whose first version is 0. Its error is ErrTopicExists if
// another topic has the name. A create that fails may leave a folder that no name
// leads to.
func Create(ctx context.Context, s objstore.Store, n NewTopic, env Env) (*Topic, error) {
	return createTopic(ctx, s, n, "", env)
}

// createTopic is Create for a topic that is the history of origin, unless that is empty.
func createTopic(ctx context.Context, s objstore.Store, n NewTopic, origin TopicID, env Env) (*Topic, error) {
	if err := CheckName(n.Name); err != nil {
		return nil, err
	}
	env = env.withDefaults()
	if n.Settings == (Settings{}) {
		var err error
		if n.Settings, err = Defaults(ctx, s, env); err != nil {
			return nil, fmt.Errorf("create topic %q: %w", n.Name, err)
		}
	}
	settings, err := n.Settings.with(n.Set)
	if err != nil {
		return nil, fmt.Errorf("create topic %q: %w", n.Name, err)
	}
	if n.Secret == ([segments.SecretBytes]byte{}) {
		rand.Read(n.Secret[:]) // never fails
	}
	names := nameChain(s, n.Name, env)
	slot, err := names.next(ctx)
	if err == nil && !isFree(slot) {
		if err := finishDelete(ctx, s, n.Name, env); err != nil {
			return nil, fmt.Errorf("topic %q: %w: %w", n.Name, ErrTopicExists, err)
		}
		slot, err = names.next(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("create topic %q: %w", n.Name, err)
	}
	if !isFree(slot) {
		return nil, fmt.Errorf("topic %q: %w", n.Name, ErrTopicExists)
	}

	t := &Topic{store: s, env: env, name: n.Name, slot: slot, id: TopicID(env.NewID()), hasher: segments.NewHasher(n.Secret)}
	commit := t.NewCommitID()
	first, err := encode(&Manifest{
		Topic: t.id, Name: n.Name, Commit: commit, Kind: "create", Time: t.Now().UTC(),
		Recent: []CommitID{commit}, Settings: settings, Origin: newOrigin(origin), ColumnChecksums: n.columnChecksums(settings),
		Last: segments.None, MaxRead: segments.None, Horizon: segments.None,
		RetainedAfter: segments.None, FirstRetained: segments.None, RolledUp: segments.None,
	})
	if err != nil {
		return nil, err
	}
	name, err := seal(wireName{named: named{n.Name}, Topic: t.id, Secret: n.Secret[:]})
	if err != nil {
		return nil, err
	}
	// The name comes last, so that it leads to a complete topic.
	for _, o := range []struct {
		key  string
		body []byte
	}{{t.versions().key(0), first}, {names.key(slot), name}} {
		created, err := t.createSame(ctx, o.key, o.body)
		if err != nil {
			return nil, fmt.Errorf("create: %w", err)
		}
		if !created {
			return nil, fmt.Errorf("topic %q: %w", n.Name, ErrTopicExists)
		}
	}
	_ = t.putNotice(ctx, 0) // without it a run only says something else of the topic
	return t, nil
}

// Open finds a topic by its name. It costs a LIST and a GET at the same time. A topic of release 0.1.0 is ErrUpgrade.
func Open(ctx context.Context, s objstore.Store, name string, env Env) (*Topic, error) {
	env = env.withDefaults()
	slot, found, err := findTopic(ctx, s, name, env)
	if err != nil {
		return nil, err
	}
	return topicOf(s, env, slot, found), nil
}

func topicOf(s objstore.Store, env Env, slot uint64, found wireName) *Topic {
	return &Topic{
		store: s, env: env, name: found.Name, slot: slot, id: found.Topic,
		hasher:     segments.NewHasher([segments.SecretBytes]byte(found.Secret)),
		isUpgraded: slices.Contains(found.Readers, firstLayout.name),
	}
}

// Name returns the name of the topic.
func (t *Topic) Name() string { return t.name }

// ID returns the id of the topic, which is its folder in the store.
func (t *Topic) ID() TopicID { return t.id }

// Hasher makes the topic's key digests.
func (t *Topic) Hasher() segments.Hasher { return t.hasher }

// key is the key in the store of an object below the topic's folder.
func (t *Topic) key(key string) string { return string(t.id) + "/" + key }

// chain is the chain in a folder of the topic.
func (t *Topic) chain(folder string) chain { return chain{t.store, t.env.Pause, t.key(folder)} }

// Watch calls news when w, the store of the topic, reports new versions. Like
// objstore.Watcher it may miss some.
func (t *Topic) Watch(ctx context.Context, w objstore.Watcher, news func()) error {
	return w.Watch(ctx, t.versions().folder, news)
}

// Delete ends the topic by a last version, removes its objects, and frees its
// name. A writer that commits at the same time gets ErrTopicNotFound, never a
// success. A Delete that failed can be called again; a Create of the same name
// finishes it, too.
func (t *Topic) Delete(ctx context.Context, c Change) error {
	c.Edit = Delete{}
	if _, err := t.Commit(ctx, c); err != nil && !errors.Is(err, ErrTopicNotFound) && !errors.Is(err, ErrNoVersions) {
		return err
	}
	if err := t.remove(ctx); err != nil {
		return fmt.Errorf("delete topic %q: %w", t.Name(), err)
	}
	return nil
}

// finishDelete removes what an unfinished Delete has left of the topic called
// name. It removes only a topic whose last version says that it is deleted: one
// without versions may have lost them, and may have all its data.
func finishDelete(ctx context.Context, s objstore.Store, name string, env Env) error {
	old, err := Open(ctx, s, name, env)
	if err == nil {
		var last *Manifest
		if last, err = old.latest(ctx); err == nil && last.Deleted {
			return old.remove(ctx)
		}
	}
	if errors.Is(err, ErrTopicNotFound) {
		return nil // another process has just finished it
	}
	return err
}

// jobFolders are the folders with the objects of jobs: segments, key indexes,
// deletion vectors, nodes of lists and checkpoints.
var jobFolders = []string{"d/", "x/", "b/", "p/", "j/"}

// remove deletes the objects of a deleted topic. It can stop anywhere and be
// called again, since the last version, which says that the topic is deleted, stays.
// It also keeps an impostor from ever being the last object of the chain (see proof.go).
func (t *Topic) remove(ctx context.Context) error {
	// From here on the numbers of the versions can be used again. The floor tells a
	// writer that stalled meanwhile that its version does not count.
	if err := t.raiseFloor(ctx, floorOfDeleted); err != nil {
		return err
	}
	versions, err := t.versions().list(ctx, 0)
	if err != nil {
		return err
	}
	last := ""
	if len(versions) > 0 {
		last = versions[len(versions)-1].Key
	}
	folders := []string{t.notices().folder}
	for _, folder := range append(jobFolders, "pin/", "tag/", "group/", "receipt/", "place/", "m/") {
		folders = append(folders, t.key(folder))
	}
	for _, folder := range folders {
		for entry, err := range t.store.List(ctx, folder, "") {
			if err == nil && entry.Key != last {
				err = t.deleteObject(ctx, entry.Key)
			}
			if err != nil {
				return err
			}
		}
	}
	body, err := seal(wireName{named: named{t.Name()}, Topic: t.id})
	if err != nil {
		return err
	}
	_, err = nameChain(t.store, t.Name(), t.env).create(ctx, t.slot+1, body)
	return err
}
