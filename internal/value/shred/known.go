package shred

import (
	"encoding/binary"
	"slices"
)

// Many inputs take turns with a few shapes, as the updates and deletes of change events do. The shapes of a batch form a tree, which forks where
// they differ. A row that leaves the shape of the row before goes on in another branch, so only the first row of each shape has to be learned.

// shape is the pieces of a row.
type shape struct {
	pieces []*piece
	codes  []byte  // as they are stored
	forks  []*fork // before each piece; nil if the shape is not in the tree
}

// fork has the pieces that have followed one beginning of a row.
type fork struct{ branches []branch }

type branch struct {
	piece *piece
	next  *fork
	shape *shape // the newest one that takes this branch
}

// These limits keep rows that all differ from taking more time and memory than they would without a tree.
const mostForks, mostTriedBranches = 8 << 10, 8

// turn is follow for the pieces that other shapes have in the place of one that has failed. It returns a shape with the piece that it has
// followed, or nil.
func (s *shredder) turn(from *shape, failed int, text []byte) (*shape, int) {
	if from.forks == nil || len(from.forks[failed].branches) > mostTriedBranches {
		return nil, wrong
	}
	for _, b := range slices.Backward(from.forks[failed].branches) {
		if b.piece == from.pieces[failed] {
			continue
		}
		if n := s.follow(b.piece, text); n != wrong {
			return b.shape, n
		}
	}
	return nil, wrong
}

// newShape returns the shape of some pieces that were learned. It may reuse the memory of the last one.
func (s *shredder) newShape(pieces []*piece) *shape {
	made := &s.unlisted
	if s.forks < mostForks {
		made = &shape{forks: make([]*fork, len(pieces))}
	}
	made.pieces, made.codes = append(made.pieces[:0], pieces...), made.codes[:0]
	for _, p := range pieces {
		if p.code == 0 {
			p.code = s.batch.addPiece(&p.batchPiece)
		}
		made.codes = binary.AppendUvarint(made.codes, p.code)
	}

	at := &s.tree
	for i := range made.forks {
		made.forks[i] = at
		index := slices.IndexFunc(at.branches, func(b branch) bool { return b.piece == pieces[i] })
		if index < 0 {
			index = len(at.branches)
			at.branches = append(at.branches, branch{piece: pieces[i], next: new(fork)})
		}
		at.branches[index].shape = made
		at = at.branches[index].next
	}
	s.forks += len(made.forks)
	return made
}
