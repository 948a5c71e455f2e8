package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// Catalog has the tables of a publication.
type Catalog struct {
	Tables map[string]*Table // by name
	Types  pgtype.Definitions

	// KeepsFormerRoots says that a stream goes on sending a detached partition under the name of its former table. Postgres 14 does
	// that for a publication of all tables via their roots, and crashes if that table was dropped.
	KeepsFormerRoots bool
}

// WithOID returns the table with an OID, or nil.
func (c *Catalog) WithOID(oid uint32) *Table {
	for _, t := range c.Tables {
		if t.OID == oid {
			return t
		}
	}
	return nil
}

// HasRelation reports whether an OID is that of a table or of one of its leaf partitions.
func (c *Catalog) HasRelation(oid uint32) bool {
	for _, t := range c.Tables {
		if t.OID == oid || t.HasPart(oid) {
			return true
		}
	}
	return false
}

// ErrNoPublication says that the database has no publication with a name.
var ErrNoPublication = errors.New("there is no such publication")

// Read returns the catalog as a connection sees it, which should be in a transaction with one snapshot. timeline is that of the server.
// Errors are ErrNoPublication, server.ErrSetup, and those of the connection.
func Read(ctx context.Context, c *server.Conn, name, timeline string) (*Catalog, error) {
	r := newReader(c, timeline)
	if err := r.readPublication(ctx, c, name); err != nil {
		return nil, err
	}
	return r.read(ctx, c, "{r,p}", r.publishedTable)
}

func newReader(c *server.Conn, timeline string) *reader {
	return &reader{version: c.Version, timeline: timeline, relations: make(map[uint32]*relation), attributes: make(map[uint32][]attribute), types: make(types)}
}

// read returns the relations of some kinds that the publication covers, as a function describes them.
func (r *reader) read(ctx context.Context, c *server.Conn, kinds string, describe func(*relation, []*relation, pgtype.Definitions) *Table) (*Catalog, error) {
	if err := r.readRelations(ctx, c, kinds); err != nil {
		return nil, err
	}
	if err := r.readChildren(ctx, c); err != nil {
		return nil, err
	}
	if err := r.readDistributed(ctx, c); err != nil {
		return nil, err
	}
	catalog := &Catalog{Tables: make(map[string]*Table), Types: r.types.definitions()}
	catalog.KeepsFormerRoots = r.version <= 14 && r.publication.HasAll && r.publication.IsViaRoot
	leaves := r.leavesByRoot()
	for _, oid := range slices.Sorted(maps.Keys(leaves)) {
		root := r.relations[oid]
		if err := r.checkConversion(root, leaves[oid]); err != nil {
			return nil, err
		}
		table := describe(root, leaves[oid], catalog.Types)
		if other := catalog.Tables[table.Name]; other != nil {
			table.Refusal = fmt.Sprintf("%s and %s have the same name without quotes; rename one, or exclude both", other.SQLName, table.SQLName)
		}
		catalog.Tables[table.Name] = table
	}
	return catalog, nil
}

// reader has the rows of the system catalog.
type reader struct {
	version     int
	timeline    string
	publication publication
	hasCitus    bool
	readsAll    bool // queries take the place of the publication
	relations   map[uint32]*relation
	attributes  map[uint32][]attribute // by relation
	children    map[uint32][]child     // the same
	types       types
}

func (r *reader) readPublication(ctx context.Context, c *server.Conn, name string) error {
	all, err := readPublications(ctx, c)
	if err != nil {
		return err
	}
	var names []string
	for _, p := range all {
		names = append(names, server.Quote(p.Name))
		if p.Name == name {
			r.publication = p
		}
	}
	switch p := r.publication; {
	case p.OID == 0:
		return fmt.Errorf("%w: %q; the database has %s", ErrNoPublication, name, cmp.Or(strings.Join(names, ", "), "none"))
	case slices.Contains(p.Lacks, "insert"):
		return fmt.Errorf("%w: %s", server.ErrSetup, LackingActions(name, p.Lacks))
	case p.HasAll && p.IsViaRoot && p.FinishDetach != "":
		return fmt.Errorf("%w: a partition is half detached, and Postgres would crash if it sent a change of that partition through the publication %q. "+
			"If the partition was written to in that state, drop the slot with %w. "+
			"Wait for the DETACH PARTITION, or if it was interrupted, run: %s",
			server.ErrSetup, name, dropSlotOf(name), p.FinishDetach)
	}
	return nil
}

