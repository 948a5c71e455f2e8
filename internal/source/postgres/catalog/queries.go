package catalog

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// The queries lock only tables that have a row filter, so migrations seldom make them wait. That is why they do not use the view
// pg_publication_tables. Columns that older versions lack are read through to_jsonb. An xmin changes with each update of its row, so it also
// tells of a change that was taken back.

// publication is a row of pg_publication.
type publication struct {
	OID          uint32
	Database     uint32
	Name         string
	Xmin         string
	Owner        uint32
	HasAll       bool
	IsViaRoot    bool     // changes of partitions arrive as those of their table
	HasGenerated bool     // it publishes stored generated columns
	Lacks        []string // actions that it does not publish, but for truncate
	HasTruncate  bool
	Schemas      map[uint32]uint32
	FinishDetach string // the statement that completes a pending DETACH PARTITION CONCURRENTLY in the database, or ""
}

const publicationsQuery = `
	select p.oid::int8, d.oid::int8 as database, pubname as name, p.xmin::text, pubowner::int8 as owner, puballtables as hasAll, pubtruncate as hasTruncate,
		pubviaroot as isViaRoot, to_jsonb(p)->>'pubgencols' = 's' as hasGenerated,
		array_remove(array[case when not pubinsert then 'insert' end, case when not pubupdate then 'update' end,
			case when not pubdelete then 'delete' end], null) as lacks,
		(select min('ALTER TABLE ' || inhparent::regclass || ' DETACH PARTITION ' || inhrelid::regclass || ' FINALIZE;')
			from pg_inherits where inhdetachpending) as finishDetach,
		%s as schemas
	from pg_publication p, pg_database d where datname = current_database() order by pubname`

const schemasQuery = `(select json_object_agg(pnnspid, n.oid::int8) from pg_publication_namespace n where pnpubid = p.oid)`

func readPublications(ctx context.Context, c *server.Conn) ([]publication, error) {
	schemas := "null"
	if c.Version >= 15 {
		schemas = schemasQuery
	}
	return server.Select[publication](ctx, c, fmt.Sprintf(publicationsQuery, schemas))
}

// relation is a row of pg_class, with its place in the publication.
type relation struct {
	OID, FileNode, Schema uint32
	Toast, Tablespace     uint32
	IsNextToItsIndex      bool // see Part.isNextToItsIndex
	HasIndex              bool
	IsDefault             bool // it is a default partition
	Name, SQLName         string
	SQLSchema, Role       string
	Kind                  string // r: it has rows; p: it has partitions; f: it is foreign; v and m: it is a view, or a materialized one
	IsLogged              bool
	Rows, RowBytes        int64
	Xmin, SchemaXmin      string

	Parent        uint32 // if it is a partition
	ParentXmin    string
	ParentAge     int32    // how many transactions ago ParentXmin was; it overflows at 2^31
	Entry         uint32   // OID of the row that names it in the publication, or 0
	Published     []string // its column list, or nil
	Filter        string
	Identity      string // d: the primary key; i: an index; f: the whole row; n: none
	PrimaryKey    []string
	IdentityKey   []string
	KeyIndexes    []uint32 // OIDs of the indexes of these two
	KeyFiles      []uint32 // the same, but their files, which a change of type without a rewrite keeps; 0 for a partitioned table
	Constraints   []uint32 // the same, but those of their constraints where they have any, which REINDEX CONCURRENTLY keeps
	IsReadable    bool
	ShowsRowIDs   bool // the role may read the system columns that a copy needs; a grant of some columns does not cover them
	ShowsXmin     bool
	HidesRows     bool     // row security applies to the role
	ShowsAll      bool     // its policies are certain to let the role see each row
	IsHeap        bool     // it has the usual access method, or none
	HasCitus      bool     // in the database
	IsDistributed bool     // by Citus, which keeps its rows in other tables
	FilterUses    []string // columns; only with a row filter
}

