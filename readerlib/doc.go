// Package readerlib reads topics: the retained original messages, or the compacted
// view. Package ledgerfold has a simpler way to read all messages or the values of keys;
// its Topic.Manifest returns the topic that readerlib needs.
//
//	r, err := readerlib.Open(ctx, topic, readerlib.Options{View: readerlib.Compacted})
//	if err != nil {
//		return err
//	}
//	for m, err := range r.Messages(ctx) {
//		if err != nil {
//			return err
//		}
//		process(m)
//	}
//	save(r.Cursor()) // another reader continues there with Resume
//
// A reader reads one version of the topic, its snapshot, and answers everything from one
// list of messages. So a message that is reported as available can always be read, and
// the last message ID is the position of the last message. Refresh moves the reader to
// the newest version.
//
// Get returns the value of a key, Table holds the values of all keys, and Changes
// compares two versions. Package fetch reads known positions, and package consume
// processes messages with several workers.
//
// # Expired versions
//
// Old versions are deleted some time after newer ones exist, unless a tag or a pin keeps
// them (package manifest). Reading such a version returns ErrSnapshotExpired, and never
// an incomplete result. AsOf also opens versions that are already deleted, by replaying the log.
//
// # Cost
//
// To open a segment costs one ranged read, and one more if rows of it are deleted. A
// reader keeps up to 256 segments open. It reads only blocks that may have a message of
// the view, and only their headers where payloads are not needed.
//
// To read the code: view.go defines the list of messages, and snapshot.go opens the
// segments that hold it.
package readerlib

// Where to find it in this package:
//
//   - Whether a saved cursor is of this topic: cursor.go.