// LackingActions says that a publication does not publish some actions, and how to add them.
func LackingActions(publication string, actions []string) string {
	return fmt.Sprintf("the publication %q does not publish %s, so its tables would be wrong. Run: ALTER PUBLICATION %s SET (publish = 'insert, update, delete, truncate');",
		publication, strings.Join(actions, " and "), server.Quote(publication))
}

func (r *reader) readRelations(ctx context.Context, c *server.Conn, kinds string) error {
	query := fmt.Sprintf(relationsQuery, "null", "null")
	if c.Version >= 15 {
		query = fmt.Sprintf(relationsQuery, "r.prattrs", "r.prqual")
	}
	p := r.publication
	relations, err := server.Select[*relation](ctx, c, query, fmt.Sprint(p.OID), fmt.Sprint(p.HasAll), server.Array(slices.Collect(maps.Keys(p.Schemas))), kinds)
	if err != nil {
		return err
	}
	for _, rel := range relations {
		if p.Schemas[rel.Schema] != 0 { // then Postgres ignores a row filter
			rel.Filter, rel.FilterUses = "", nil
		}
		r.relations[rel.OID], r.hasCitus = rel, rel.HasCitus
	}
	attributes, err := server.Select[attribute](ctx, c, attributesQuery, server.Array(slices.Collect(maps.Keys(r.relations))))
	if err != nil {
		return err
	}
	var oids []uint32
	for _, a := range attributes {
		r.attributes[a.Table] = append(r.attributes[a.Table], a)
		oids = append(oids, a.Type)
	}
	return r.types.read(ctx, c, oids)
}

// readDistributed marks the distributed and the reference tables of Citus. Its catalog exists only where the extension does.
func (r *reader) readDistributed(ctx context.Context, c *server.Conn) error {
	if !r.hasCitus {
		return nil
	}
	tables, err := server.Select[relation](ctx, c, "select logicalrelid::oid::int8 as oid from pg_catalog.pg_dist_partition")
	for _, t := range tables {
		if rel := r.relations[t.OID]; rel != nil {
			rel.IsDistributed = true
		}
	}
	return err
}

// lineage returns a relation and the partitioned tables above it, from the bottom up.
func (r *reader) lineage(rel *relation) (line []*relation) {
	for ; rel != nil; rel = r.relations[rel.Parent] {
		line = append(line, rel)
	}
	return line
}

// covers reports whether the publication names a relation, its schema, or all tables.
func (r *reader) covers(rel *relation) bool {
	return r.publication.HasAll || rel.Entry != 0 || r.publication.Schemas[rel.Schema] != 0
}

// leavesByRoot returns the relations with rows below each topmost relation that is published.
func (r *reader) leavesByRoot() map[uint32][]*relation {
	leaves := make(map[uint32][]*relation)
	for _, rel := range r.relations {
		for _, root := range slices.Backward(r.lineage(rel)) {
			if !r.covers(root) {
				continue
			}
			list := leaves[root.OID]
			if rel.Kind != "p" {
				list = append(list, rel)
			}
			leaves[root.OID] = list
			break
		}
	}
	return leaves
}

