package compact

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/util/blocking"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// keysToErase reads the keys of the flags, and the list of --keys-from, which is nil if there is none.
func keysToErase(ctx context.Context, s *program.Session) (keys [][]byte, list *jobs.KeyList, err error) {
	texts, name := s.Flags.StringSlice("key"), s.Flags.String("keys-from")
	if s.Flags.IsSet("key-column") && (name == "" || s.Flags.Bool("key-base64")) {
		return nil, nil, program.Usagef("--key-column needs --keys-from, and does not work with --key-base64")
	}
	if name != "" {
		if list, err = blocking.Call(ctx, func() (*jobs.KeyList, error) { return readKeyList(s, name) }); err != nil {
			return nil, nil, err
		}
	}
	if list != nil && (s.Flags.Bool("key-base64") || len(list.Lines()) == 0) {
		for _, line := range list.Lines() {
			texts = append(texts, string(line))
		}
		list = nil
	}
	if len(texts) == 0 && list == nil {
		return nil, nil, program.Usagef("no key is given").WithHint("use --key KEY, or --keys-from FILE")
	}
	for _, text := range texts {
		if text == "" && !s.Flags.Bool("key-base64") {
			return nil, nil, program.Usagef("a key is empty").WithHint("is a variable not set? Nothing was erased. To erase the empty key, add --key-base64")
		}
		key, err := s.Key(text)
		if err != nil {
			return nil, nil, program.Usagef("%w", err).WithHint("nothing was erased")
		}
		keys = append(keys, key)
	}
	return keys, list, nil
}

func readKeyList(s *program.Session, name string) (*jobs.KeyList, error) {
	in := s.In
	if name != "-" {
		f, err := openFile(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		in = f
	}
	body, err := io.ReadAll(in)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	list, err := jobs.ParseKeyList(body, s.Flags.String("key-column"))
	if err != nil {
		return nil, program.Usagef("%s: %w", name, err).WithHint("nothing was erased")
	}
	return list, nil
}

// findLiteralKeys finds the lines of the list that are keys as they are written, in any of the topics.
func findLiteralKeys(ctx context.Context, s *program.Session, j *jobs.Runner, store objstore.Store, names []string, o jobs.EraseOptions) error {
	if o.List == nil {
		return nil
	}
	for _, name := range names {
		t, err := s.TopicIn(ctx, store, name)
		if err == nil {
			err = j.FindLiteralKeys(ctx, t, o.List, o.Survey)
		}
		if err != nil && !errors.Is(err, manifest.ErrTopicNotFound) {
			o.List.TakeLiterally()
			return fmt.Errorf("look up the listed keys in topic %q, so quotes and blanks around them were not removed: %w", name, err)
		}
	}
	return nil
}

// openFile opens a file that a flag names.
func openFile(name string) (*os.File, error) {
	f, err := os.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		err = program.Missing(err)
	}
	return f, err
}