// relationsQuery has the tables that a publication covers, unlogged ones included, and their partitions. Its arguments are the OID of the
// publication, whether that has all tables, its schemas, and the kinds of relations. Its verbs are the column list and the row filter, which Postgres 14 lacks.
// After the first half of DETACH PARTITION CONCURRENTLY, neither queries nor the stream of a table have the partition any more.
const relationsQuery = `
	with recursive links as materialized (
		select i.inhrelid as child, i.inhparent as parent, i.xmin::text, age(i.xmin)
		from pg_inherits i join pg_class c on c.oid = inhrelid where relispartition and not inhdetachpending
	), down as (
		select prrelid as oid from pg_publication_rel where prpubid = $1::oid
		union select oid from pg_class where relkind = any($4::"char"[]) and oid >= 16384 and ($2::bool or relnamespace = any($3::oid[]))
		union select child from links join down on parent = down.oid
	)
	select c.oid::int8, relfilenode::int8 as fileNode, relnamespace::int8 as schema, nspname || '.' || relname as name,
		quote_ident(nspname) || '.' || quote_ident(relname) as sqlName, quote_ident(nspname) as sqlSchema, quote_ident(current_user) as role,
		relkind as kind, relpersistence = 'p' as isLogged, c.xmin::text,
		reltoastrelid::int8 as toast, reltablespace::int8 as tablespace, relhasindex as hasIndex,
		exists (select from pg_class other where other.relfilenode::int8 = c.relfilenode::int8 + 1
			and other.oid = any(array(select indexrelid from pg_index where indrelid = c.oid) || c.reltoastrelid)) as isNextToItsIndex,
		c.oid in (select partdefid from pg_partitioned_table) as isDefault,
		greatest(reltuples::int8, pg_stat_get_live_tuples(c.oid)) as rows,
		case when reltuples > 0 and pg_stat_get_live_tuples(reltoastrelid) = 0
			and not exists (select from pg_class toast where toast.oid = c.reltoastrelid and toast.relpages > 0)
			then ceil(relpages * current_setting('block_size')::float8 / reltuples)::int8 end as rowBytes,
		(select max(d.xmin::text) from pg_depend d where classid = 'pg_class'::regclass and objid = c.oid and refclassid = 'pg_namespace'::regclass) as schemaXmin,
		links.parent::int8, links.xmin as parentXmin, links.age as parentAge, r.oid::int8 as entry,
		(select array_agg(attname) from pg_attribute where attrelid = c.oid
			and attnum = any((%[1]s::int2vector)::int2[])) as published,
		pg_get_expr(%[2]s::pg_node_tree, c.oid) as filter, relreplident as identity,
		(select array_agg(attname order by attname::text collate "C") from pg_index, pg_attribute
			where indrelid = c.oid and indisprimary and indimmediate and indisvalid
			and attrelid = c.oid and attnum = any((indkey::int2[])[0:indnkeyatts-1])) as primaryKey,
		(select array_agg(attname order by attname::text collate "C") from pg_index, pg_attribute
			where indrelid = c.oid and indisreplident and indisvalid
			and attrelid = c.oid and attnum = any((indkey::int2[])[0:indnkeyatts-1])) as identityKey,
		(select array_agg(indexrelid::int8 order by indexrelid) from pg_index where indrelid = c.oid and (indisprimary or indisreplident)) as keyIndexes,
		(select array_agg(i.relfilenode::int8 order by indisprimary) from pg_index join pg_class i on i.oid = indexrelid
			where indrelid = c.oid and (indisprimary or indisreplident)) as keyFiles,
		(select array_agg(coalesce(k.oid, indexrelid)::int8 order by indisprimary) from pg_index
			left join pg_constraint k on conrelid = indrelid and conindid = indexrelid and contype in ('p', 'u')
			where indrelid = c.oid and (indisprimary or indisreplident)) as constraints,
		has_table_privilege(c.oid, 'select') and has_schema_privilege(relnamespace, 'usage') as isReadable,
		case when relkind <> 'v' then (has_column_privilege(c.oid, 'ctid', 'select') and has_column_privilege(c.oid, 'tableoid', 'select')) is not false end as showsRowIDs,
		case when relkind <> 'v' then has_column_privilege(c.oid, 'xmin', 'select') end as showsXmin,
		to_regclass('pg_catalog.pg_dist_partition') is not null as hasCitus,
	row_security_active(c.oid) as hidesRows, relam = 0 or relam = (select oid from pg_am where amname = 'heap') as isHeap,
	(select bool_or(polpermissive and is_true) and not bool_or(not polpermissive and not is_true)
		from pg_policy, lateral (select polqual::text ~ '^\{CONST [^{]*:constisnull false .*:constvalue 1 \[ 1 ' as is_true) test
		where polrelid = c.oid and polcmd in ('r', '*') and polqual is not null
		and exists (select from unnest(polroles) role where case when role = 0 then true else pg_has_role(role, 'usage') end)) as showsAll,
		(select array_agg(attname) from pg_attribute where attrelid = c.oid
			and strpos(%[2]s::text, ':varattno ' || attnum || ' ') > 0) as filterUses
	from down join pg_class c using (oid) join pg_namespace n on n.oid = relnamespace
	left join links on child = c.oid
	left join pg_publication_rel r on prrelid = c.oid and prpubid = $1::oid
	where relkind = any($4::"char"[] || 'f'::"char") and relpersistence <> 't' order by c.oid`