// table describes a relation as far as that is the same for all ways of reading it.
func (r *reader) table(root *relation, leaves []*relation, definitions pgtype.Definitions) *Table {
	slices.SortFunc(leaves, func(a, b *relation) int { return cmp.Compare(a.OID, b.OID) })
	t := &Table{OID: root.OID, Name: root.Name, SQLName: root.SQLName, timeline: r.timeline, types: definitions}
	t.keyIndexes, t.keyIdentities = root.KeyIndexes, root.keyIdentities()
	r.setMembership(t, root)
	t.Unpublished, t.publishesTruncates = r.publication.Lacks, r.publication.HasTruncate
	for _, a := range r.attributes[root.OID] {
		a.isPublished = !a.IsDropped && r.publishes(root, leaves, a)
		a.IsFilled = a.Expression != "" || slices.ContainsFunc(leaves, func(leaf *relation) bool { return r.isFilled(leaf, a.Name) })
		a.definition = r.types.definitionOf(a.Type) + a.Expression
		a.labels, a.structure = r.types.contentsOf(a.Type)
		a.structure += a.Expression
		t.attributes = append(t.attributes, a)
		if !a.isPublished {
			continue
		}
		t.Columns = append(t.Columns, Column{
			Name: a.Name, TypeOID: a.Type, Modifier: a.Modifier, Type: definitions.Of(a.Type, a.Modifier, a.Dimensions),
			Shape: digest(a.shape()...)[:8], Version: digest(a.shape(), a.AlteredBy, root.Constraints)[:8],
		})
		if !a.IsReadable {
			t.Grant = Grant(root.Role, root.SQLSchema, root.SQLName)
			t.deniedColumns = append(t.deniedColumns, a.Name)
		}
	}
	t.layouts = map[uint32][]attribute{root.OID: t.attributes}
	t.From, t.RowBytes = root.from(), rowBytesOf(leaves)
	for _, leaf := range leaves {
		t.Parts = append(t.Parts, r.part(root, leaf))
		t.Rows += leaf.Rows
		t.layouts[leaf.OID] = r.attributes[leaf.OID]
	}
	t.Omissions, t.UsesPolicies = r.omissions(root, t), root.HidesRows
	for _, c := range r.children[root.OID] {
		t.children = append(t.children, c.SQLName)
	}
	slices.SortFunc(t.Parts, func(a, b Part) int { return cmp.Compare(a.ID, b.ID) })
	return t
}

// publishedTable describes a relation as logical replication reads it.
func (r *reader) publishedTable(root *relation, leaves []*relation, definitions pgtype.Definitions) *Table {
	t := r.table(root, leaves, definitions)
	t.IsViaRoot = r.publication.IsViaRoot
	t.HasLateRouting = r.version <= 14
	t.HasOpenPublication = r.publication.HasAll || len(r.publication.Schemas) > 0
	t.IsUnlogged = root.Kind == "r" && !root.IsLogged
	t.Key = t.chooseKey(root, leaves)
	t.Refusal = cmp.Or(refusalOf(root, leaves), r.unsentColumn(t, leaves))
	for _, leaf := range leaves {
		if !root.ShowsRowIDs && (!leaf.IsReadable || leaf.HidesRows) {
			t.Grant = cmp.Or(t.Grant, fmt.Sprintf("GRANT SELECT (ctid, tableoid) ON %s TO %s;", root.SQLName, root.Role))
		}
		t.Breaks = cmp.Or(t.Breaks, leaf.breaks(r.sender(root, leaf)), r.unpublishedIdentity(root, leaf))
	}
	if t.SendsOnlyInserts() {
		t.Breaks = "" // these need no replica identity then
	}
	return t
}

// rowBytesOf returns the greatest estimate of the leaves that have rows, or 0 if one of them has no estimate.
func rowBytesOf(leaves []*relation) (most int64) {
	for _, leaf := range leaves {
		if leaf.Rows > 0 && leaf.RowBytes == 0 {
			return 0
		}
		most = max(most, leaf.RowBytes)
	}
	return most
}

func (r *reader) setMembership(t *Table, root *relation) {
	p := r.publication
	var entry []any
	switch {
	case p.HasAll:
	case p.Schemas[root.Schema] != 0:
		entry = []any{p.Schemas[root.Schema], root.SchemaXmin}
	default:
		entry = []any{root.Entry}
	}
	t.Membership = digest(append([]any{p.Database, p.OID, p.Xmin, root.OID}, entry...)...)
	t.place = digest(p.Database, p.OID, root.OID, entry, p.Lacks, p.HasTruncate, p.IsViaRoot)
	t.publicationAttributes = digest(p.Owner, p.HasGenerated)
}

// sender returns the relation whose column list and row filter hold for the changes of a leaf.
func (r *reader) sender(root, leaf *relation) *relation {
	if r.publication.IsViaRoot {
		return root
	}
	return leaf
}

// publishes reports whether the changes of all leaves have a column.
func (r *reader) publishes(root *relation, leaves []*relation, a attribute) bool {
	has := func(sender *relation) bool {
		if sender.Published == nil {
			return a.Generated == "" || r.readsAll || a.Generated == "s" && r.publication.HasGenerated
		}
		return slices.Contains(sender.Published, a.Name)
	}
	if len(leaves) == 0 {
		return has(root)
	}
	return !slices.ContainsFunc(leaves, func(leaf *relation) bool { return !has(r.sender(root, leaf)) })
}

