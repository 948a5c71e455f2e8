package audit

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/source"
)

// secondCount has the rows that the source counts by itself, and that the import for the comparison cannot account for. That import has
// the code of the first one, so whatever the topic has lost, it loses too.
type secondCount struct {
	missing, extra int64
	text           string // describes the first case
}

// addFile is source.Env.Miscounted.
func (s *secondCount) addFile(name string, has, accounted int64) {
	s.add(has-accounted, fmt.Sprintf("%s has at least %d records, and an import stores, skips or rejects %d", name, has, accounted))
}

// addTable compares a table with the number of its rows that were compared, erased or rejected.
func (s *secondCount) addTable(ctx context.Context, table source.Counter, accounted int64) error {
	has, err := table.CountRows(ctx)
	if err == nil && has != accounted {
		s.add(has-accounted, fmt.Sprintf("the source counts %d rows, and an import accounts for %d", has, accounted))
	}
	return err
}

func (s *secondCount) add(lost int64, text string) {
	s.missing += max(lost, 0)
	s.extra += max(-lost, 0)
	s.text = cmp.Or(s.text, text)
}

func (s *secondCount) addTo(d *Differences) {
	d.Missing += s.missing
	d.Extra += s.extra
	d.Miscount = s.text
}
