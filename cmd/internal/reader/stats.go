package reader

import (
	"context"
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// topicStats are numbers about a version. They come from its manifest alone.
type topicStats struct {
	Topic     string           `json:"topic"`
	Version   manifest.Version `json:"version,string"`
	Originals tierStats        `json:"originals"`
	Compacted tierStats        `json:"compacted"`
	Producers int64            `json:"producers"` // that are known; some may have expired
	Cursor    readerlib.Cursor `json:"cursor"`    // at the end of the version
}

// tierStats are numbers about the segments of one tier. Trimmed rows count until their
// segment is deleted.
type tierStats struct {
	Segments      int64  `json:"segments"`
	Rows          int64  `json:"rows"`
	LiveRows      int64  `json:"live_rows"`
	Messages      int64  `json:"messages"`
	Tombstones    int64  `json:"tombstones"`
	Markers       int64  `json:"markers"`
	Keyless       int64  `json:"keyless"`
	Bytes         int64  `json:"bytes"`
	IndexBytes    int64  `json:"index_bytes"`
	DeletionBytes int64  `json:"deletion_bytes"` // of the deletion vectors
	First         string `json:"first_publish_time,omitempty"`
	Last          string `json:"last_publish_time,omitempty"`
}

func stats() program.Command {
	return program.Command{
		Name:  "stats",
		Usage: "print the number of messages and bytes of a topic",
		Args:  "TOPIC",
		Flags: program.VersionFlags(),
		Detail: `Example:
  reader stats orders

"originals" describes the log of original messages, and "compacted" the messages that compaction has
kept. Rows include tombstones and transaction markers. Live rows have not been replaced or deleted.
Bytes are the size in the store. With -o json, "cursor" is the end of the version, for --from and --to
of reader read and reader changes.`,
		Run: func(ctx context.Context, s *program.Session) error {
			o, err := options(s)
			if err != nil {
				return err
			}
			o.Start = readerlib.End()
			r, err := openStored(ctx, s, o)
			if err != nil {
				return err
			}
			m := r.Snapshot()
			st := topicStats{m.Name, m.Version, tierOf(m.OriginalTotals()), tierOf(m.CompactedTotals()), m.Producers(), r.Cursor()}
			if s.JSON() {
				return s.Out.JSON(st)
			}
			return st.list(s.Out)
		},
	}
}

func tierOf(sum manifest.Totals) tierStats {
	st := tierStats{
		Segments: sum.Items, Rows: sum.Counts.Rows(), LiveRows: sum.Live,
		Messages: sum.Counts.Messages, Tombstones: sum.Counts.Tombstones, Markers: sum.Counts.Commits + sum.Counts.Aborts, Keyless: sum.Counts.Keyless,
		Bytes: sum.Bytes, IndexBytes: sum.IndexBytes, DeletionBytes: sum.DeletionBytes,
	}
	if sum.MinPublish.Valid {
		st.First, st.Last = sum.MinPublish.V.String(), sum.MaxPublish.V.String()
	}
	return st
}

func (st *topicStats) list(out *output.Writer) error {
	l := output.NewList(out)
	l.Add("topic", st.Topic)
	l.Add("version", fmt.Sprint(st.Version))
	for _, tier := range []struct {
		name string
		tierStats
	}{{"originals", st.Originals}, {"compacted", st.Compacted}} {
		l.Add(tier.name, fmt.Sprintf("%d segments, %s, key indexes %s", tier.Segments,
			humanize.IBytes(uint64(tier.Bytes)), humanize.IBytes(uint64(tier.IndexBytes))))
		l.Add("  rows", fmt.Sprintf("%s, %s of them live", humanize.Comma(tier.Rows), humanize.Comma(tier.LiveRows)))
		l.Add("  messages", fmt.Sprintf("%s, %s of them without key", humanize.Comma(tier.Messages), humanize.Comma(tier.Keyless)))
		l.Add("  tombstones", humanize.Comma(tier.Tombstones))
		l.Add("  markers", humanize.Comma(tier.Markers))
		if tier.First != "" {
			l.Add("  published", tier.First+" to "+tier.Last)
		}
	}
	l.Add("producers", st.Producers)
	return l.Close()
}
