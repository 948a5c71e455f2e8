package pipeline_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// awkwardFolder is a large text file and some smaller ones, as people and programs write them.
type awkwardFolder struct {
	*rand.Rand
	options string
	names   []string
	texts   []string
	mayEnd  bool // early
}

func (f *awkwardFolder) chance(n int) bool { return f.IntN(n) == 0 }

func newAwkwardFolder(r *rand.Rand) *awkwardFolder {
	f := &awkwardFolder{Rand: r, options: "key: id, delete-when: Op=D, rejects: bad"}
	kind := []string{"csv", "csv", "dms", "ndjson"}[f.IntN(4)]
	if kind == "dms" {
		f.options += ", columns: [Op, id, text, n]"
	}
	for i := range 1 + f.IntN(4) {
		rows, name := []int{3, 300, 3000}[f.IntN(3)], fmt.Sprintf("2026-03-%02d.%s", i+1, kind)
		if i == 0 {
			rows = 7000
		}
		if kind == "dms" {
			name = map[bool]string{true: "LOAD00000001.csv", false: fmt.Sprintf("20260301-10000%d000.csv", i)}[i == 0]
		}
		f.names, f.texts = append(f.names, name), append(f.texts, f.text(kind, rows, i == 0 && !f.chance(3)))
	}
	for i, text := range f.texts {
		if f.chance(3) {
			f.texts[i] = strings.TrimSuffix(text, "\n")
		}
	}
	return f
}

// text returns a file. An export lacks the operation.
func (f *awkwardFolder) text(kind string, rows int, isExport bool) string {
	hasBad, hasRareOddities, hasN := f.chance(2), f.chance(3), !f.chance(6)
	letter, number, delimiter := "e", "%d", ","
	var text strings.Builder
	if kind != "ndjson" {
		letter = []string{"e", "é", "\xe9"}[f.IntN(3)]
	}
	join := func(op, id, word, n string) string {
		cells := []string{op, id, word, n}
		if isExport {
			cells = cells[1:]
		}
		if !hasN {
			cells = cells[:len(cells)-1]
		}
		return strings.Join(cells, delimiter)
	}
	if kind == "csv" {
		if f.chance(4) {
			delimiter, number = ";", []string{"%d,5", "1.2%02d"}[f.IntN(2)]
			f.mayEnd = true
		}
		if f.chance(4) {
			text.WriteString("# a title\n")
		}
		text.WriteString(join("Op", "id", "text", "n") + "\n")
	}
	f.mayEnd = f.mayEnd || hasRareOddities || (kind == "dms" && !hasN)
	for range rows {
		op, id, word, n := []string{"I", "U", "D"}[f.IntN(3)], fmt.Sprint(f.IntN(5000)), "some words", fmt.Sprintf(number, f.IntN(100))
		if f.chance(1500) {
			word += letter
		}
		line := join(op, id, word, n)
		if kind == "ndjson" {
			line = "{" + join(`"Op":"`+op+`"`, `"id":`+id, `"text":"`+word+`"`, `"n":`+n) + "}"
		}
		switch {
		case hasBad && f.chance(400):
			line = []string{line + delimiter + "too" + delimiter + "many", "{}"}[f.IntN(2)]
		case hasRareOddities && f.chance(2000):
			line = []string{"Total,,5", `"a stray quote`, join("d", id, word, n), join(op, id, "\xe9 or é", n), join(op, id, "\"two\nlines\"", n)}[f.IntN(5)]
		}
		text.WriteString(line + "\n")
	}
	return text.String()
}

func TestABackfillOfAwkwardFilesEqualsASyncAndSeldomEndsEarly(t *testing.T) {
	tier.Slow(t)
	for seed := range cmp.Or(*backfillSeeds, tier.Rounds(t, 4, 10, 30)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			f := newAwkwardFolder(rand.New(rand.NewPCG(uint64(seed), 99)))
			w := newWorld(t, "sources: [{from: s3://in/t/, "+f.options+"}]")
			oracle := newWorld(t, w.Text)
			oracle.In = w.In
			for i, name := range f.names {
				w.Must(w.In.Put(t.Context(), "t/"+name, strings.NewReader(f.texts[i])))
			}
			report, err := oracle.Try(t.Context(), pipeline.Env{})
			w.Must(err)
			want := errors.Join(report.Errors()...)

			got := w.tryBackfill(t.Context(), nil, "t", 3+f.IntN(3))
			if f.mayEnd && errors.As(got, new(*source.UsageError)) { // in its first split, so there is no plan
				return
			}
			if isRefused := want != nil && !errors.Is(want, ingest.ErrRejected); isRefused {
				w.wantError(got, ingest.ErrBadInput)
				return
			}
			if got != nil && !errors.Is(got, ingest.ErrRejected) {
				t.Fatal(got)
			}
			w.equals(oracle, "t", "after the commit")
			if !f.mayEnd && strings.Contains(w.Logged.String(), "ended early") {
				t.Errorf("the backfill was cut:\n%s", &w.Logged)
			}
			w.Sync("t:up_to_date")
		})
	}
}

