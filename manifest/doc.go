// Package manifest keeps the state of topics in object storage. Each change makes a
// new version of a topic, which is one object that is never changed again.
//
//	topic, err := manifest.Open(ctx, store, "orders", manifest.Env{})
//	m, err := topic.Latest(ctx)                               // all that is true of the topic now
//	m, err = topic.Commit(ctx, manifest.Change{Edit: edit})   // the next version
//
// Read manifest.go for what a version has, edit.go for how it can change, and commit.go
// for what happens if several processes change a topic at once.
//
// # Words
//
// All packages use these words, and each has one meaning:
//
//   - A topic is a named, ordered list of messages.
//   - A ledger is a numbered part of a topic, to which one writer has added entries.
//   - An entry is what a writer adds at once: one message, a batch of them, or a marker.
//   - A message is a value with an optional key, properties and times.
//   - A position is the place of a message: its ledger, its entry, and its index in a batch.
//   - A marker is an entry that commits or aborts a transaction.
//   - A segment is an Arrow file with the rows of a range of positions.
//   - An original is a segment with all messages of its range, as they were ingested.
//   - A key index is a sorted list of the digests of a segment's keys.
//   - To fold (or compact) a topic is to keep only the newest message of each key.
//   - A tombstone is a message without a value, which deletes its key.
//   - A compacted segment has the messages that were left of its range after a fold.
//   - A deletion vector is a bitmap of the rows of a compacted segment that later folds
//     have deleted.
//   - A moved segment is an original whose file was made a compacted segment without
//     being copied.
//   - To roll up originals is to write neighbours together, with all their rows.
//   - The horizon is the last entry that is folded; after it, readers read originals.
//   - The max read position is the last entry that no open transaction hides.
//   - A manifest describes one version of a topic completely.
//   - A commit makes the next version, or fails because another commit has changed what it
//     was made from.
//   - A notice is an object that says that a topic may have something to compact.
//   - A run is one execution of a job, such as an ingest or a compaction, with its own id.
//   - A checkpoint is the saved result of a task of a run, from which another run resumes.
package manifest

// Where to find it in this package:
//
//   - How compact run --all finds the topics to open: notice.go.
//   - A commit whose reply is lost: createOnce in chain.go.
//   - The proof that a loaded version belongs to the topic's chain: proof.go.
//   - The record of the last applied export: export.go.
//   - Caching the latest version between the jobs of a cycle: recent.go.
//   - Adding a setting or other stored state: features.go.
//   - Topics in the first layout of format 1: upgrade.go, firstlayout.go, internal/append/cursor/firstlayout.go.
//   - What gc may delete: Collection in collect.go.
//   - Which topics have columns without a time zone: zoneless.go.
//   - Two processes with the same group: Group in group.go.
