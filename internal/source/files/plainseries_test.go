package files

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestNoRuleMovesAPlainSeries(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	patterns := []string{
		"##.csv", "day-#.csv", "#/#.csv", "a=#/b#.csv", "done/##.csv", "0#-0#-202#.csv", "1#.0#.202#.csv", "202#-0#-1#.csv", "x##_##_20##.csv",
		"part-0000#-#a##bcde-1234-4abc-8abc-12345678901#.parquet", "LOAD0000000#.csv", "2026010#-12000000#.csv", "0#-0#-2#.csv",
	}
	plain := 0
	for range 5000 {
		pattern := patterns[random.IntN(len(patterns))]
		var files []*File
		for range 1 + random.IntN(5) {
			name := pattern
			for strings.Contains(name, "#") {
				name = strings.Replace(name, "#", fmt.Sprint(random.IntN(10)), 1)
			}
			files = append(files, &File{ID: "/in/" + name, Depth: strings.Count(name, "/"), modified: time.Unix(random.Int64N(9), 0)})
		}
		slices.SortFunc(files, func(a, b *File) int { return strings.Compare(a.ID, b.ID) })
		if !isPlainSeries(files) {
			continue
		}
		plain++
		sorted := slices.Clone(files)
		sortByAllRules(sorted)
		if !slices.Equal(files, sorted) {
			t.Fatalf("the rules move files of the series that begins with %s", files[0].ID)
		}
	}
	if plain < 1000 {
		t.Errorf("only %d series were plain", plain)
	}
}
