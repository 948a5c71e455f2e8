package compact

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/localstack/s3server"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func demo() program.Command {
	return program.Command{
		Name:    "demo",
		Usage:   "build and check an example table of orders",
		NoStore: true,
		Text:    true,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "topic", Value: "orders", Usage: "name of the topic to create"},
			boolFlag("s3", "use an S3 server that runs on this machine until the demo ends"),
			sampleFlag(),
		},
		Detail: `Simulates a shop that writes a message for each change to an order. The demo ingests three days of
changes, compacts after each day, publishes a Delta table, and compares the result with the shop's
own state.

The topic and the table are kept in --store, or else in a new temporary folder. The demo ignores
ledgerfold.yaml.`,
		Run: runDemo,
	}
}

// demoAnswer is the answer of the demo as JSON.
type demoAnswer struct {
	Store          string  `json:"store"`
	Topic          string  `json:"topic"`
	Table          string  `json:"table"`
	Messages       int64   `json:"messages"`
	Keys           int     `json:"keys"`
	Right          bool    `json:"right"`
	OriginalBytes  int64   `json:"original_bytes"`
	CompactedBytes int64   `json:"compacted_bytes"`
	Seconds        float64 `json:"seconds"`
	deprecatedDemo
}

func runDemo(ctx context.Context, s *program.Session) error {
	say := func(format string, args ...any) {
		if !s.JSON() {
			fmt.Fprintln(s.Out, output.Escape(fmt.Sprintf(format, args...)))
			_ = s.Out.Flush() // the program reports errors of the output at its end
		}
	}
	began := time.Now()
	address, env := s.Flags.String("store"), os.Getenv
	switch {
	case s.Flags.Bool("s3"):
		say("Starting an S3 server on this machine. The first time this takes a minute or two.")
		server, err := s3server.Start(ctx, s3server.Options{})
		if err != nil {
			return err
		}
		defer func() { _ = server.Stop() }() // its files are in a temporary folder
		address, env = server.URL(), server.Getenv
	case address == "":
		var err error
		if address, err = os.MkdirTemp("", "ledgerfold-demo-"); err != nil {
			return err
		}
	}
	objects, err := program.OpenStore(ctx, address, env)
	if err != nil {
		return err
	}
	objects, used := jobs.Counting(objects)
	orders, err := ledgerfold.New(objects, manifest.Env{Now: s.Now}).Create(ctx, s.Flags.String("topic"))
	if errors.Is(err, ledgerfold.ErrTopicExists) {
		return fmt.Errorf("%w; use another name with --topic NAME", err)
	}
	if err != nil {
		return err
	}
	answer := demoAnswer{Store: program.Address(address), Topic: s.Flags.String("topic")}
	say("A shop writes a message for each change of an order. These are three days of them.")
	say("")

	shop := newShop()
	for day := range 3 {
		if err := orders.AppendSeq(ctx, answer.count(shop.day())); err != nil {
			return err
		}
		if _, err := orders.Compact(ctx); err != nil {
			return err
		}
		m, err := orders.Manifest().Latest(ctx)
		if err != nil {
			return err
		}
		all, latest := m.OriginalTotals(), m.CompactedTotals()
		answer.Messages, answer.OriginalBytes, answer.CompactedBytes = all.Counts.Rows(), all.Bytes, latest.Bytes
		say("Day %d: %7s changes in %7s, and the latest state of %6s orders in %7s.", day+1,
			humanize.Comma(answer.Messages), size(all.Bytes), humanize.Comma(int64(len(shop.orders))), size(latest.Bytes))
	}
	table, err := (&jobs.Runner{Address: answer.Store}).Publish(ctx, orders.Manifest(), jobs.PublishOptions{})
	if err != nil {
		return err
	}
	answer.Table, answer.Right = table.Table, table.Rows == int64(len(shop.orders))
	for m, err := range orders.Latest(ctx) {
		if err != nil {
			return err
		}
		answer.Keys++
		answer.Right = answer.Right && shop.orders[string(m.Key)] == string(m.Value)
	}
	answer.Right = answer.Right && answer.Keys == len(shop.orders)
	answer.Seconds, answer.Requests = time.Since(began).Seconds(), used().Requests()
	if s.JSON() {
		if err := s.Out.JSON(answer); err != nil {
			return err
		}
	}
	if !answer.Right {
		return errors.New("the latest state in the topic differs from that of the shop")
	}
	say("")
	say("A program that needs the state of all orders reads %.0f %% of the data now, and gets the same as the shop has.",
		100*float64(answer.CompactedBytes)/float64(answer.OriginalBytes))
	say("The Delta table %s has a row for each of the %s orders.", query.Address(answer.Table), humanize.Comma(table.Rows))
	if s.Flags.Bool("s3") {
		say("The S3 server has stopped. `go run ./localstack` starts one that stays.")
		return nil
	}
	compact, reader, topic := commandLine("compact"), commandLine("reader"), shellQuote(answer.Topic)
	say("")
	say("Look at it:")
	say("  export LEDGERFOLD_STORE=%s", shellQuote(answer.Store))
	say("  %s get %s %s", reader, topic, shop.last)
	say("  %s read %s --latest --limit 5", reader, topic)
	say("  %s console", compact)
	say("")
	say("Query the table of the orders, here in the DuckDB shell:")
	for line := range strings.Lines(query.Describe(ctx, manifest.PlaceDelta, answer.Table, env).Queries[query.SQL]) {
		say("  %s", strings.TrimSuffix(line, "\n"))
	}
	say("")
	say("Or in Python, with duckdb, polars or spark:")
	say("  %s status %s --query duckdb | python3", compact, topic)
	say("")
	say("Then keep a table of your own files, which can be JSON lines, CSV or Parquet:")
	say("  unset LEDGERFOLD_STORE") // or the user's topic "orders" would share the rows of the demo
	say("  %s init FOLDER", compact)
	say("  %s sync", compact)
	return nil
}

