// Package ingest adds the records of an input to a topic.
//
//	result, err := ingest.Run(ctx, topic, os.Stdin, ingest.Settings{Source: "orders"})
//
// Run reads the input once, from beginning to end. It holds a few segments in memory, or a
// few of the longest lines.
//
//	input --> format --> record --> tail.add --> rows --> segment --> commit
//	          (parses)              (decides)             (when full)
//
// The tail is the state that an append depends on: the last entry of the topic, its
// transactions, and the last sequence of each producer. If another ingest commits first,
// the run loads the new tail, and adds the records since its last commit again.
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
// dedupe.go decides what becomes of each record. positions.go recognizes records that have
// positions, log.go those of Kafka, and source.go and count.go the input of a named source. rejects.go
// goes on without records that cannot be added. run.go reads, commit.go and upload.go write, several.go lets small
// inputs share a commit, snapshot.go compares an input with the topic, and truncate.go empties a table.
// Package format has a file for each input format; docs/inputs.md describes the formats.
package ingest
