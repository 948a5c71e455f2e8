package kafka

import (
	"context"
	"io"
)

// Peek returns the record batches of a partition from its oldest offset to an end of Ends, in the format
// format.KafkaLog. They include aborted transactions. Peek joins no group and commits no offset. The caller closes the
// reader, which fetches as it is read. Errors are those of Connect.
func (c *Client) Peek(ctx context.Context, partition int32, end End) (io.ReadCloser, error) {
	starts, err := c.offsets(ctx, c.admin.ListStartOffsets)
	if err != nil {
		return nil, err
	}
	return c.partition(partition).open(ctx, starts[partition].Offset, end.Stable), nil
}