const attributesQuery = `
	select attrelid::int8 as table, attnum as number, attname as name, atttypid::int8 as type, atttypmod as modifier, attndims as dimensions,
		attisdropped as isDropped, attlen::text || attalign::text as width, atthasmissing as isFilled, attgenerated as generated,
		pg_attribute.xmin::text::int8 as alteredBy,
		(select md5(adbin::text) from pg_attrdef where attgenerated = 'v' and adrelid = attrelid and adnum = attnum) as expression,
		(has_column_privilege(attrelid, attnum, 'select') and has_schema_privilege(relnamespace, 'usage')) is not false as isReadable
	from pg_attribute join pg_class c on c.oid = attrelid where attrelid = any($1::oid[]) and attnum > 0 order by attrelid, attnum`

// typeRow is a row of pg_type.
type typeRow struct {
	OID, Base, Element uint32
	Modifier           int32
	Dimensions         int
	Delimiter          string
	Parts              []uint32 // the types that it is made of
	Definition         string   // what decides the text of an enum, of a composite type or of money
	Labels             []string // of an enum, each behind its OID in ten digits. Later labels have higher ones
	Scale              int      // of money

	// LabelsBy has the labels of an enum as hexadecimal bytes, each with the transaction that has added or renamed it. That is 0 if its
	// id is too old to be compared.
	LabelsBy map[string]pgoutput.Xid
}

// label stands for the label of an enum. Outside of UTF-8 it may have a byte that cannot be sent.
const label = `case when getdatabaseencoding() = 'UTF8' then enumlabel::text else md5(enumlabel) end`

const typesQuery = `
	select t.oid::int8, typbasetype::int8 as base, typtypmod as modifier, typndims as dimensions,
		case when typinput = 'array_in'::regproc then typelem::int8 end as element,
		(select e.typdelim from pg_type e where e.oid = t.typelem) as delimiter,
		array(select atttypid::int8 from pg_attribute where attrelid = typrelid and attnum > 0 and not attisdropped
			union select rngsubtype::int8 from pg_range where t.oid in (rngtypid, rngmultitypid) order by 1) as parts,
		concat((select string_agg(` + label + ` || e.xmin::text, ',' order by e.oid) from pg_enum e where enumtypid = t.oid),
			(select string_agg(attnum || ':' || atttypid, ',' order by attnum) from pg_attribute where attrelid = typrelid and attnum > 0)) as definition,
		array(select lpad(e.oid::text, 10, '0') || ` + label + ` || e.xmin::text from pg_enum e where enumtypid = t.oid) as labels,
		(select json_object_agg(encode(convert_to(enumlabel::text, getdatabaseencoding()), 'hex'),
			case when age(e.xmin) between -1e8 and 1e9 then e.xmin::text::int8 else 0 end) from pg_enum e where enumtypid = t.oid) as labelsBy
	from pg_type t where t.oid = any($1::oid[])`

