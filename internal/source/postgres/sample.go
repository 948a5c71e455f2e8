package postgres

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/source"
)

// Sample implements source.Sampler. It answers from the catalog, so it creates no slot.
func (t *table) Sample(context.Context, *source.Job, int) (source.Sample, error) {
	return source.Sample{IsDeclared: true, PrimaryKey: t.definition.Key}, t.refusal()
}
