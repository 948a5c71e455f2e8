package reading

import (
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

// Debezium can route several tables into one topic, such as shards or partitions. A TRUNCATE or a snapshot of one of them then says
// nothing about the rows of the others. So each table that an event has named is a fact of the topic.

// tableFact begins such a fact, and is followed by the server, a colon and the table.
const tableFact = "table:"

// earlierFact begins a tableFact from before a resync. That can keep rows of a table whose events the source no longer has.
const earlierFact = "earlier_"

// tablesBeforeResync returns the facts with which a resync begins.
func tablesBeforeResync(facts mapping.Facts) mapping.Facts {
	kept := make(mapping.Facts)
	for _, table := range slices.Concat(tablesIn(facts, earlierFact), tablesIn(facts, "")) {
		if len(kept) < 2 {
			kept[mapping.Fact(earlierFact+tableFact+table)] = true
		}
	}
	return kept
}

// AddTable makes the next commit store that the topic has events of a table on a server. Two tables prove that the topic is shared, so
// further ones are not kept: a database can have thousands of partitions. It returns false from then on.
func (i *Import) AddTable(server, table string) (isKept bool) {
	findings := i.Findings()
	isKept = len(tablesIn(mapping.FactsOf(findings), "")) < 2
	if isKept {
		mapping.AddFact(findings, mapping.Fact(tableFact+server+":"+table))
	}
	return isKept
}

// HasOtherTable reports whether a table other than the given one has events in this import or in a stored memory.
func (i *Import) HasOtherTable(stored Memory, server, table string) bool {
	hasOther := func(names []string, own string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return name != own })
	}
	// Releases up to 0.5.0 have stored the names only with the primary keys, and without their servers.
	for _, group := range stored.Keys {
		if hasOther(group.Names, table) && !i.IsAgain {
			return true
		}
	}
	tables := slices.Concat(tablesIn(mapping.FactsOf(i.Findings()), ""), tablesIn(stored.Facts, ""))
	if !i.IsAgain {
		tables = append(tables, tablesIn(stored.Facts, earlierFact)...)
	}
	return hasOther(tables, server+":"+table)
}

func tablesIn(facts mapping.Facts, prefix string) (tables []string) {
	for _, fact := range slices.Sorted(maps.Keys(facts)) {
		if name, isTable := strings.CutPrefix(string(fact), prefix+tableFact); isTable {
			tables = append(tables, name)
		}
	}
	return tables
}