// shop makes the changes of the demo. They are the same in each run.
type shop struct {
	random *rand.Rand
	now    time.Time
	number int               // of the newest order
	steps  map[string]int    // that an order has taken
	orders map[string]string // the latest state of each, as JSON
	last   string            // the order that changed last
}

func newShop() *shop {
	return &shop{
		random: rand.New(rand.NewPCG(1, 1)), now: time.Date(2026, 11, 27, 0, 0, 0, 0, time.UTC),
		number: 1000, steps: map[string]int{}, orders: map[string]string{},
	}
}

// day yields the changes of the next day. An order that is returned is deleted.
func (s *shop) day() iter.Seq[ledgerfold.Message] {
	return func(yield func(ledgerfold.Message) bool) {
		states := []string{"placed", "paid", "packed", "shipped", "at the depot", "on its way", "delivered"}
		for end := s.now.Add(24 * time.Hour); s.now.Before(end); s.now = s.now.Add(3 * time.Second) {
			if s.random.IntN(8) == 0 {
				s.number++
			}
			number := s.number - s.random.IntN(500)
			key := fmt.Sprintf("order-%d", number)
			step := s.steps[key]
			s.steps[key]++
			m := ledgerfold.Message{Key: []byte(key)}
			switch {
			case step < len(states):
				m.Value, _ = json.Marshal(map[string]any{ // text and numbers are always JSON
					"customer": fmt.Sprintf("customer-%d", number*7919%3000), "status": states[step], "updated_at": s.now,
				})
				s.orders[key], s.last = string(m.Value), key
			case step == len(states) && s.random.IntN(10) == 0:
				delete(s.orders, key)
			default:
				continue // a delivered order stays as it is
			}
			if !yield(m) {
				return
			}
		}
	}
}

// commandLine is how to run a program: by its name, if it is installed.
func commandLine(name string) string {
	if _, err := exec.LookPath(name); err != nil {
		return "go run ./cmd/" + name
	}
	return name
}

// shellQuote quotes a word for a POSIX shell, if necessary.
func shellQuote(word string) string {
	plain := func(r rune) bool {
		return 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("_-./:@%+=,", r)
	}
	if word != "" && strings.IndexFunc(word, func(r rune) bool { return !plain(r) }) < 0 {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
