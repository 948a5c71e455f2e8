package cursor

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
)

// appliedChain returns the aliases and defaults of Avro that the topic has given to a record of the same schema at the same position.
func (p *positions) appliedChain(ctx context.Context, rec *appender.Record) (evolution.Chain, error) {
	own := record.NotesOf(rec).Schema
	if own == nil {
		return nil, nil
	}
	if p.memory == nil {
		memory, err := reading.Of(ctx, p.run.Version())
		if err != nil {
			return nil, err
		}
		p.memory = &memory
	}
	return p.memory.Resolutions.At(own.Digest, rec.ID.V), nil
}
