package compact

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/console"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func listenFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "listen", Value: "127.0.0.1:8080", Usage: "address to listen on; use :8080 to accept requests from other machines"},
		stringFlag("token", "access token for the web console (default: a random one, if other machines can reach the address)"),
	}
}

func consoleCommand() program.Command {
	return program.Command{
		Name:  "console",
		Usage: "browse topics, tables and messages in a web browser",
		Flags: listenFlags(),
		Detail: `Example:
  compact console --store s3://bucket/prefix

Serves the read-only web console, prints its address, and opens a browser if this machine has a
desktop. Stop it with Ctrl-C.

To use the console of another machine, open a tunnel:
  ssh -L 8080:localhost:8080 HOST compact console`,
		Run: func(ctx context.Context, s *program.Session) error {
			store, err := s.Store(ctx)
			if err != nil {
				return err
			}
			listener, err := listen(s)
			if err != nil && !s.Flags.IsSet("listen") { // another console may be open
				listener, err = net.Listen("tcp", "127.0.0.1:0")
			}
			if err != nil {
				return err
			}
			access := console.AccessTo(listener.Addr(), s.Flags.String("token"))
			url := access.URL(listener.Addr())
			fmt.Fprintf(s.Err, "The console is at %s\n", url)
			if s.Interactive {
				openBrowser(url)
			}
			return serveUntilSignal(ctx, s, listener, newConsole(s, store).Handler(ctx, access))
		},
	}
}

// newConsole returns the pages of a store.
func newConsole(s *program.Session, store objstore.Store) *console.Console {
	address := program.Address(s.Flags.String("store"))
	c := &console.Console{
		Store: store, Address: address, Now: s.Now, ParseTime: s.ParseTime, MonthlyPrice: monthlyPrice, RequestPrice: requestPrice,
		Tables: func(ctx context.Context, t *manifest.Topic) ([]query.Table, error) {
			return query.Find(ctx, runner(s), t)
		},
	}
	if os.Getenv("LEDGERFOLD_STORE") == "" {
		c.StoreFlag = address
	}
	j := runner(s)
	j.Caller.Store = c.StoreFlag // the page is read in no folder
	j.Caller = j.Caller.Remote()
	c.State, c.Commands, c.Location = j.StateOf, j.Caller, j.Location()
	return c
}

func listen(s *program.Session) (net.Listener, error) {
	l, err := net.Listen("tcp", s.Flags.String("listen"))
	if err != nil {
		return nil, program.Usagef("--listen: %w", err)
	}
	return l, nil
}

// openBrowser opens a page on the desktop of this machine, if it has one. The address is printed, too,
// so errors do not matter.
func openBrowser(url string) {
	words := []string{"xdg-open", url}
	switch {
	case runtime.GOOS == "darwin":
		words[0] = "open"
	case runtime.GOOS == "windows":
		words = []string{"rundll32", "url.dll,FileProtocolHandler", url}
	case os.Getenv("DISPLAY") == "" && os.Getenv("WAYLAND_DISPLAY") == "":
		return
	}
	cmd := exec.Command(words[0], words[1:]...)
	if cmd.Start() == nil {
		go func() { _ = cmd.Wait() }()
	}
}
