package mapping_test

import (
	"cmp"
	"errors"
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
)

// options are rules as a user writes them.
type options struct {
	key, value            string
	eventTime, timeFormat string
	deleteWhen            []string
}

func (o options) rules(t testing.TB) mapping.Rules {
	t.Helper()
	rules := mapping.Rules{TimeFormat: o.timeFormat}
	var errs [4]error
	rules.Key, errs[0] = mapping.ParseKey(o.key)
	rules.Value, errs[1] = mapping.ParsePath(cmp.Or(o.value, "."))
	rules.DeleteWhen, errs[2] = mapping.ParseConditions(o.deleteWhen)
	if o.eventTime != "" {
		rules.EventTime, errs[3] = mapping.ParsePath(o.eventTime)
	}
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	return rules
}

// apply returns what becomes of a row that is the only one of its input.
func (o options) apply(t testing.TB, row string) *mapping.Result {
	t.Helper()
	return mapping.NewValues(o.rules(t)).Map([]byte(row))
}

// These stand in tables for a result that has no bytes to compare.
const (
	badRecord = "(bad record)"
	null      = "(null)"
)

// show returns one part of a result.
func show(r *mapping.Result, part []byte) string {
	switch {
	case r.Err != nil:
		return badRecord
	case part == nil:
		return null
	}
	return string(part)
}

func showTime(r *mapping.Result) string {
	if !r.EventTime.Valid {
		return show(r, nil)
	}
	return show(r, fmt.Appendf(nil, "%d", r.EventTime.V))
}
