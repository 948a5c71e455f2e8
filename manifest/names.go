package manifest

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// maxName is the longest name of a topic, a tag or a group, in bytes.
const maxName = 512

// CheckName returns an ErrTopicName unless name can be the name of a topic, a tag
// or a group: 1 to 512 bytes of UTF-8 without NUL.
func CheckName(name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%w: it is empty", ErrTopicName)
	case len(name) > maxName:
		return fmt.Errorf("%w: it has %d bytes, want at most %d", ErrTopicName, len(name), maxName)
	case !utf8.ValidString(name):
		return fmt.Errorf("%w: %q is not UTF-8", ErrTopicName, name)
	case strings.ContainsRune(name, 0):
		return fmt.Errorf("%w: %q has a NUL byte", ErrTopicName, name)
	}
	return nil
}

// maxEscaped is the longest escaped name. File systems allow 255 bytes.
const maxEscaped = 200

// EscapeName makes one path element of a name. Letters, digits, _ and - stay, and
// so does a dot that is not the first byte. Any other byte becomes = and two
// hexadecimal digits. Of a name that is too long then, the beginning stays, with
// "==", which no escape has, and a digest of the name.
func EscapeName(name string) string {
	var b strings.Builder
	for i := range len(name) {
		switch c := name[i]; {
		case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9', c == '_', c == '-', c == '.' && i > 0:
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, "=%02X", c)
		}
	}
	if b.Len() <= maxEscaped {
		return b.String()
	}
	sum := sha256.Sum256([]byte(name))
	return b.String()[:maxEscaped/2] + "==" + hex.EncodeToString(sum[:])
}

// unescapeName gives back a name, unless it was too long to be kept whole.
func unescapeName(element string) (name string, ok bool) {
	var b strings.Builder
	for i := 0; i < len(element); i++ {
		c := element[i]
		if c == '=' {
			if i+2 >= len(element) {
				return "", false
			}
			n, err := strconv.ParseUint(element[i+1:i+3], 16, 8)
			if err != nil {
				return "", false
			}
			c, i = byte(n), i+2
		}
		b.WriteByte(c)
	}
	return b.String(), EscapeName(b.String()) == element
}

// wireName is the body of an object in the chain of a topic's name. Objects with
// an even number give the name to a topic, and those with an odd one take it away.
// So of two creates of one name one succeeds, and a deleted name can be used again.
type wireName struct {
	required
	named
	Topic  TopicID `json:"topic"`
	Secret []byte  `json:"digest_secret,omitempty"` // of the digests of its keys
}

// isFree reports whether a name can be given to a topic by object n of its chain.
func isFree(n uint64) bool { return n%2 == 0 }

func nameChain(s objstore.Store, name string, env Env) chain {
	return chain{s, env.Pause, "topics/" + EscapeName(name) + "/"}
}

// findTopic looks a name up. Its error is ErrTopicName, ErrTopicNotFound, the store's, or ErrUpgrade
// with what it found. slot is the number of the object that gives the name to the topic.
func findTopic(ctx context.Context, s objstore.Store, name string, env Env) (slot uint64, found wireName, err error) {
	if err := CheckName(name); err != nil {
		return 0, found, err
	}
	c := nameChain(s, name, env)
	// Most names have had one topic, so its object is read during the listing.
	var first wireName
	var firstErr error
	var reading sync.WaitGroup
	reading.Go(func() { _, first, firstErr = readName(ctx, c, name, link{Entry: objstore.Entry{Key: c.key(0)}}) })
	links, err := c.list(ctx, 0)
	reading.Wait()
	if err != nil {
		return 0, found, fmt.Errorf("look up topic %q: %w", name, err)
	}
	if len(links) == 1 && links[0].n == 0 && !errors.Is(firstErr, objstore.ErrNotFound) {
		return 0, first, firstErr
	}
	if len(links) == 0 || isFree(links[len(links)-1].n+1) {
		return 0, found, errNoTopic(name)
	}
	return readName(ctx, c, name, links[len(links)-1])
}

// readName is findTopic for the object that gives the name to the topic.
func readName(ctx context.Context, c chain, name string, last link) (slot uint64, found wireName, err error) {
	err = c.read(ctx, last, &found)
	switch {
	case err != nil:
	case objstore.CheckKey(string(found.Topic)) != nil || strings.Contains(string(found.Topic), "/"):
		err = fmt.Errorf("%s: %w: bad id %q", last.Key, segments.ErrCorrupt, found.Topic)
	case found.Secret == nil:
		return last.n, found, fmt.Errorf("topic %q: %w", name, ErrUpgrade)
	case len(found.Secret) != segments.SecretBytes:
		err = fmt.Errorf("%s: %w: a digest secret of %d bytes", last.Key, segments.ErrCorrupt, len(found.Secret))
	}
	if err != nil {
		return 0, found, fmt.Errorf("look up topic %q: %w", name, err)
	}
	return last.n, found, nil
}

// errNoTopic says that no topic has a name.
func errNoTopic(name string) error { return fmt.Errorf("topic %q: %w", name, ErrTopicNotFound) }

// Names yields the names of all topics, in bytewise order. It costs a LIST for
// each thousand names ever used, and a GET for each name that is longer than a
// path element.
func Names(ctx context.Context, s objstore.Store) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		names, err := listNames(ctx, s)
		if err != nil {
			yield("", err)
			return
		}
		for _, name := range slices.Sorted(maps.Keys(names)) {
			if !yield(name, nil) {
				return
			}
		}
	}
}

// listNames returns the names of all topics, each with the object that gives it to its topic.
func listNames(ctx context.Context, s objstore.Store) (map[string]link, error) {
	c := chain{store: s, folder: "topics/"}
	links, err := c.list(ctx, 0)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	names := make(map[string]link)
	for _, last := range ends(links) {
		if isFree(last.n + 1) {
			continue
		}
		name, whole := unescapeName(strings.Trim(strings.TrimPrefix(last.folder(), c.folder), "/"))
		if !whole {
			var w wireName
			if err := c.read(ctx, last, &w); err != nil {
				return nil, fmt.Errorf("list topics: %w", err)
			}
			name = w.Name
		}
		names[name] = last
	}
	return names, nil
}