// types has the rows of some types and of all that these are made of.
type types map[uint32]typeRow

// read adds the types with some OIDs.
func (known types) read(ctx context.Context, c *server.Conn, oids []uint32) error {
	var lacking []uint32
	for _, oid := range oids {
		if _, isKnown := known[oid]; !isKnown && oid != 0 {
			known[oid] = typeRow{}
			lacking = append(lacking, oid)
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	rows, err := server.Select[typeRow](ctx, c, typesQuery, server.Array(lacking))
	if err != nil {
		return err
	}
	var parts []uint32
	for _, row := range rows {
		if row.OID == pgtype.Money {
			if err := row.readCurrency(ctx, c); err != nil {
				return err
			}
		}
		row.Parts = append(row.Parts, row.Base, row.Element)
		known[row.OID] = row
		parts = append(parts, row.Parts...)
	}
	return known.read(ctx, c, parts)
}

// readCurrency completes the row of money. Postgres stores an integer, and lc_monetary says where its decimal point is.
func (row *typeRow) readCurrency(ctx context.Context, c *server.Conn) error {
	rows, err := server.Select[typeRow](ctx, c, "select scale(1::money::numeric), $1 || 1::money::text as definition", moneyMark)
	if err == nil {
		row.Scale, row.Definition = rows[0].Scale, rows[0].Definition
	}
	return err
}

// moneyMark begins the definition of money.
const moneyMark = "\x01money "

// contentsOf returns the labels of all enums in a type, oldest first, and the definitions of its other parts.
func (known types) contentsOf(oid uint32) (labels []string, structure string) {
	labels = slices.Clone(known[oid].Labels)
	if len(labels) == 0 {
		structure = known[oid].Definition
	}
	for _, part := range known[oid].Parts {
		moreLabels, moreStructure := known.contentsOf(part)
		labels = append(labels, moreLabels...)
		structure += moreStructure
	}
	slices.Sort(labels)
	return labels, structure
}

// ReadTypes returns the definitions of those types that exist, and of all that they are made of.
func ReadTypes(ctx context.Context, c *server.Conn, oids []uint32) (pgtype.Definitions, error) {
	known := make(types)
	err := known.read(ctx, c, oids)
	return known.definitions(), err
}

// definitionOf returns the definitions of all enums and composite types in a type.
func (known types) definitionOf(oid uint32) string {
	text := known[oid].Definition
	for _, part := range known[oid].Parts {
		text += known.definitionOf(part)
	}
	return text
}

func (known types) definitions() pgtype.Definitions {
	all := make(pgtype.Definitions)
	for oid, row := range known {
		delimiter := (row.Delimiter + ",")[0]
		all[oid] = pgtype.Definition{
			Base: row.Base, Modifier: row.Modifier, Dimensions: row.Dimensions, Element: row.Element, Delimiter: delimiter, Scale: row.Scale,
			Labels: known.labelsOf(oid), IsEnum: len(row.LabelsBy) > 0,
		}
	}
	return all
}

// labelsOf returns pgtype.Definition.Labels.
func (known types) labelsOf(oid uint32) map[string]pgoutput.Xid {
	labels := make(map[string]pgoutput.Xid)
	for digits, by := range known[oid].LabelsBy {
		name, _ := hex.DecodeString(digits) // Postgres has written them
		labels[string(name)] = by
	}
	for _, part := range known[oid].Parts {
		maps.Copy(labels, known.labelsOf(part))
	}
	return labels
}
