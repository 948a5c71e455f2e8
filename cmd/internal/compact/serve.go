package compact

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/console"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
)

func serve() program.Command {
	return program.Command{
		Name:    "serve",
		Usage:   "sync or compact on HTTP requests, and serve the web console",
		NoStore: true, // the file can name it
		Flags:   slices.Concat(listenFlags(), guardFlags(), []cli.Flag{syncFlag()}, workerFlags()),
		Detail: `Example:
  compact serve & curl -d '{"topics":["orders"]}' http://127.0.0.1:8080/run

Use this command for webhooks, and on platforms that start a container for a request (Cloud Run,
Knative).

  POST /run     compact the topics named in the body, or all topics
  POST /sync    with --sync FILE, run one cycle; the body is empty or {"shard":"0/4"}
  GET /v1/...   read-only Iceberg REST catalog for the tables of compact-iceberg
  GET /metrics  Prometheus metrics for the last run of each topic
  GET /healthz  liveness check
  GET /         the web console

POST requests run one at a time, each limited by --max-duration. The response lists what the command
would print with -o json. The HTTP status follows the exit code: 200 for 0, 400 for 2, 404 for 3,
503 for 4, 409 for 5, 422 for 6, and 500 otherwise. After a signal, the server commits its finished
work and exits.

With --api-token, /sync, /run, /metrics and the catalog require the header Authorization: Bearer
TOKEN. Without it, any client that reaches the server can compact topics and see their names and
columns. /sync requires --api-token if other machines can reach the server. On a loopback address,
requests for other host names are refused unless --allow-host lists them.

With --api-token or --allow-host, or if other machines can reach it, the console requires its own
token: --token, or the one printed at startup.`,
		Run: func(ctx context.Context, s *program.Session) error {
			w, err := newWorker(ctx, s)
			if err != nil {
				return err
			}
			listener, err := listen(s)
			if err != nil {
				return err
			}
			defer listener.Close()
			if err := w.openAt(ctx, listener.Addr()); err != nil {
				return err
			}
			err = serveUntilSignal(ctx, s, listener, w.handler(ctx))
			return errors.Join(context.Cause(ctx), err)
		},
	}
}

// openAt sets up the guard and the page of a server at an address, and announces it.
func (w *worker) openAt(ctx context.Context, address net.Addr) (err error) {
	if w.guard, err = newGuard(w.s, address); err != nil {
		return err
	}
	access := console.AccessTo(address, w.guard.pageToken)
	w.page = newConsole(w.s, w.store).Handler(ctx, access)
	w.s.Log.Info("listening", "address", address.String())
	fmt.Fprintf(w.s.Err, "The console is at %s\n", access.URL(address))
	if w.guard.isExposed() {
		w.s.Log.Warn("/run, /metrics and the catalog need no token, so every client that reaches this server can use them; set --api-token")
		if w.syncer != nil {
			w.s.Log.Warn(syncNeedsToken)
		}
	}
	return nil
}

// handler answers requests until lifetime ends.
func (w *worker) handler(lifetime context.Context) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /run", answering(lifetime, w.do))
	mux.Handle(syncRoute, answering(lifetime, w.sync))
	catalog := Catalog(w.store)
	mux.Handle("GET /v1/", catalog)
	mux.Handle("POST /v1/", catalog) // it refuses these in the words of its protocol
	mux.Handle("DELETE /v1/", catalog)
	figures := prometheus.Gatherers{w.metrics}
	if w.syncer != nil {
		figures = append(figures, w.syncer.metrics)
	}
	mux.Handle("GET /metrics", promhttp.HandlerFor(figures, promhttp.HandlerOpts{}))
	mux.HandleFunc(healthRoute, func(out http.ResponseWriter, _ *http.Request) {
		if lifetime.Err() != nil {
			http.Error(out, "ending", http.StatusServiceUnavailable)
			return
		}
		_, _ = io.WriteString(out, "ok\n")
	})
	if w.page != nil {
		mux.Handle(pageRoute, w.page)
	}
	return w.guard.protect(mux)
}

// answering returns a handler that gives the body of a request to do.
func answering(lifetime context.Context, do func(ctx, lifetime context.Context, body []byte) ([]any, *program.Failures)) http.HandlerFunc {
	return func(out http.ResponseWriter, r *http.Request) {
		// A client that never finishes its request must not keep the process from ending.
		stop := context.AfterFunc(lifetime, func() { _ = http.NewResponseController(out).SetReadDeadline(time.Unix(1, 0)) })
		body, err := io.ReadAll(http.MaxBytesReader(out, r.Body, 1<<20))
		stop()
		if errors.Is(err, os.ErrDeadlineExceeded) && lifetime.Err() == nil {
			http.Error(out, fmt.Sprintf("the request did not arrive within %v", requestTimeout), http.StatusRequestTimeout)
			return
		}
		if err != nil {
			http.Error(out, err.Error(), http.StatusBadRequest)
			return
		}
		answers, failures := do(r.Context(), lifetime, body)
		status := program.CodeOf(failures.Err()).HTTPStatus()
		if status == http.StatusOK && lifetime.Err() != nil {
			status = http.StatusServiceUnavailable // topics may be left
		}
		out.Header().Set("Content-Type", "application/json")
		out.WriteHeader(status)
		_ = json.NewEncoder(out).Encode(answers) // the client may have disconnected
	}
}
