package postgres

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestEarlierRowsKeepTheTypesThatAMigrationHasReplaced(t *testing.T) {
	migrate := func(d *database) {
		d.Helper()
		d.sql("create table t (id int primary key, total numeric(12,2), code text, b bytea, n numeric(5,2)); create publication lake for table t",
			"insert into t values (1, 0.1, '2026-01-01', 'hi', 1.25)")
		d.Sync("")
		d.sql("alter table t rename total to amount")
		d.Sync("")
		d.sql("alter table t drop code, drop b, alter n type numeric(4,1)")
		d.Sync("")
	}
	hasEarlierTypes := func(d *database, topic string, want bool) {
		d.Helper()
		schema, err := d.Latest(topic).TableColumns(d.Context())
		d.Must(err)
		for _, column := range []string{"total decimal(12,2)", "code string", "b binary", "n decimal(5,2)"} {
			d.Equal(column+" in "+schema.String(), strings.Contains(schema.String(), column), want)
		}
	}
	rebuild := func(d *database, fold manifest.Fold) {
		d.Helper()
		d.setFold(fold)
		_, err := d.Runner.Rebuild(d.Context(), d.Topic("public.t"), compactor.Policy{})
		d.Must(err)
		d.Sync("")
	}
	widens := func(from, to string) func(*database) {
		return func(d *database) {
			d.repairs([]string{"create table t (id int primary key, f " + from + "); insert into t values (1, 0.5); create publication lake for table t"})
			d.sql("insert into t values (2, 12345678901234567.89)")
			d.Sync("")
			d.sql("alter table t alter f type "+to, "update t set f = 12345678901234567.89")
			d.Sync("")
			rebuild(d, manifest.FoldAll)
			schema, err := d.Latest("public.t").TableColumns(d.Context())
			d.Must(err)
			d.Equal(schema.String(), strings.Contains(schema.String(), "f string"), true)
		}
	}
	rebuildAs := func(fold manifest.Fold) func(*database) {
		return func(d *database) {
			migrate(d)
			rebuild(d, fold)
			hasEarlierTypes(d, "public.t", fold != manifest.FoldPartial)
			d.isWrong = fold == manifest.FoldPartial // it merges the values of dropped columns from the log into _rest
		}
	}
	eachRelease(t, map[string]func(*database){
		"a history that is added later": func(d *database) {
			migrate(d)
			d.read("history: true")
			d.Sync("")
			hasEarlierTypes(d, "public.t_history", true)
			hasEarlierTypes(d, "public.t", false)
		},
		"a reset forgets the replaced types": func(d *database) {
			migrate(d)
			_, err := d.Topic("public.t").Commit(d.Context(), manifest.Change{Edit: manifest.ResetTypes{}})
			d.Must(err)
			types, err := d.Latest("public.t").LogTypes(d.Context(), segments.None)
			d.Must(err)
			d.Equal("the declared columns", len(types.Fields), 3)
		},
		"a column widens for later values":   widens("float8", "numeric(30,2)"),
		"a column widens for earlier values": widens("numeric(30,2)", "float8"),
		"a rebuild as an event table":        rebuildAs(manifest.FoldAll),
		"a rebuild with first values":        rebuildAs(manifest.FoldFirst),
		"a rebuild of the latest rows":       rebuildAs(manifest.FoldPartial),
	})
}

// setFold changes the fold of the topic of t.
func (d *database) setFold(fold manifest.Fold) {
	d.Helper()
	was := d.Latest("public.t").Settings
	now := was
	now.Fold = fold
	_, err := d.Topic("public.t").Commit(d.Context(), manifest.Change{Edit: manifest.Set{Was: was, Now: now}})
	d.Must(err)
}
