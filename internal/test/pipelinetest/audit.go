package pipelinetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
)

// Audit audits the table of a topic.
func (w *World) Audit(topic string) pipeline.Audited { return w.AuditWith(pipeline.Env{}, topic) }

// AuditWith is Audit with an Env, as for Try.
func (w *World) AuditWith(env pipeline.Env, topic string) (a pipeline.Audited) {
	w.Helper()
	f, env, err := w.Open(env)
	w.Must(err)
	w.Must(f.Audit(w.Context(), env, topic, func(one pipeline.Audited) { a = one }))
	return a
}

// Audits checks what an audit compares with, and the examples that it finds.
func (w *World) Audits(topic, against, want string) pipeline.Audited {
	w.Helper()
	a := w.Audit(topic)
	var found []string
	for _, e := range a.Examples {
		found = append(found, strings.TrimSpace(e.Kind+" "+e.Key+" "+strings.Join(e.Columns, " ")))
	}
	slices.Sort(found)
	w.Equal(fmt.Sprintf("the audit %+v", a), []any{a.Against, strings.Join(found, ", "), errors.Is(a.Err, audit.ErrDifferent), a.Err != nil}, []any{against, want, want != "", want != ""})
	return a
}
