package tables

import (
	"crypto/sha256"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A plan repairs a topic whenever a digest in its cursor differs from that of the table. Many routine migrations change a digest and no
// row: a new label of an enum, a wider varchar, a new owner, a TRUNCATE that the stream has. So a plan first carries the cursor's digests
// over those migrations that the catalog proves harmless, and compares what is left.

// Definition is manifest.PostgresTable.Definition.
type Definition struct {
	catalog.Record `json:",embed"`

	// Digests is one of the digests that it was stored with. Release 0.4.0 changes those, and leaves the definition as it is.
	Digests string `json:"digests"`

	// Left is the end of the log when the table was first found dropped or renamed, or 0. See package logical.
	Left        manifest.LSN `json:"left,omitzero"`
	IsRetired   bool         `json:"retired,omitzero"`   // the topic needs no more changes
	IsAbandoned bool         `json:"abandoned,omitzero"` // it is retired without its last changes
}

func DigestsOf(t *manifest.PostgresTable) string {
	text := fmt.Sprintln(t.OID, t.Membership, t.Key, t.Shape, t.Parts, t.ColumnShapes, t.ColumnVersions)
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(text)))
}

// StoreIn makes d the definition of a table with its digests as they are.
func (d Definition) StoreIn(t *manifest.PostgresTable) {
	d.Digests = DigestsOf(t)
	t.Definition, _ = json.Marshal(d, json.Deterministic(true), jsontext.AllowInvalidUTF8(true)) // it has only plain values
}

// DefinitionOf returns the definition in a cursor, or nil if there is none that belongs to its digests. The cursor may be nil.
func DefinitionOf(c *manifest.Postgres) *Definition {
	var d Definition
	if c == nil || json.Unmarshal(c.Table.Definition, &d) != nil || d.Digests != DigestsOf(&c.Table) {
		return nil
	}
	return &d
}

func (s *State) IsRetired() bool { return s.Definition != nil && s.Definition.IsRetired }

// Left returns definition.Left, or 0 without a definition.
func (s *State) Left() manifest.LSN {
	if s.Definition == nil {
		return 0
	}
	return s.Definition.Left
}

// Record returns what the topic remembers of the table with an OID, or nil.
func (s *State) Record(oid uint32) *catalog.Record {
	if s.Definition == nil || s.Definition.IsAbandoned || s.Cursor.Table.OID != oid {
		return nil
	}
	return &s.Definition.Record
}

// Carried is the table of a cursor, as if it had been read after the harmless migrations since.
type Carried struct {
	manifest.PostgresTable

	// Intact has the columns whose values no DDL can have replaced, whatever their versions say.
	Intact []string
}

// CarryOver returns the table of a state's cursor, with the digests of now where the difference is harmless.
func CarryOver(s *State, now *Fingerprint) Carried {
	was := Carried{PostgresTable: s.Cursor.Clone().Table}
	if was.OID != now.OID || now.IsRemembered {
		return was
	}
	was.carryParts(s, now)
	record := s.Record(now.OID)
	if record == nil {
		return was
	}
	m := catalog.Migration{Was: record, Now: now.Definition}
	if m.KeepsPlace() {
		was.Membership = now.Membership
	}
	if m.KeepsKeySpelling() {
		was.Key = now.Key
	}
	if m.KeepsShape() {
		was.Shape = now.ShapeOf(was.Columns)
	}
	if m.KeepsBytes() {
		was.carryColumns(m, s)
	}
	return was
}

// carryParts gives the cursor the IDs of the parts whose rows the topic has, or gets from the stream.
func (was *Carried) carryParts(s *State, now *Fingerprint) {
	if s.Cursor.Copy.IsActive { // the copy goes by the ids of rows, which a new file changes
		return
	}
	m := catalog.Migration{Was: s.Record(now.OID), Now: now.Definition}
	needsNoTruncates := now.Definition.KeepsDeletedRows()
	isExplained := func(part catalog.Part) bool {
		missesNoInsert := now.Definition.SendsOnlyInserts() && !now.Definition.MayHaveBeenUnlogged()
		if s.Streamed[part.OID] || missesNoInsert {
			return true
		}
		return m.Was != nil && m.KeepsRows(part) && (now.Definition.SendsTruncates() || needsNoTruncates)
	}
	at := make(map[string]int, len(was.Parts))
	for i, id := range was.Parts {
		at[catalog.AttachmentOf(id)] = i
	}
	for _, part := range now.Definition.Parts {
		i, isKnown := at[catalog.AttachmentOf(part.ID)]
		if isKnown && isExplained(part) {
			was.Parts[i] = part.ID
		} else if !isKnown && s.Streamed[part.OID] {
			was.Parts = append(was.Parts, part.ID)
		}
	}
	slices.Sort(was.Parts)
}

// carryColumns is for a table that no ALTER TABLE has rewritten.
func (was *Carried) carryColumns(m catalog.Migration, s *State) {
	// The rest of a cut window can still show that columns have had each other's names, or rows each other's keys.
	hasUniqueKey := m.KeepsKeyIndex() || !s.MayShareKeys
	trustsNames := !s.IsCut && hasUniqueKey
	for _, c := range m.Now.Columns {
		number := m.Now.NumberOf(c.Name)
		isSame := m.KeepsName(number) && m.KeepsSpelling(number)
		if isSame {
			i := slices.IndexFunc(m.Was.Columns, func(recorded catalog.RecordedColumn) bool { return recorded.Number == number })
			was.ColumnShapes[i] = c.Shape
		}
		isSameKey := slices.Contains(m.Now.Key, c.Name) && m.KeepsSpelling(number) // a key is found by its number
		isSameValue := (isSame || m.IsNewAndEmpty(number)) && !s.Misnamed[c.Name]
		if trustsNames && (isSameKey || isSameValue) {
			was.Intact = append(was.Intact, c.Name)
		}
	}
}

// CarryOverUpgrade gives the cursor the digests that pg_upgrade changes. It writes the catalog anew, and keeps only the OIDs of tables,
// indexes and types.
func (was *Carried) CarryOverUpgrade(now *Fingerprint) {
	if was.OID != now.OID {
		return
	}
	was.Membership = now.Membership
	was.Parts = nil
	for _, part := range now.Definition.Parts {
		if slices.Contains(was.PartOIDs, part.OID) {
			was.Parts = append(was.Parts, part.ID)
		}
	}
}
