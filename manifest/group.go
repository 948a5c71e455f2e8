package manifest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
)

// ErrTakenOver says that another process has taken over the group. It will handle
// what this process has not finished, so this process must stop.
var ErrTakenOver = exit.New(exit.Conflict, "group taken over by another process", "")

// Group is a group of workers that this process holds. Its state, how far the
// workers are, lies beside the versions, in a chain:
//
//	group/<escaped name>/<number>
//
// A process takes a group over by creating the next object, and saves each new
// state as one more. If another process has taken the group over meanwhile, the next
// number is taken.
//
// The last object is deleted only with the topic, and those before it soon after it
// was created. So a process that stalled may create a number that is free again.
// Therefore each lists the chain after it has written:
//
//	stalled process           its successor
//	has 5
//	(stalls)                  creates 6, 7 and 8, deletes 5, 6 and 7
//	creates 6
//	lists 8: the group was taken over
//
// To reset or delete a group is to take it over and save, so the process that works
// on it notices. The last object of a deleted group says so.
//
// A Group must not be used by several goroutines at once.
type Group struct {
	topic  *Topic
	name   string
	holder string
	next   uint64 // number of the next object
	state  json.RawMessage
}

// wireGroup is the body of a group's object.
type wireGroup struct {
	named
	Holder  string          `json:"holder"`            // the process that wrote it
	Reason  string          `json:"reason,omitempty"`  // for people, if the state was not reached by work
	Deleted bool            `json:"deleted,omitempty"` // the group was deleted
	State   json.RawMessage `json:"state,omitempty"`   // missing: the group has none yet

	FirstName string `json:"group,omitempty"` // in place of the name, in the first layout
}

// GroupInfo describes a group.
type GroupInfo struct {
	Name   string
	Holder string          // the process that has or had it last
	Saved  time.Time       // when it was saved or taken over last, by the store's clock
	Reason string          // why it has its state, if that was not reached by work
	State  json.RawMessage // nil: it has none yet
}

func (t *Topic) groupChain(name string) chain { return t.chain("group/" + EscapeName(name) + "/") }

// lastGroups reads the last objects of the groups in a chain's folder.
func (t *Topic) lastGroups(ctx context.Context, c chain) (groups []wireGroup, last []link, err error) {
	err = listAgain(func() error {
		links, err := c.list(ctx, 0)
		if err != nil {
			return err
		}
		last = ends(links)
		groups = make([]wireGroup, len(last))
		for i, l := range last {
			if err := c.read(ctx, l, &groups[i]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, nil, fmt.Errorf("groups of topic %q: %w", t.Name(), err)
	}
	return groups, last, nil
}

// Groups lists the groups of the topic. It costs a LIST, and a GET for each.
func (t *Topic) Groups(ctx context.Context) ([]GroupInfo, error) {
	return t.groups(ctx, t.chain("group/"))
}

func (t *Topic) groups(ctx context.Context, c chain) ([]GroupInfo, error) {
	groups, last, err := t.lastGroups(ctx, c)
	var infos []GroupInfo
	for i, g := range groups {
		if !g.Deleted {
			infos = append(infos, GroupInfo{g.owner(), g.Holder, last[i].Modified, g.Reason, g.State})
		}
	}
	return infos, err
}

// FindGroup describes one group, or returns ErrGroupNotFound.
func (t *Topic) FindGroup(ctx context.Context, name string) (GroupInfo, error) {
	if err := CheckName(name); err != nil {
		return GroupInfo{}, fmt.Errorf("group: %w", err)
	}
	infos, err := t.groups(ctx, t.groupChain(name))
	if err != nil {
		return GroupInfo{}, err
	}
	if len(infos) == 0 {
		return GroupInfo{}, fmt.Errorf("group %q of topic %q: %w", name, t.Name(), ErrGroupNotFound)
	}
	return infos[0], nil
}

// TakeGroup takes a group over, or creates it. holder is an id of the process that
// no other process has. It costs two LISTs, a GET and a PUT.
func (t *Topic) TakeGroup(ctx context.Context, name, holder string) (*Group, error) {
	if err := CheckName(name); err != nil {
		return nil, fmt.Errorf("group: %w", err)
	}
	lost := uint64(0) // number of the last try
	for try := 1; ; try++ {
		g := &Group{topic: t, name: name, holder: holder}
		groups, last, err := t.lastGroups(ctx, t.groupChain(name))
		if err != nil {
			return nil, err
		}
		if len(last) > 0 {
			g.next, g.state = last[0].n+1, groups[0].State
		}
		if err := g.Save(ctx, g.state); !errors.Is(err, ErrTakenOver) {
			return g, err
		}
		if err := t.env.Pause(ctx, try); err != nil {
			why := ErrConflict
			if try > 1 && g.next == lost {
				why = ErrBehind // what another process has put there is not listed
			}
			return nil, fmt.Errorf("take group %q of topic %q: %w: %w", name, t.Name(), why, err)
		}
		lost = g.next
	}
}

// State returns the state that was saved last, or nil if none was.
func (g *Group) State() json.RawMessage { return g.state }

// Save saves the state of the group. Its errors are ErrTakenOver; ErrTopicNotFound
// if the topic was deleted; ErrUnknown, after which Save can be called again; or the
// store's own. It costs a PUT, a LIST and a DELETE.
func (g *Group) Save(ctx context.Context, state json.RawMessage) error {
	return g.write(ctx, wireGroup{State: state})
}

// Replace is Save for a state that was not reached by work. The reason is for
// people.
func (g *Group) Replace(ctx context.Context, state json.RawMessage, reason string) error {
	return g.write(ctx, wireGroup{State: state, Reason: reason})
}

// Delete deletes the group. Its errors are those of Save.
func (g *Group) Delete(ctx context.Context) error { return g.write(ctx, wireGroup{Deleted: true}) }

// write creates the next object of the group and deletes those before it.
func (g *Group) write(ctx context.Context, w wireGroup) error {
	fail := func(err error) error {
		return fmt.Errorf("save group %q of topic %q: %w", g.name, g.topic.Name(), err)
	}
	w.named, w.Holder = named{g.name}, g.holder
	body, err := seal(w)
	if err != nil {
		return fail(err)
	}
	c := g.topic.groupChain(g.name)
	there, err := c.create(ctx, g.next, body)
	if err != nil {
		return fail(err)
	}
	var written wireGroup
	if err := unseal(there, &written); err != nil || written.Holder != g.holder {
		return fail(ErrTakenOver)
	}
	links, err := c.list(ctx, 0)
	if err != nil {
		return fail(err)
	}
	n := len(links) - 1
	if n < 0 || links[n].n > g.next {
		return fail(ErrTakenOver)
	}
	if links[n].n < g.next {
		return fail(fmt.Errorf("%w: %s exists and is not listed", ErrBehind, c.key(g.next)))
	}
	if g.next > 0 && (n == 0 || links[n-1].n != g.next-1) {
		// The object before is gone, so the whole topic is.
		_ = g.topic.store.Delete(ctx, links[n].Key)
		return fail(ErrTopicNotFound)
	}
	for _, old := range links[:n] {
		_ = g.topic.store.Delete(ctx, old.Key) // if this fails, the next save tries again
	}
	g.next++
	if !bytes.Equal(there, body) {
		// An earlier try of this process, whose outcome was unknown, has taken the
		// number with an older state.
		return g.write(ctx, w)
	}
	g.state = w.State
	return nil
}
