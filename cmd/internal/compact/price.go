package compact

import (
	"fmt"
	"strconv"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/compactor"
)

// Prices of S3 Standard in most regions, in dollars: for a request, and for a GiB that is stored for a
// month. To transfer bytes costs nothing within a region.
const (
	priceName   = "S3 Standard, within a region"
	perGet      = 0.0004 / 1000
	perPut      = 0.005 / 1000
	perGiBMonth = 0.023
)

// monthlyPrice is what it costs to store some bytes for a month.
func monthlyPrice(bytes int64) float64 { return rounded(float64(bytes) / (1 << 30) * perGiBMonth) }

// requestPrice is what some requests cost.
func requestPrice(gets, puts int64) float64 {
	return rounded(float64(gets)*perGet + float64(puts)*perPut)
}

// price is the highest possible cost of a plan.
type price struct {
	Prices   string `json:"prices"`
	Requests int64  `json:"requests"`
	compactor.Cost
	Dollars float64 `json:"dollars"`
	deprecatedPrice
}

func priceOf(c compactor.Cost) *price {
	return &price{Prices: priceName, Requests: c.Requests(), Cost: c, Dollars: requestPrice(c.Gets, c.Puts)}
}

// rounded returns x with six digits, for JSON.
func rounded(x float64) float64 {
	x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'g', 6, 64), 64) // FormatFloat returns a valid number
	return x
}

func (p *price) list(l *output.List) {
	l.Add("requests, at most", fmt.Sprintf("%s (%s to read, %s to write)", humanize.Comma(p.Requests), humanize.Comma(p.Gets), humanize.Comma(p.Puts)))
	l.Add("bytes read, at most", humanize.IBytes(uint64(p.ReadBytes)))
	l.Add("bytes written, at most", humanize.IBytes(uint64(p.WriteBytes)))
	l.Add("dollars, at most", fmt.Sprintf("%.6f (%s)", p.Dollars, p.Prices))
}