func (r *reader) isFilled(leaf *relation, column string) bool {
	return slices.ContainsFunc(r.attributes[leaf.OID], func(a attribute) bool { return a.IsFilled && a.Name == column })
}

// chooseKey returns the primary key, or else the index of the replica identity. A key must be published, and a part of the identity
// of each leaf: otherwise an update could change it without telling the old one.
func (t *Table) chooseKey(root *relation, leaves []*relation) []string {
	published := t.ColumnNames()
	for _, key := range [][]string{root.PrimaryKey, root.IdentityKey} {
		hidesOldKey := func(leaf *relation) bool { return leaf.identity() != nil && !ContainsAll(leaf.identity(), key) }
		if key != nil && ContainsAll(published, key) && !slices.ContainsFunc(leaves, hidesOldKey) {
			return key
		}
	}
	return nil
}

// ColumnNames returns the names of the published columns, in a new slice.
func (t *Table) ColumnNames() []string {
	var names []string
	for _, c := range t.Columns {
		names = append(names, c.Name)
	}
	return names
}

// ContainsAll reports whether a set of column names has all of some names.
func ContainsAll(set, names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(set, name) })
}

// identity returns the columns of the replica identity, or nil if that is the whole row or nothing.
func (rel *relation) identity() []string {
	switch rel.Identity {
	case "d":
		return rel.PrimaryKey
	case "i":
		return rel.IdentityKey
	}
	return nil
}

func (r *reader) part(root, leaf *relation) Part {
	sender := r.sender(root, leaf)
	facts := []any{leaf.OID, sender.Filter}
	hasLaterParent, isDefault := false, false
	for _, rel := range r.lineage(leaf) {
		if rel == root {
			break
		}
		facts = append(facts, rel.ParentXmin, rel.Entry)
		hasLaterParent = hasLaterParent || rel.wasAttachedAfter(leaf)
		isDefault = isDefault || rel.IsDefault
	}
	id := fmt.Sprintf("%s-%x", digest(facts...), leaf.FileNode)
	p := Part{ID: id, OID: leaf.OID, From: leaf.from(), FromOID: leaf.OID, Filter: cmp.Or(sender.Filter, "true"), FilterUses: sender.FilterUses, IsDefault: isDefault}
	p.Storage = Storage{File: leaf.FileNode, Toast: leaf.Toast, Tablespace: leaf.Tablespace}
	p.isNextToItsIndex, p.HasIndexOrToast = leaf.IsNextToItsIndex, leaf.HasIndex || leaf.Toast != 0
	p.ChangedBy = parseXid(leaf.Xmin)
	wasCreatedAsPart := leaf.SchemaXmin == leaf.ParentXmin
	if wasCreatedAsPart && !hasLaterParent {
		p.CreatedBy = parseXid(leaf.ParentXmin)
	}
	p.IsRewritten = wasCreatedAsPart && !p.HasFirstFile() && leaf.Xmin != leaf.ParentXmin
	if !leaf.IsReadable || leaf.HidesRows {
		p.From, p.FromOID = root.from(), root.OID
	}
	return p
}

// parseXid returns 0 for an empty text.
func parseXid(text string) pgoutput.Xid {
	xid, _ := strconv.ParseUint(text, 10, 32)
	return pgoutput.Xid(xid)
}

// keyIdentities returns digests of the OIDs, the constraints and the files of the indexes of the key. A key that is dropped and added
// again gets new ones of all three. REINDEX CONCURRENTLY keeps the constraint, and a wider varchar keeps the file.
func (rel *relation) keyIdentities() [3]string {
	identities := [3]string{digest(rel.KeyIndexes), digest(rel.Constraints)}
	if rel.Kind != "p" {
		identities[2] = digest(rel.KeyFiles)
	}
	return identities
}

// wasAttachedAfter compares the ages of two links. Their ids would not do: a frozen row keeps its id, which after 2^31 transactions
// looks like one of the future.
func (rel *relation) wasAttachedAfter(other *relation) bool {
	return uint32(rel.ParentAge) < uint32(other.ParentAge)
}

func (rel *relation) from() string {
	if rel.Kind == "p" {
		return rel.SQLName
	}
	return "only " + rel.SQLName
}
