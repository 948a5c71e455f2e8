package tables

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

const MethodOption, PublicationOption, TableOption, SlotOption = "method", "publication", "table", "slot"

const InheritedOption, IncludeInherited, omitInherited = "inherited-rows", "include", "omit"

// The methods.
const ByReplication, BySelect = "replication", "select"

const DefaultSchema = "public."

var (
	slotName      = lazy.Regexp(`^[a-z0-9_]{1,63}$`)
	notInSlotName = lazy.Regexp(`[^a-z0-9_]`)
)

// Target is what options name.
type Target struct {
	Address           server.Address
	Method            string
	Publication, Slot string
	Tables            string // a name or a pattern
	omitsInherited    bool
}

func Parse(o *source.Options) (t Target, err error) {
	if t.Address, err = server.Parse(o.From); err != nil {
		return t, source.Usagef("{from} is no connection string of Postgres: %v", err)
	}
	t.Method = cmp.Or(o.Value(MethodOption), ByReplication)
	if t.Method != ByReplication && t.Method != BySelect {
		return t, source.Usagef("{method} is %q, want replication or select", t.Method)
	}
	inherited := cmp.Or(o.Value(InheritedOption), IncludeInherited)
	if inherited != IncludeInherited && inherited != omitInherited {
		return t, source.Usagef("{inherited-rows} is %q, want include or omit", inherited)
	}
	t.omitsInherited = inherited == omitInherited
	t.Publication = o.Value(PublicationOption)
	t.Slot = cmp.Or(o.Value(SlotOption), defaultSlot(t.Address.Database(), t.Publication))
	if !slotName().MatchString(t.Slot) {
		return t, source.Usagef("{slot} is %q, want at most 63 lower-case letters, digits and underscores", t.Slot)
	}
	if t.Method == BySelect {
		t.Address = t.Address.WithoutSession()
		t.Slot = "select-" + defaultSlot(t.Address.Database(), "") // which no slot can be called. It names the record of dropped columns
	}
	t.Tables = cmp.Or(o.Value(TableOption), "*")
	if !strings.Contains(t.Tables, ".") && !strings.HasPrefix(t.Tables, "*") {
		t.Tables = DefaultSchema + t.Tables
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

// Service is equal for all targets that have the same tables.
func (t Target) Service() string { return "postgres " + t.Address.String() + " " + t.Slot }

// Group is equal for all targets that share a slot, or with the method select a snapshot.
func (t Target) Group() string {
	if t.Method == BySelect {
		return t.Service() + " " + t.Address.User()
	}
	return t.Service()
}
