package console

import (
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
)

// RequestCost is what the requests of a topic's cycles cost. Idle cycles leave no record, so it is a lower bound.
type RequestCost struct {
	Requests int64 `json:"requests"`
	Seconds  int64 `json:"seconds"` // in which they were made

	// Dollars is for a month at that rate. It is missing until a whole day was seen.
	Dollars *float64 `json:"dollars,omitempty"`
}

const month = 30 * 24 * time.Hour

// requestCostOf returns nil unless a sync has recorded requests.
func (c *Console) requestCostOf(u lag.Usage) *RequestCost {
	if u.Since.IsZero() {
		return nil
	}
	seen := max(0, c.Now().Sub(u.Since))
	cost := &RequestCost{Requests: u.Gets + u.Puts, Seconds: int64(seen.Seconds())}
	if seen >= 24*time.Hour {
		cost.Dollars = new(c.RequestPrice(u.Gets, u.Puts) * float64(month) / float64(seen))
	}
	return cost
}
