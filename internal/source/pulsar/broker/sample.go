package broker

import (
	"context"
	"io"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Sample implements source.Sampler. Like a dry run, it creates no durable subscription.
func (t *topic) Sample(ctx context.Context, job *source.Job, limit int) (sample source.Sample, _ error) {
	p, err := t.load(ctx, job, nil)
	if err != nil {
		return sample, explain(err)
	}
	defer p.close()
	schemas := t.schemas(ctx, job, p, func(text string) { sample.Warnings = append(sample.Warnings, text) })
	for _, partition := range p.partitions {
		if err := samplePartition(ctx, job, partition, &format.PulsarEntries{Schema: schemas}, &sample, limit/len(p.partitions)+1); err != nil {
			return sample, explain(err)
		}
	}
	return sample, nil
}

func samplePartition(ctx context.Context, job *source.Job, p *partition, entries *format.PulsarEntries, sample *source.Sample, limit int) error {
	p.isDryRun, p.doubt = true, func(manifest.Doubt) {}
	if err := p.open(ctx); err != nil {
		return err
	}
	decoder, err := job.OpenSample(ctx, entries, liveFormat(job.Format))
	if err != nil {
		return err
	}
	defer decoder.Close()
	l := lane{partition: p}
	hasEntry := false
	return sample.Read(job, limit, func(rec *format.Record) (err error) {
		for {
			if hasEntry {
				if err := decoder.Next(rec); err != io.EOF {
					return err
				}
			}
			l.entry, err = l.next(ctx)
			if err != nil {
				return err
			}
			entries.Set(0, l.entry.At, l.entry.Data, segments.None)
			l.moveTo(l.entry.At, l.entry.At.NextEntry())
			hasEntry = true
		}
	})
}
