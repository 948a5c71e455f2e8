package pipelinetest

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
)

// Hooks is a server that notes the requests of alarms.
type Hooks struct {
	*httptest.Server
	mu     sync.Mutex
	calls  []string
	status int

	OnCall func() // can be nil
}

// NewHooks starts a server for the rest of the test.
func NewHooks(t *testing.T) *Hooks {
	h := &Hooks{status: http.StatusOK}
	h.Server = httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var message struct{ Text string }
		_ = json.Unmarshal(body, &message) // a heartbeat has none
		if strings.Contains(string(body), "private") {
			t.Errorf("a secret, a key or a value was sent: %s", body)
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.OnCall != nil {
			h.OnCall()
		}
		h.calls = append(h.calls, strings.TrimSpace(r.Method+" "+message.Text))
		out.WriteHeader(h.status)
	}))
	t.Cleanup(h.Close)
	return h
}

// After runs a cycle whose requests get a status, and returns them.
func (h *Hooks) After(w *World, status int, env pipeline.Env) string {
	h.mu.Lock()
	h.calls, h.status = nil, status
	h.mu.Unlock()
	_, err := w.Try(w.Context(), env)
	w.Must(err)
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.calls, "; ")
}
