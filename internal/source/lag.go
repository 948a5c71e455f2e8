package source

import "time"

// Lag is what an import has left in its source. The zero value says that it could not look.
type Lag struct {
	IsKnown  bool
	HasMoved bool // the import has added something
	IsGone   bool // the source no longer exists, or not under this name, and that is no fault

	IsExcluded bool // the sync file leaves the topic out, so the rest is not known

	// Table is where the cycles have made the table of the topic: InStore, or the address of a folder. It is empty if they keep none there.
	Table string

	Records int64 // offsets of Kafka, or entries of Pulsar
	Files   int64 // that are new or changed; their records are not counted before they are read
	Bytes   int64 // of these files

	CutFile string // the first of these files, if the import has read them all up to an incomplete last record

	Retained int64 // bytes of WAL that a replication slot keeps in Postgres; 0: none, or unknown

	// Slot is the SlotID of that slot, and FormerSlot the one that it had before pg_upgrade. Both are empty without an upgrade.
	Slot, FormerSlot string

	Oldest time.Time // of these records or files; zero: unknown
}

// NoLag is the Lag of an import that has reached the end of its source.
var NoLag = Lag{IsKnown: true}

// InStore is the Lag.Table of a table in its usual folder.
const InStore = "."

// Excluded is the Lag of a topic that its sync file leaves out.
var Excluded = Lag{IsKnown: true, IsExcluded: true}
