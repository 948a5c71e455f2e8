package jobs

import (
	"context"
	"errors"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An editor or a spreadsheet adds quotes, blanks and empty cells to the lines of a list, so the line "ann "
// usually means the key "ann". But "ann " can also be a key itself, and then "ann" is another customer. A line is
// therefore cleaned only if no place of any topic of the erasure has it as it is written.

// FindLiteralKeys notes which lines of a list are keys of a topic as they are written. Call it for all
// topics before the first Erase with the list.
func (j *Runner) FindLiteralKeys(ctx context.Context, t *manifest.Topic, l *KeyList, survey *erase.Survey) error {
	speller := speller{topic: t, log: j.log()}
	if err := speller.load(ctx); err != nil {
		return err
	}
	listed, err := l.keysIn(ctx, &speller)
	if errors.Is(err, ErrKeyList) {
		return nil // Erase reports it
	}
	if err != nil {
		return err
	}
	var written []typedKey
	for _, k := range listed {
		if literal := speller.key(k.text); len(literal.meanings) < len(k.meanings) && !l.isLiteral(k.text) {
			written = append(written, literal)
		}
	}
	if len(written) == 0 {
		return nil
	}
	s, done, err := j.eraseSettings(ctx, t, survey)
	if err != nil {
		return err
	}
	defer done()
	isFound, err := erase.KnownAnywhere(ctx, t, meaningsOf(written), s)
	if err != nil {
		return err
	}
	for _, k := range written {
		for _, key := range k.meanings {
			if isFound(key) {
				l.literal[string(k.text)] = true
			}
		}
	}
	return nil
}

// TakeLiterally stops the cleaning of all lines. It is for a caller that cannot search one of its topics.
func (l *KeyList) TakeLiterally() { l.isAllLiteral = true }

func (l *KeyList) isLiteral(line []byte) bool { return l.isAllLiteral || l.literal[string(line)] }
