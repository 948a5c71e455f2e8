package ledgerfold

import (
	"context"

	"github.com/ledgerfold/ledgerfold/scan"
)

// Scan prepares a scan for analytics: some columns of the latest values, of the log or of an earlier state, as Arrow batches or
// Go structs. Package scan has the options. A program that only reads can use that package alone, and is then much smaller.
func (t *Topic) Scan(ctx context.Context, options ...scan.Option) (*scan.Scan, error) {
	return scan.Of(t.topic).Scan(ctx, options...)
}

// ScanSplit prepares the scan of a part that Scan.Splits has made, in this or another process.
func (t *Topic) ScanSplit(ctx context.Context, split scan.Split) (*scan.Scan, error) {
	return scan.Of(t.topic).ScanSplit(ctx, split)
}
