package postgres

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

const methodOption, publicationOption, tableOption, slotOption = "method", "publication", "table", "slot"

const inheritedOption, includeInherited, omitInherited = "inherited-rows", "include", "omit"

// The methods.
const byReplication, bySelect = "replication", "select"

const defaultSchema = "public."

var (
	slotName      = lazy.Regexp(`^[a-z0-9_]{1,63}$`)
	notInSlotName = lazy.Regexp(`[^a-z0-9_]`)
)

// target is what options name.
type target struct {
	address           server.Address
	method            string
	publication, slot string
	tables            string // a name or a pattern
	omitsInherited    bool
}

func parse(o *source.Options) (t target, err error) {
	if t.address, err = server.Parse(o.From); err != nil {
		return t, source.Usagef("{from} is no connection string of Postgres: %v", err)
	}
	t.method = cmp.Or(o.Value(methodOption), byReplication)
	if t.method != byReplication && t.method != bySelect {
		return t, source.Usagef("{method} is %q, want replication or select", t.method)
	}
	inherited := cmp.Or(o.Value(inheritedOption), includeInherited)
	if inherited != includeInherited && inherited != omitInherited {
		return t, source.Usagef("{inherited-rows} is %q, want include or omit", inherited)
	}
	t.omitsInherited = inherited == omitInherited
	t.publication = o.Value(publicationOption)
	t.slot = cmp.Or(o.Value(slotOption), defaultSlot(t.address.Database(), t.publication))
	if !slotName().MatchString(t.slot) {
		return t, source.Usagef("{slot} is %q, want at most 63 lower-case letters, digits and underscores", t.slot)
	}
	if t.method == bySelect {
		t.address = t.address.WithoutSession()
		t.slot = "select-" + defaultSlot(t.address.Database(), "") // which no slot can be called. It names the record of dropped columns
	}
	t.tables = cmp.Or(o.Value(tableOption), "*")
	if !strings.Contains(t.tables, ".") && !strings.HasPrefix(t.tables, "*") {
		t.tables = defaultSchema + t.tables
	}
	return t, nil
}

func defaultSlot(database, publication string) string {
	name := "ledgerfold_" + database + "_" + publication
	if slotName().MatchString(name) {
		return name
	}
	return fmt.Sprintf("%.54s_%.4x", notInSlotName().ReplaceAllString(strings.ToLower(name), "_"), sha256.Sum256([]byte(name)))
}

// service is equal for all targets that have the same tables.
func (t target) service() string { return "postgres " + t.address.String() + " " + t.slot }

// group is equal for all targets that share a slot, or with the method select a snapshot.
func (t target) group() string {
	if t.method == bySelect {
		return t.service() + " " + t.address.User()
	}
	return t.service()
}
