// Package ingest adds the records of an input to a topic.
//
//	result, err := ingest.Run(ctx, topic, os.Stdin, ingest.Settings{Source: "orders"})
//
// Run reads the input once, from beginning to end. It holds a few segments in memory, or a
// few of the longest lines. Any number of runs can add to a topic at the same time.
//
// # Running an input again
//
// Each segment is committed with the records that it holds, and with the tail after them. So
// a run that failed has added the first records of its input, and no others. When the same
// input is run again, these are recognized:
//
//   - Messages with a producer and a sequence are recognized one by one.
//   - A named source counts its lines, rows or offsets. The next run skips those that
//     were added. The count is committed with each segment. It is also committed if all new
//     lines were duplicates, because their producers may be forgotten later.
//   - Records with positions are recognized by these, whatever their source and producers.
//
// All other records are added again. If the outcome of a commit is unknown, ErrDoubles warns
// of this.
//
// # Reading the code
//
// This package joins a decoder from package format with a cursor from internal/append/cursor, and gives both to
// internal/append/appender, which adds the records. several.go lets small inputs share a commit, appender.go and group.go do
// that for concurrent calls, and snapshot.go compares an input with the topic. docs/reference/inputs.md describes the formats.
package ingest

// Where to find it in this package:
//
//   - A Kafka partition that has changed since the last import: log.go.
