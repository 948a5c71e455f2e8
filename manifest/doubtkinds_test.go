package manifest

import (
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
)

func TestEachKindOfDoubtAgainstEachRepairAndFold(t *testing.T) {
	reports := map[string]jobreport.Report{
		"resync":     {Job: jobreport.Resync},
		"same-log":   {Job: jobreport.Resync, IsSameLog: true},
		"kept-rows":  {Job: jobreport.Resync, KeptRows: true},
		"export":     {Job: jobreport.Export},
		"snapshot":   {Job: jobreport.ConnectorSnapshot},
		"lost-rows":  {Job: jobreport.ConnectorSnapshot, KeptRows: true},
		"comparison": {Job: jobreport.Comparison},
		"rebuild":    {Job: jobreport.Rebuild},
		"fold":       {Job: jobreport.FoldRestored},
		"column":     {Job: jobreport.DeleteColumnFound},
		"marks-gone": {Job: jobreport.MarksGone},
		"audit":      {Job: jobreport.Audit},
		"nothing":    {},
	}
	rules := []string{"fold=last", "fold=first", "fold=partial", "fold=all", "order=event_time"}

	// A repair settles under all rules, only under the one after a colon, or under all but the one after an exclamation mark.
	const resync = "resync same-log "
	settledBy := map[DoubtKind]string{
		DoubtBeginning: resync + "snapshot lost-rows", DoubtMissedRecords: resync, DoubtLostValue: resync + "snapshot comparison",
		DoubtLateFile: resync, DoubtOlderRow: resync + "rebuild:order=event_time", DoubtFold: resync + "rebuild fold", DoubtUntimed: resync,
		DoubtInput: resync + "export", DoubtRejects: resync + "export", DoubtOtherSource: resync, DoubtResync: resync + "kept-rows",
		DoubtLaterTime: resync, DoubtReusedColumn: "resync snapshot", DoubtRestored: resync + "export comparison", DoubtDeleteColumn: resync + "column",
		DoubtFileOrder: resync, DoubtErasedRows: "", DoubtLogGap: "resync!fold=all same-log!fold=all", DoubtUnerased: "", DoubtChanges: "",
		DoubtOtherColumns: resync, DoubtRemovedFile: "", DoubtRemovedSetting: "", DoubtWrongTable: "", DoubtWrongRows: resync + "comparison audit",
		DoubtLostUpdate: resync + "snapshot", DoubtEmptiedFolder: resync + "export", DoubtMixedSchemas: resync,
		DoubtMisleadingTime: resync + "rebuild!order=event_time", DoubtLostColumn: "", "of_a_later_release": "",
	}
	check := func(d Doubt, repairers string) {
		for _, rule := range rules {
			settings, err := DefaultSettings().With(rule)
			if err != nil {
				t.Fatal(err)
			}
			m := &Manifest{Settings: settings, Doubts: []Doubt{d}}
			for name, report := range reports {
				want := slices.ContainsFunc(strings.Fields(repairers), func(entry string) bool {
					except, hasException := strings.CutPrefix(entry, name+"!")
					return entry == name || entry == name+":"+rule || (hasException && except != rule)
				})
				if got := len(m.SettledBy(report).Kinds) > 0; got != want {
					t.Errorf("%s with %s: %s settles it: %t, want %t", d.Kind, rule, name, got, want)
				}
			}
		}
	}
	for kind, repairers := range settledBy {
		check(Doubt{Kind: kind}, repairers)
	}
	check(Doubt{Kind: DoubtLostValue, Resending: Resending{HasMarks: true}}, resync+"comparison marks-gone")

	for _, kind := range DoubtKinds() {
		if _, isListed := settledBy[kind]; !isListed || kind.Remedy() == "" {
			t.Errorf("%s is not in this test, or has no remedy", kind)
		}
	}
}
