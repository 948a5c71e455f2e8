package compact

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

func priceFileFlag() cli.Flag {
	return program.FlagGroup(program.RareOptions, stringFlag("price-file", "deprecated: as --price, with the prices of this JSON file; see docs/reference/upgrading.md"))[0]
}

type deprecatedPrice struct {
	Seconds   float64             `json:"seconds,omitempty"` // if one thing is done after the other
	Rates     *rates              `json:"rates,omitempty"`
	RatesFrom string              `json:"rates_from,omitempty"`
	Before    compactor.Footprint `json:"before"`
	After     compactor.Footprint `json:"after,omitzero"`
}

// priceFile is the file of --price-file. What it leaves out is free.
type priceFile struct {
	Name    string  `json:"name"`
	Gets    float64 `json:"dollars_per_1000_gets"`
	Puts    float64 `json:"dollars_per_1000_puts"`
	Read    float64 `json:"dollars_per_gib_read"`
	Written float64 `json:"dollars_per_gib_written"`
	Rates   *rates  `json:"rates"` // nil: they are measured
}

// rates are what one process gets done.
type rates struct {
	Requests float64 `json:"requests_per_second"`
	Read     float64 `json:"bytes_read_per_second"`
	Written  float64 `json:"bytes_written_per_second"`
}

// readPriceFile returns nil without --price-file.
func readPriceFile(s *program.Session) (*priceFile, error) {
	name := s.Flags.String("price-file")
	if name == "" {
		return nil, nil
	}
	in, err := openFile(name)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	p, d := new(priceFile), json.NewDecoder(io.LimitReader(in, 1<<20))
	d.DisallowUnknownFields() // a mistyped name would make something free
	switch err := d.Decode(p); {
	case err != nil:
		return nil, program.Usagef("%s: read prices: %w", name, err)
	case min(p.Gets, p.Puts, p.Read, p.Written) < 0:
		return nil, program.Usagef("%s: a price is below 0", name)
	case p.Rates != nil && min(p.Rates.Requests, p.Rates.Read, p.Rates.Written) <= 0:
		return nil, program.Usagef("%s: a rate is missing, or not above 0", name)
	}
	return p, nil
}

// addDeprecatedPrice applies the prices of a file, which can be nil, and adds the time that the plan takes.
func (a *planAnswer) addDeprecatedPrice(ctx context.Context, s *program.Session, f *priceFile) {
	p, c := a.Price, a.Cost
	if f != nil {
		p.Prices, p.Rates = f.Name, f.Rates
		p.Dollars = rounded((float64(c.Gets)*f.Gets+float64(c.Puts)*f.Puts)/1000 + (float64(c.ReadBytes)*f.Read+float64(c.WriteBytes)*f.Written)/(1<<30))
	}
	from := "the price file"
	if p.Rates == nil && s.JSON() {
		var err error
		if p.Rates, err = a.measureRates(ctx); err != nil {
			s.Log.Info("the speed of the store is not known", "err", err)
		}
		from = "measured now, from this machine"
	}
	if r := p.Rates; r != nil {
		p.Seconds, p.RatesFrom = float64(c.Requests())/r.Requests+float64(c.ReadBytes)/r.Read+float64(c.WriteBytes)/r.Written, from
	}
}

// measureRates reads the first rows of the largest original that the plan folds, and makes a segment of them.
// It stores nothing: sending counts as fast as reading. Without an original, it returns nil.
func (a *planAnswer) measureRates(ctx context.Context) (*rates, error) {
	originals, err := manifest.Collect(a.from.Originals(ctx, a.Range()))
	originals = slices.DeleteFunc(originals, func(s *manifest.Segment) bool { return s.Object == "" })
	if err != nil || len(originals) == 0 || len(a.Inputs) == 0 {
		return nil, err
	}
	sample := slices.MaxFunc(originals, func(a, b *manifest.Segment) int { return cmp.Compare(a.Info.Bytes, b.Info.Bytes) })
	last := time.Now()
	lap := func() float64 {
		took := max(time.Since(last), time.Microsecond)
		last = time.Now()
		return took.Seconds()
	}
	f, err := a.topic.OpenSegment(ctx, sample) // one request
	if err != nil {
		return nil, err
	}
	request := lap()
	var list []segments.Message
	for rows, err := range f.Scan(ctx, []int{0, 1, 2, 3}[:min(4, len(f.Blocks()))], segments.All) {
		if err != nil {
			return nil, err
		}
		for i := range rows.Len() {
			list = append(list, rows.Message(i).Clone())
		}
	}
	read := lap()
	w := segments.NewWriter(a.topic.SegmentWriter(a.from.Settings, ""), a.topic.Hasher())
	for i := range list {
		if err := w.Append(&list[i]); err != nil {
			return nil, err
		}
	}
	if _, err := w.Seal(sample.Range); err != nil {
		return nil, err
	}
	n := float64(sample.Info.Bytes) * float64(len(list)) / float64(sample.Info.Counts.Rows())
	return &rates{1 / request, n / read, n / (read + lap())}, nil
}
