package health

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

// SyncFacts are what is known of the syncs of a store, apart from their topics.
type SyncFacts struct {
	Reports lag.Reports
	Topics  []string       // of the store
	Wrong   []lag.Schedule // whose sync files have a mistake, beside those that the reports know

	Location string           // of the store; see lag.Hold.Store
	Caller   commandline.Sync // see Facts
	Now      time.Time
}

// OfSyncs returns the problems that belong to no topic.
func OfSyncs(f SyncFacts) (all []Problem) {
	for _, s := range slices.CompactFunc(slices.Concat(f.Reports.Mistaken(f.Topics), f.Wrong), func(a, b lag.Schedule) bool { return a.File == b.File }) {
		all = append(all, OfWrongFile(CommandsOf(s, f.Caller)))
	}
	for _, source := range f.Reports.Pending(f.Topics, f.Now) {
		if source.Cause != "" {
			all = append(all, OfPending(source, CommandsOf(source.Schedule, f.Caller)))
		}
	}
	for _, h := range f.Reports.Abandoned(f.Topics, f.Now) {
		all = append(all, OfAbandoned(h, f.Location, f.Caller))
	}
	return all
}

// OfWrongFile returns the problem of the sync file of some commands. It does not quote the file, which can have secrets.
func OfWrongFile(commands commandline.Sync) Problem {
	return Problem{
		Kind: Failing, Cause: WrongFile, Subject: Subject{File: commands.File}, Title: "The sync file has a mistake",
		Text:    "No sync can run the current version of " + commands.File + ".",
		Summary: "no sync can run its current version",
		Remedy:  commands.Fill("correct it; `compact sync FILE --dry-run` shows the mistake. After a change of its store or its limits, restart a sync that runs with --every", ""),
		Action:  Sync, Command: commands.Cycle(),
	}
}

// OfPending returns the problem of a source that fails before it has a topic.
func OfPending(source lag.Pending, commands commandline.Sync) Problem {
	return Problem{
		Kind: Failing, Cause: FailedCycle, Subject: Subject{Source: source.From}, Title: "A source fails, and has no topic yet",
		Text: "The cause: " + source.Cause + " (source " + source.From + ").", Summary: source.Cause, Action: Repair, Command: commands.Repair(""),
	}
}

// OfFailedStore returns the problem of a store that a cycle cannot read or write.
func OfFailedStore(cause string, commands commandline.Sync) Problem {
	return Problem{
		Kind: Failing, Cause: FailedStore, Title: "The store cannot be read or written", Text: "The cause: " + cause + ".", Summary: cause,
		Remedy: "check its address, its credentials and its free space", Action: Sync, Command: commands.Cycle(),
	}
}

// OfAbandoned returns the problem of a replication slot or a subscription that no sync of the store at a location reads.
func OfAbandoned(h lag.Hold, location string, commands commandline.Sync) Problem {
	p := Problem{Kind: Stale, Cause: AbandonedHold, Subject: Subject{Hold: h.Name, Source: h.From}, Action: Unsubscribe}
	flag := "--slot"
	p.Title, p.Summary = "No sync reads a replication slot", "Postgres keeps its log for this slot, which fills its disk"
	if h.Topic != "" {
		flag = "--pulsar-subscription"
		p.Title, p.Summary = "No sync reads a subscription", "Pulsar keeps all new messages for this subscription"
	}
	p.Text = fmt.Sprintf("%s. It is %s at %s.", p.Summary, h.Name, h.From)
	p.Remedy = "if its source has left the sync file by mistake, put it back. If another program reads it now, or its server is gone, add --leave to the command"
	p.Command = commands.Command("unsubscribe", h.Topic, "--from", shell.QuoteWithVariables(h.From), flag, shell.Quote(h.Name))
	switch {
	case h.Store != location:
		p.Text = fmt.Sprintf("%s. It is %s at %s, and was last read by the store %s.", p.Summary, h.Name, h.From, h.Store)
		p.Remedy = "if this is that store under a new address, and no copy of it, run the command a second time without --leave"
		p.Command += " --leave"
	case h.IsReplaced:
		p.Text = fmt.Sprintf("%s. It is %s on the server that %s has led to before.", p.Summary, h.Name, h.From)
		p.Remedy = "if that server is still running, run the command with its address and without --leave"
		p.Command += " --leave"
	default:
		p.Command += " --if-abandoned" // its source may be back when the command is pasted
	}
	return p
}
