package delta

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

// Vectors is an object with the deletion vectors of a commit:
//
//	1                             version, one byte
//	size magic bitmap checksum    for each vector
//
// Numbers are big-endian but for the magic number and the bitmap.
type Vectors struct {
	uuid [16]byte
	body bytes.Buffer
}

const vectorMagic = 1681511377

// NewVectors returns an object without vectors. id must be a new one.
func NewVectors(id string) *Vectors {
	v := new(Vectors)
	sum := sha256.Sum256([]byte(id))
	copy(v.uuid[:], sum[:])
	v.body.WriteByte(1)
	return v
}

// NewVectors returns an object without vectors for a commit after s. Its name shows that it belongs to this
// table and to which version, so it is collected also if the commit is never made. id must be a new one.
//
// The name is a UUID of version 8, whose layout is free:
//
//	6 bytes    version of the table that the commit would make
//	5 bytes    the digit 8, and random bits
//	5 bytes    checksum
func (s *State) NewVectors(id string) *Vectors {
	v := NewVectors(id)
	copy(v.uuid[:6], binary.BigEndian.AppendUint64(nil, uint64(s.Version+1))[2:])
	v.uuid[6] = 0x80 | v.uuid[6]&0x0f
	s.sign(v.uuid[:], versionedSalt)
	v.body.Grow(s.likelyVectorBytes())
	return v
}

// likelyVectorBytes guesses the size of the next object. A few changes at random keys touch nearly all files of a small table.
func (s *State) likelyVectorBytes() int {
	const most = 1 << 20
	var sum int
	for _, f := range s.Files {
		if f.Vector != nil {
			sum += max(0, int(f.Vector.Bytes))
		}
	}
	return min(sum+sum/8, most)
}

// The salts of checksums. Release 0.3.0 and earlier wrote names without a version.
const versionedSalt, unversionedSalt = " versioned", ""

// sign makes the end of a UUID a checksum of its beginning and of the id of the table.
func (s *State) sign(uuid []byte, salt string) {
	const signed = 11 // bytes
	if s.metadata != nil {
		sum := sha256.Sum256(append([]byte(s.metadata.ID+salt), uuid[:signed]...))
		copy(uuid[signed:], sum[:])
	}
}

// noVersion stands for the version of an object whose name has none.
const noVersion = -1

// signedVersion reports whether State.NewVectors has made a key, and for which version.
func (s *State) signedVersion(key string) (version int64, isSigned bool) {
	name := strings.TrimSuffix(strings.TrimPrefix(key, "deletion_vector_"), ".bin")
	uuid, err := hex.DecodeString(strings.ReplaceAll(name, "-", ""))
	if err != nil || len(uuid) != 16 {
		return noVersion, false
	}
	s.sign(uuid, versionedSalt)
	if vectorKey(uuid) == key {
		return int64(binary.BigEndian.Uint64(uuid) >> 16), true
	}
	s.sign(uuid, unversionedSalt)
	return noVersion, vectorKey(uuid) == key
}

// IsAltered reports whether another engine has deleted rows of a file of s.
func (s *State) IsAltered(f *File) bool {
	if f.Vector == nil {
		return false
	}
	key := f.Vector.Key()
	if key == "" {
		return true
	}
	// Engines name their vectors with UUIDs of version 4. Few of the unsigned ones of NewVectors look like that.
	uuid := decode85(f.Vector.Path[len(f.Vector.Path)-20:])
	_, isSigned := s.signedVersion(key)
	return uuid[6]>>4 == 4 && uuid[8]>>6 == 2 && !isSigned
}

// DecodeVector returns the rows of a deletion vector, which is given with its size and checksum.
func DecodeVector(stored []byte) (*roaring64.Bitmap, error) {
	const size, magic, checksum = 4, 4, 4 // bytes
	if len(stored) < size+magic+checksum {
		return nil, fmt.Errorf("%w: a deletion vector has %d bytes", ErrDamaged, len(stored))
	}
	data, sum := stored[size:len(stored)-checksum], stored[len(stored)-checksum:]
	if int(binary.BigEndian.Uint32(stored)) != len(data) || binary.LittleEndian.Uint32(data) != vectorMagic || crc32.ChecksumIEEE(data) != binary.BigEndian.Uint32(sum) {
		return nil, fmt.Errorf("%w: a deletion vector does not match its checksum", ErrDamaged)
	}
	rows := roaring64.New()
	if err := rows.UnmarshalBinary(data[magic:]); err != nil {
		return nil, fmt.Errorf("%w: deletion vector: %w", ErrDamaged, err)
	}
	return rows, nil
}

// Add adds the deleted rows of a file, of which there must be one.
func (v *Vectors) Add(rows *roaring64.Bitmap) (*Vector, error) {
	rows.RunOptimize()
	const sizeBytes = 4
	at := v.body.Len()
	v.body.Write(make([]byte, sizeBytes))
	v.body.Write(binary.LittleEndian.AppendUint32(nil, vectorMagic))
	if _, err := rows.WriteTo(&v.body); err != nil {
		v.body.Truncate(at)
		return nil, fmt.Errorf("deletion vector: %w", err)
	}
	data := v.body.Bytes()[at+sizeBytes:]
	binary.BigEndian.PutUint32(v.body.Bytes()[at:], uint32(len(data)))
	v.body.Write(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(data)))
	return &Vector{
		Storage: "u", Path: encode85(v.uuid[:]), Offset: int32(at), Bytes: int32(len(data)), Cardinality: int64(rows.GetCardinality()),
	}, nil
}

// IsEmpty reports whether there is no vector.
func (v *Vectors) IsEmpty() bool { return v.body.Len() == 1 }

// Key returns the key of the object below the folder of the table.
func (v *Vectors) Key() string { return vectorKey(v.uuid[:]) }

func vectorKey(uuid []byte) string {
	return fmt.Sprintf("deletion_vector_%x-%x-%x-%x-%x.bin", uuid[:4], uuid[4:6], uuid[6:8], uuid[8:10], uuid[10:16])
}

// Body returns the object.
func (v *Vectors) Body() *bytes.Reader { return bytes.NewReader(v.body.Bytes()) }

// Key returns the key of the object that has v, or "" if it is not in the folder of the
// table.
func (v *Vector) Key() string {
	if v == nil || v.Storage != "u" || len(v.Path) < 20 {
		return ""
	}
	uuid := decode85(v.Path[len(v.Path)-20:])
	if folder := v.Path[:len(v.Path)-20]; folder != "" {
		return folder + "/" + vectorKey(uuid)
	}
	return vectorKey(uuid)
}

// digits85 are those of Z85, the encoding of ZeroMQ. Package ascii85 has others.
const digits85 = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#"

func encode85(b []byte) string {
	var text []byte
	for ; len(b) > 0; b = b[4:] {
		n := binary.BigEndian.Uint32(b)
		for div := uint32(85 * 85 * 85 * 85); div > 0; div /= 85 {
			text = append(text, digits85[n/div%85])
		}
	}
	return string(text)
}

func decode85(text string) (b []byte) {
	for ; len(text) > 0; text = text[5:] {
		n := uint32(0)
		for i := range 5 {
			n = n*85 + uint32(bytes.IndexByte([]byte(digits85), text[i]))
		}
		b = binary.BigEndian.AppendUint32(b, n)
	}
	return b
}
