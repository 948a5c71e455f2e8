package lag

// Cause is a failure as it may be stored. The text of an error is not: it can quote a secret, or a key that is erased later.
type Cause struct {
	Kind CauseKind
	Text string // names the failure and its place, for people
}

func (c Cause) Error() string { return c.Text }

// CauseKind tells the failures apart that have remedies of their own. It is empty for all others, and in the reports of release 0.5.0.
type CauseKind string

// The kinds.
const (
	Gone        CauseKind = "gone"        // a pattern no longer finds the source of a topic
	Unreachable CauseKind = "unreachable" // its server does not answer
	NoTopic     CauseKind = "no_topic"    // the broker lacks it
	Rebound     CauseKind = "rebound"     // the sync file has another source, or other options, than the topic was read with
)

// The causes that need no details.
var (
	OtherCause = Cause{Text: "the log of the import has the error"}
	GoneCause  = Cause{Gone, "the source is gone, or no longer published or readable"}
)
