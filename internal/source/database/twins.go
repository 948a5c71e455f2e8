package database

import (
	"encoding/hex"

	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A table without a key can have equal rows, which are called twins. The key of such a row begins with the digest of its values and a
// hyphen. In the join, all twins share the first half of their identity. The second half puts those of the table first, by their numbers in
// the scan, and then the stored ones.

// AppendDigest begins the key of a row that has none.
func AppendDigest(dst []byte, values segments.Digest) []byte {
	return append(hex.AppendEncode(dst, values[:]), '-')
}

// DigestInKey returns the digest with which a key begins, or false if it has none.
func DigestInKey(key []byte) (d segments.Digest, ok bool) {
	if len(key) <= 2*len(d) || key[2*len(d)] != '-' {
		return d, false
	}
	_, err := hex.Decode(d[:], key[:2*len(d)])
	return d, err == nil
}

// storedTwinID returns the identity of a stored row from that of its key.
func storedTwinID(id reconcile.Identity, key []byte) reconcile.Identity {
	if values, hasDigest := DigestInKey(key); hasDigest {
		id[0] = reconcile.IdentityOf(values)[0]
	}
	id[1] |= 1 << 63
	return id
}

// twinPairs pairs the rows that the join passes one at a time.
type twinPairs struct {
	pair func(*StoredRow, *TableRow) error

	// The rows of the table that wait for a stored twin. Each place takes a few bytes, as its distance from the one before.
	row     TableRow // with the place of the last one that has left
	last    Place
	waiting []byte
}

func (p *twinPairs) take(stored *StoredRow, row *TableRow) error {
	if row == nil {
		if len(p.waiting) == 0 || stored.ID[0] != p.row.ID[0] || stored.Values != p.row.Values {
			return p.pair(stored, nil)
		}
		return p.pair(stored, p.next())
	}
	if len(p.waiting) == 0 || row.ID[0] != p.row.ID[0] || row.Values != p.row.Values {
		if err := p.end(); err != nil {
			return err
		}
		p.row, p.last = *row, row.Place
	}
	distance := Place{row.Part - p.last.Part, row.Row}
	if distance.Part == 0 {
		distance.Row -= p.last.Row
	}
	p.waiting, p.last = appendPlace(p.waiting, distance), row.Place
	return nil
}

func (p *twinPairs) next() *TableRow {
	var distance Place
	distance, p.waiting = cutPlace(p.waiting)
	if distance.Part == 0 {
		distance.Row += p.row.Row
	}
	p.row.Place = Place{p.row.Part + distance.Part, distance.Row}
	return &p.row
}

// end passes on the rows that have found no stored twin.
func (p *twinPairs) end() error {
	for len(p.waiting) > 0 {
		if err := p.pair(nil, p.next()); err != nil {
			return err
		}
	}
	return nil
}
