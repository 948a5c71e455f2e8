package manifest

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// maxManifestBytes bounds a manifest and a node of its lists.
const maxManifestBytes = 8 << 20

// wireManifest is a manifest as JSON.
type wireManifest struct {
	wireSettings
	wireContent
}

// wireContent is embedded, so that wireSettings hides the settings of Manifest.
type wireContent struct {
	Manifest
	lists
}

// wireSettings is the part of an object that has settings, and the features that the object needs.
type wireSettings struct {
	required
	Settings storedSettings `json:"settings"`
}

func (w *wireSettings) hasSkipped() bool { return w.Settings.hasSkipped }

// encode gives the bytes of m. The new nodes of its lists must be stored before.
func encode(m *Manifest) ([]byte, error) {
	wire := wireManifest{m.wireSettings(), wireContent{*m, m.lists}}
	body, err := sealWith(wire, wire.wireSettings.required, m.unknown)
	if err == nil && len(body) > maxManifestBytes {
		err = fmt.Errorf("manifest of %d bytes, want at most %d", len(body), maxManifestBytes)
	}
	return body, err
}

func (m *Manifest) wireSettings() wireSettings {
	return wireSettings{m.usedFeatures(), storedSettings{known: m.Settings}}
}

// decode reads a manifest, and checks all that is in it.
func decode(body []byte) (*Manifest, error) {
	var wire wireManifest
	rest, err := unsealKnown(body, &wire)
	if err == nil {
		err = checkFeatures("readers", wire.Readers)
	}
	if err != nil {
		return nil, err
	}
	m := &wire.Manifest
	m.Settings, m.required, m.lists, m.unknown = wire.Settings.known, wire.required, wire.lists, rest
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("%w: %w", segments.ErrCorrupt, err)
	}
	return m, nil
}

// checkDigest compares bytes that were read with what a manifest says of them.
func checkDigest(object string, body []byte, want string) error {
	sum := sha256.Sum256(body)
	if got := hex.EncodeToString(sum[:]); got != want {
		return &segments.CorruptError{Object: object, Batch: -1, Err: fmt.Errorf("SHA-256 is %s, want %s", got, want)}
	}
	return nil
}

// The formats of what this package writes. They differ only in that an object of featureFormat names
// features (see features.go): release 0.2.0 ignores their names, and refuses the number as newer.
const (
	plainFormat   = 1
	featureFormat = 2
)

// maxObjectBytes bounds the sealed objects. The largest ones are checkpoints:
// the deletion vectors of a task have at most an eighth of a byte for each row.
const maxObjectBytes = 512 << 20

var errSeal = errors.New("its bytes do not match its seal")

const sealStart = `,"sha256":"`

// sealBytes is the length of a seal, up to the end of the object.
const sealBytes = len(sealStart) + 2*sha256.Size + len(`"}`)

// seal gives v, a struct, as a JSON object with a format version and a digest of
// the bytes before it:
//
//	{"format":1, ... ,"sha256":"<64 digits>"}
//
// The digest finds damage: a digit that has changed in a number is still a
// number. It does not protect from writers that seal what they like.
func seal(v any) ([]byte, error) { return sealWith(v, required{}, nil) }

// sealWith is seal for a v that names the features r, and that had unknown members when it was read.
func sealWith(v any, r required, rest unknown) ([]byte, error) {
	members, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	members = rest.restore("", members)
	body := fmt.Appendf(nil, `{"format":%d`, r.format())
	if len(members) > len("{}") {
		body = append(body, ',')
	}
	body = addSeal(append(body, members[1:]...))
	if len(body) > maxObjectBytes {
		return nil, fmt.Errorf("object of %d bytes, want at most %d", len(body), maxObjectBytes)
	}
	return body, nil
}

// addSeal adds the digest to a JSON object.
func addSeal(object []byte) []byte {
	sum := sha256.Sum256(object)
	return fmt.Appendf(object[:len(object)-1], `%s%x"}`, sealStart, sum)
}

// unseal reads what seal gave into v. What a newer program has written is
// ErrUnsupported, however that one seals.
func unseal(body []byte, v any) error {
	if err := checkSeal(body); err != nil {
		return err
	}
	return asCorrupt(json.Unmarshal(body, v))
}

// unsealKnown is unseal, and returns the members that v has no field for.
func unsealKnown[T any](body []byte, v *T) (unknown, error) {
	if err := checkSeal(body); err != nil {
		return nil, err
	}
	_, members, _ := bytes.Cut(body[:len(body)-sealBytes], []byte(",")) // after the format
	rest, err := readKnown(slices.Concat([]byte("{"), members, []byte("}")), "", v)
	return rest, asCorrupt(err)
}

// checkSeal returns nil if body is whole, and this program can read it.
func checkSeal(body []byte) error {
	var format int // the first member of each object, in all versions
	if _, err := fmt.Sscanf(string(body[:min(len(body), 32)]), `{"format":%d`, &format); err != nil {
		return fmt.Errorf("%w: it does not begin with its format", segments.ErrCorrupt)
	}
	if format > featureFormat {
		return fmt.Errorf("format %d, this program knows %d: %w", format, featureFormat, ErrUnsupported)
	}
	if format < plainFormat || !matchesSeal(body) {
		return asCorrupt(errSeal)
	}
	if format == plainFormat {
		return nil
	}
	// The features come first: an unknown one may give any other member another form.
	r, err := readRequired(body)
	if err != nil || r.format() != format {
		return fmt.Errorf("format %d without the names of its features: %w", format, ErrUnsupported)
	}
	return checkFeatures("readers", r.Readers)
}

// matchesSeal reports whether body ends with what addSeal would add to the bytes before.
func matchesSeal(body []byte) bool {
	n := len(body) - sealBytes
	if n < 1 {
		return false
	}
	digest := sha256.New()
	digest.Write(body[:n])
	digest.Write([]byte("}"))
	return string(body[n:]) == sealStart+hex.EncodeToString(digest.Sum(nil))+`"}`
}

// readRequired returns the features that a sealed object names. They are usually its first members, and then the rest is not parsed.
func readRequired(body []byte) (r required, _ error) {
	if last := bytes.LastIndex(body, []byte(`_required"`)); last >= 0 {
		end := last + bytes.IndexByte(body[last:], ']') + 1
		if json.Unmarshal(slices.Concat(body[:end], []byte("}")), &r) == nil {
			return r, nil
		}
	}
	var ofWhole required
	err := json.Unmarshal(body, &ofWhole)
	return ofWhole, err
}

// asCorrupt makes an ErrCorrupt of an error about the content of an object, unless it is ErrUnsupported.
func asCorrupt(err error) error {
	if err == nil || errors.Is(err, ErrUnsupported) {
		return err
	}
	return fmt.Errorf("%w: %w", segments.ErrCorrupt, err)
}