func TestABackfillTreatsTheRowsOfALaterPieceAsThoseOfTheWholeFile(t *testing.T) {
	tier.Slow(t)
	// newFile returns a folder whose file has 8000 rows and no line end after the last. Some of the rows lack their key.
	newFile := func(options string, badRows ...int) (*world, string) {
		rows := make([]string, 8000)
		for i := range rows {
			rows[i] = fmt.Sprint(i, ",some words,12")
		}
		for _, i := range badRows {
			rows[i] = ",no key,1"
		}
		path := filepath.Join(t.TempDir(), "a.csv")
		w := newWorld(t, fmt.Sprintf("sources: [{from: '%s', topic: t, key: id, %s}]", filepath.Dir(path), options))
		w.Must(os.WriteFile(path, []byte("id,text,n\n"+strings.Join(rows, "\n")), 0o600))
		return w, path
	}

	w, _ := newFile("rejects: bad", 7000)
	w.Must(w.tryBackfill(t.Context(), nil, "t", 4))
	if doubts := fmt.Sprint(w.Latest("t").Doubts); !strings.Contains(doubts, "a.csv: line 7002 ") {
		t.Errorf("the doubts are %s", doubts)
	}

	w, _ = newFile("", 7000)
	w.wantError(w.tryBackfill(t.Context(), nil, "t", 4), ingest.ErrBadInput)
	if !regexp.MustCompile(`split 4 of 4: \S+a.csv: line 7002: `).MatchString(w.Logged.String()) {
		t.Errorf("no warning names the row:\n%s", &w.Logged)
	}

	w, _ = newFile("rejects: bad, rejects-max: 2", 3000, 5000, 7000)
	w.wantError(w.tryBackfill(t.Context(), nil, "t", 4), backfill.ErrVoid)
	report, err := w.Try(t.Context(), pipeline.Env{})
	w.wantError(errors.Join(append(report.Errors(), err)...), ingest.ErrBadInput)
	w.Equal("the messages", w.messages("t"), 0)

	w, path := newFile("")
	w.Equal("the splits", w.Plan("t", 4).Splits, 4)
	w.Must(w.tryBackfill(t.Context(), nil, "t", 4))
	w.Equal("the backfill was cut", strings.Contains(w.Logged.String(), "early"), false)
	text, err := os.ReadFile(path)
	w.Must(errors.Join(err, os.WriteFile(path, append(text, "50\n8000,more,1\n"...), 0o600)))
	w.Sync("t:synced")
	w.Equal("the messages", w.messages("t"), 8002)
	w.Equal("the doubts", len(w.Latest("t").Doubts), 0)
}

// tryBackfill does all steps of a backfill, and returns the first error. A nil store is that of the world.
func (w *world) tryBackfill(ctx context.Context, store objstore.Store, topic string, tasks int) error {
	report, err := w.Try(ctx, pipeline.Env{Store: store, Only: topic, PlansBackfill: true, Tasks: tasks})
	if err := errors.Join(append(report.Errors(), err)...); err != nil {
		return err
	}
	p := *report.Results[0].Backfill
	for index := range 4 * p.Tasks {
		if err := w.TryTask(ctx, store, topic, p, index); err != nil {
			return err
		}
	}
	_, err = w.TryCommit(ctx, store, topic, p)
	return err
}

// traffic counts what goes through some stores.
type traffic struct {
	requests, listed, readBytes atomic.Int64
}

type countedStore struct {
	objstore.Store
	*traffic
}

func (s countedStore) Get(ctx context.Context, key string, most int64) ([]byte, error) {
	body, err := s.Store.Get(ctx, key, most)
	s.requests.Add(1)
	s.readBytes.Add(int64(len(body)))
	return body, err
}

func (s countedStore) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		for e, err := range s.Store.List(ctx, prefix, after) {
			s.listed.Add(1)
			if !yield(e, err) {
				return
			}
		}
	}
}

func TestEachStepOfABackfillOfManyFilesReadsOnlyWhatItNeeds(t *testing.T) {
	tier.Slow(t)
	const files, tasks = 3000, 4
	w := newWorld(t, "sources: [{from: 's3://in/', topic: t, key: id}]")
	for n := range files {
		w.write(fmt.Sprint(10000+n, ".ndjson"), fmt.Sprintf(`{"id":%d}|`, n))
	}
	p := w.Plan("t", tasks)
	measure := func(step func(pipeline.Env) error) (store, source *traffic) {
		store, source = new(traffic), new(traffic)
		bucket := func(context.Context, string) (objstore.Store, error) { return countedStore{w.In, source}, nil }
		w.Must(step(pipeline.Env{Store: countedStore{w.Store, store}, Bucket: bucket}))
		return store, source
	}
	task := func(index int) func(pipeline.Env) error {
		return func(counted pipeline.Env) error {
			f, env, err := w.Open(counted)
			w.Must(err)
			env.Bucket = counted.Bucket
			topic, err := manifest.Open(t.Context(), env.Store, "t", env.Topics)
			w.Must(err)
			b, err := f.OpenBackfill(t.Context(), env, topic, p.ID)
			w.Must(err)
			defer b.Close()
			_, err = b.Do(t.Context(), index)
			return err
		}
	}
	if store, source := measure(task(1)); source.listed.Load() == 0 || source.listed.Load() > files/tasks+20 || store.readBytes.Load() > 200*files/tasks {
		t.Errorf("an import task has listed %d files, and read %d bytes", source.listed.Load(), store.readBytes.Load())
	}
	w.Tasks("t", p, 0, 1)
	if store, _ := measure(task(2 * tasks)); store.readBytes.Load() > 200*files {
		t.Errorf("a resolve task has read %d bytes", store.readBytes.Load())
	}
	w.Tasks("t", p, 2, 3)
	w.Commit("t", p)

	// Without its first file the summary does not cover the folder, so the cycle looks up all others.
	var reads [2]int64
	for i := range reads {
		w.write(fmt.Sprint(20000+i, ".ndjson"), `{"id":1}|`)
		store, _ := measure(func(env pipeline.Env) error {
			_, err := w.Try(t.Context(), env)
			return err
		})
		reads[i] = store.requests.Load()
		w.Must(w.In.Delete(t.Context(), "10000.ndjson"))
	}
	if reads[0] > 40 || reads[1] > reads[0]+files/25 {
		t.Errorf("a cycle with a new file takes %d GETs, and one that looks up all files %d", reads[0], reads[1])
	}
}
