package drivers

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// A script archives the files of a local folder once they are imported, and some files arrive late with their old times. All files
// write one key, so the table is right if it has the row of the newest one. After each cycle:
//
//   - The table is right or suspect.
//   - It is not suspect while the files have come in the order of their names.
//   - A resync is refused, or leaves the table right or suspect.
func TestAFolderThatIsArchivedIsRightOrSuspect(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for seed := range tier.Rounds(t, 3, 20, 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(uint64(seed), 0))
			words := []string{"apple", "berry", "kiwi", "lime", "melon", "pear"}
			if r.IntN(2) == 0 {
				r.Shuffle(len(words), func(i, j int) { words[i], words[j] = words[j], words[i] })
			}
			series := [][]string{
				words, {"b8", "b9", "b10", "b11", "b12", "b13"},
				{"2026-12-30", "2026-12-31", "2027-01-01", "2027-01-02", "2027-01-03", "2027-01-04"},
				{"29-12-2026", "30-12-2026", "31-12-2026", "01-01-2027", "02-01-2027", "03-01-2027"},
			}
			kind := r.IntN(len(series))
			inbox, archive := []string{"", "new/"}[r.IntN(2)], []string{"done/", "sent/"}[r.IntN(2)]
			move, isCopied := (*folder).rename, r.IntN(2) == 1
			if isCopied {
				move = (*folder).move
			}
			arrivals := []int{0, 1, 2, 3, 4, 5}
			if i := r.IntN(10); i < 5 {
				arrivals[i], arrivals[i+1] = arrivals[i+1], arrivals[i]
			}
			mayBeOtherWriter := isCopied && inbox != "" && archive == "sent/" // new/lime.csv and sent/lime.csv can be two deliveries
			isOrderly := slices.IsSorted(arrivals) && (kind != 0 || (slices.IsSorted(words) && !mayBeOtherWriter))

			f := localFolder(t)
			start, newest := f.clock, 0
			var story, unmoved []string
			isRightOrSuspect := func(f *folder) bool {
				f.add(f.from, f.options...)
				return len(f.latest().Doubts) > 0 || f.state() == fmt.Sprintf("1={id:1,v:%d}", newest)
			}
			check := func() {
				if !isRightOrSuspect(f) {
					t.Fatalf("the table is %s after %q", f.state(), story)
				}
				if doubts := f.latest().Doubts; isOrderly && len(doubts) > 0 {
					t.Fatalf("false alarm %v after %q", doubts, story)
				}
				if gaps := f.gaps(f.from, f.options...); gaps.Lost == "" && !isRightOrSuspect(f.fresh()) {
					t.Fatalf("a resync makes the table wrong after %q", story)
				}
			}
			for step, n := range arrivals {
				name := inbox + series[kind][n] + ".csv"
				f.clock = start.Add(time.Duration(n) * time.Hour)
				f.put(name, fmt.Sprintf("id,v|1,%d|", n))
				story, newest = append(story, fmt.Sprint(name, "=", n)), max(newest, n)
				if r.IntN(2) == 0 {
					check()
					story, unmoved, name = append(story, "cycle"), append(unmoved, name), ""
				}
				for len(unmoved) > 0 && r.IntN(2) == 0 {
					f.clock = start.Add(time.Duration(max(step, newest))*time.Hour + 30*time.Minute)
					move(f, unmoved[0], archive+path.Base(unmoved[0]))
					story, unmoved = append(story, unmoved[0]+" to "+archive), unmoved[1:]
				}
				check()
				story = append(story, "cycle")
				if name != "" {
					unmoved = append(unmoved, name)
				}
			}
		})
	}
}
