package reader

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// errKeyNotFound means that a key has no value in the compacted view.
var errKeyNotFound = errors.New("key not found")

func get() program.Command {
	return program.Command{
		Name:    "get",
		Usage:   "print the current value of keys",
		Args:    "TOPIC KEY...",
		Flags:   append(program.VersionFlags(), isolationFlag(), keyBase64Flag(), fieldsFlag(), typedFlag(), selectFlag()),
		Formats: []string{formatRaw},
		Detail: `Example:
  reader get orders customer-17 customer-18

Prints the latest message of each key, in the order given. If a key does not exist or was deleted,
the others are still printed, and the exit code is 3.

Keys match as they do in an import: 17 finds {"id":17}, and the fields of {"region":"eu","id":17}
can be in any order.`,
		Run: func(ctx context.Context, s *program.Session) error {
			o, err := options(s)
			if err != nil {
				return err
			}
			o.View = readerlib.ByKey
			var keys [][]byte
			for _, text := range s.Args[1:] {
				key, err := s.Key(text)
				if err != nil {
					return err
				}
				keys = append(keys, key)
			}
			plain, err := newMessagePrinter(s, o)
			if err != nil {
				return err
			}
			if plain.table != nil && len(keys) == 1 {
				plain.showWhole(s)
			}
			r, err := open(ctx, s, o)
			if err != nil {
				return err
			}
			found, err := r.getTyped(ctx, s, keys)
			damaged := errors.Is(err, segments.ErrCorrupt) || errors.Is(err, readerlib.ErrSnapshotExpired)
			if err != nil && !damaged {
				return err
			}
			var values []segments.Message
			var missing [][]byte
			var names []string // of these, as they were typed
			var failures program.Failures
			for i, key := range keys {
				var m segments.Message
				var ok bool
				if damaged { // perhaps only for one key, so read each key separately
					m, ok, err = r.Get(ctx, key)
				} else {
					m, ok = found[i].V, found[i].Valid
				}
				switch {
				case err != nil:
					failures.Add(fmt.Errorf("key %q: %w", s.Args[1+i], r.checkLost(ctx, err)))
				case !ok:
					missing = append(missing, key)
					names = append(names, fmt.Sprintf("%q", s.Args[1+i]))
				default:
					values = append(values, m)
				}
			}
			var out printer = plain
			if isTyped(s) {
				out, err = rowSource{source: r, options: o, preview: func(do func(*segments.Message)) error {
					for i := range values {
						do(&values[i])
					}
					return nil
				}}.printer(ctx, s)
				if err != nil {
					return err
				}
			}
			for i := range values {
				if err := out.print(&values[i]); err != nil {
					return err
				}
			}
			if err := out.close(); err != nil {
				return err
			}
			if missing != nil {
				r.warnOfShape(ctx, s, missing...)
				failures.Add(program.Missing(fmt.Errorf("topic %q: %w: %s", s.Args[0], errKeyNotFound, strings.Join(names, ", "))))
			}
			return failures.Err()
		},
	}
}
