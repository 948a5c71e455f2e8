package pipeline

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
)

// notifier posts the changes of health. What it has announced is kept in the store. While that fails, it is kept in a temporary file,
// so that the cycles of one machine neither repeat a message nor miss the recovery.
type notifier struct {
	address string // "": nothing is posted
	store   string
	path    string // of the temporary file
	log     *slog.Logger
}

func (f *File) notifier(env Env) *notifier {
	name, _ := filepath.Abs(f.Name) // or the address alone tells the files apart
	id := sha256.Sum256(fmt.Append(nil, os.Getuid(), name, env.Shard, f.Alarms.Notify))
	return &notifier{
		address: f.Alarms.Notify,
		store:   f.Hide(commandline.Sync{Store: env.Jobs.Address}.Remote().Store),
		path:    filepath.Join(os.TempDir(), fmt.Sprintf("ledgerfold-announced-%.12x", id)),
		log:     cmp.Or(env.Jobs.Log, f.Logger(nil)),
	}
}

// announce posts one message with all changes, and returns what is announced afterwards; see health.Changes. If that fails, the next
// cycle tries again.
func (n *notifier) announce(ctx context.Context, before map[string]string, all []health.Judged, unknown []health.Subject, isWhole bool) map[string]string {
	if n.address == "" {
		return before
	}
	changes, after := health.Changes(before, all, unknown, isWhole)
	if len(changes) == 0 {
		return after
	}
	if err := call(ctx, http.MethodPost, n.address, health.Notification(n.address, n.store, changes)); err != nil {
		n.log.Warn("the notification was not sent; the next cycle tries again", "err", err)
		return before
	}
	return after
}

// recall adds what the temporary file has to what the store has.
func (n *notifier) recall(stored map[string]string) map[string]string {
	announced := make(map[string]string)
	maps.Copy(announced, stored)
	if text, err := os.ReadFile(n.path); err == nil && n.address != "" {
		_ = json.Unmarshal(text, &announced) // at worst a message is repeated
	}
	return announced
}

// remember writes the temporary file, or removes it if the store has what is announced.
func (n *notifier) remember(announced map[string]string, isStored bool) {
	if n.address == "" {
		return
	}
	_ = os.Remove(n.path) // it seldom exists
	if isStored {
		return
	}
	out, err := os.OpenFile(n.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		err = errors.Join(json.NewEncoder(out).Encode(announced), out.Close())
	}
	if err != nil {
		n.log.Warn("the next cycle may repeat the notification", "err", err)
	}
}
