package repair_test

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

func TestARepairAsksAboutAnEditWhileItReadsAnExport(t *testing.T) {
	w := pipelinetest.NewWorld(t, "sources: [{from: 's3://in/export.ndjson', topic: t, key: id, snapshot: true}]")
	export := func(text string) {
		w.Must(cmp.Or(w.In.Delete(w.Context(), "export.ndjson"), w.In.Put(w.Context(), "export.ndjson", strings.NewReader(text))))
	}
	export("{\"id\":1,\"n\":1}\n")
	w.Sync("t:synced")
	export("{\"id\":1,\"n\":1}\n{\"id\":2,\"n\":2}\n")

	edit := sync.OnceFunc(func() { w.ImportByHand("t", []string{`{"id":1,"n":9}`}) })
	in := fault.New(w.In, func(op fault.Op) fault.Fault {
		if op.Verb != fault.List {
			edit()
		}
		return fault.None
	})
	declined := errors.New("no")
	result, questions := w.Repair(pipeline.Env{Bucket: func(context.Context, string) (objstore.Store, error) { return in, nil }}, "t", declined)
	w.Equal("the refusal and its questions", []any{errors.Is(result.Err, declined), len(questions)}, []any{true, 1})
	w.Equal("its table", w.TableRows("t"), "[map[_key:1 id:1 n:9]]")
}
