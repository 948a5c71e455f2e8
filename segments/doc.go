// Package segments reads and writes segments: Arrow files with messages, and a key
// index for each. It uses no store and no manifest.
//
//	w := segments.NewWriter(segments.WriterSettings{}, hasher)
//	err := w.Append(&message)                // for each message, in order of position
//	sealed, err := w.Seal(covers)            // the bytes of both objects, and their Info
//
//	file, err := segments.Open(ctx, name, data, index, sealed.Info)
//	for rows, err := range file.Scan(ctx, blocks, segments.All) { ... }
//
// Read position.go, message.go and info.go first: other packages use these types. Then:
//
//	writer.go, columns.go, data.go         messages become columns, and these an Arrow file
//	head.go, keyindex.go, filter.go        the key index
//	file.go, fetch.go, load.go             ranged reads of a segment
//	lookup.go, picks.go                    reads of single keys and rows
//	ipc.go, rows.go                        bytes are checked, and become rows
//	verify.go, reindex.go                  checks a segment, and makes a lost index again
//	arrowreader.go, arrowwriter.go         Arrow files of other programs, and for them
//
// Package parquet writes Parquet files. docs/internals/format-segments.md describes the format.
package segments

// Where to find it in this package:
//
//   - How a compaction copies rows by columns: copies.go, internal/value/shred/gather.go.
