// Package compactor folds a topic by key: of each key, the compacted view shows the last
// committed message, whatever the size of the topic or the number of its keys.
//
//	Run     compacts a topic as far as its limits allow
//	Rebuild computes the compacted view again, under the current fold and order
//	Rewrite writes segments again in the layout of the topic
//	Trim    removes originals that are old enough and compacted
//	Verify  checks a topic from its bytes
//	Lift    lifts the quarantine of segments that are whole again
//	Repair  makes key indexes again
//
// A run moves the horizon of a topic from H to H', and commits that as one edit:
//
//	          H                        H'
//	compacted | originals              |   originals
//	----------+------------------------+----------------
//	  older   |          new           |   left alone
//
// Read the files in the order in which a run uses them:
//
//	run.go         takes steps: the latest version, its reach, a plan, its tasks, a commit
//	reach.go       how far may the horizon move?
//	plan.go        what is to be done, as tasks that any process can do
//	source.go      what is known of the rows of a segment before the fold
//	pages.go       the pages of key indexes that have none are made of the keys
//	join.go        which rows have the same key: a hash join of key indexes
//	search.go      how an older segment is searched for the new keys; reads.go tells that in advance
//	locators.go    in a large topic, one lookup for each new key takes the place of that search
//	resolve.go     which of them wins, and what is left of each segment
//	histories.go   the same for folds that need all messages of a key, and merged values
//	expire.go      which messages are dropped because of their age
//	renew.go       which old values stay, because their keys got later messages
//	write.go       new compacted segments. An original of which enough is left is moved:
//	               its file becomes a compacted segment as it is, with a deletion vector.
//	reclaim.go     older segments that are small, or mostly deleted, are written again
//	spare.go       but not those whose files stay anyway, while the tier has few deleted rows
//	rollup.go      small originals that are folded are written together, with all their rows
//	task.go        results in the store, for a plan that several processes share, or that is
//	               resumed after its run was killed
//	shuffle.go     the same work in three rounds, for originals that do not fit into the memory
//	               together, or that several processes share
//	quarantine.go  a segment that can't be read holds the horizon
//
// A rebuild takes the same steps, and commits them at once: see rebuild.go, selection.go and expiries.go.
// A trim moves the base of replays: see base.go and basefiles.go.
// With fold=all no keys are compared: see events.go.
//
// Other older segments stay as they are, and get a new deletion vector. So a run costs about
// the bytes of the new originals, and 20 bytes for each row of the compacted segments: one or two for
// each live key. If there are only a few new messages, it is less: a page of a key index or
// two blocks of a locator for each new key.
//
// The functions that decide are pure; those that read or write take a context. Time and ids
// come from the topic, and the same inputs make the same bytes.
package compactor

// Where to find it in this package:
//
//   - The keys of an original whose index has no pages: pages.go; segments/keyscan.go.
//   - A message's age, including publish times in the future: young in age.go; LatestPublish in manifest/manifest.go.
//   - What a trim deletes: planTrim in retention.go.
