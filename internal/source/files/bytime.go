package files

import (
	"slices"
	"time"
)

// With file-order=time, files are added in the order of their modification times, and their paths only break ties. The
// high-water mark is then summary.Written. This file has the steps that differ from those for paths.

func compareTimes(a, b *File) int { return a.modified.Compare(b.modified) }

// findLateByTime is findLate for file-order=time, where the high-water mark is a time.
func (s *fileSet) findLateByTime(files []*File) {
	for _, f := range files {
		m := s.members[f.ID]
		if !m.isRead && f.modified.Before(s.summary.Written) {
			m.precedes = &File{Name: "a file of " + s.summary.Written.Format(time.RFC3339)}
			s.members[f.ID] = m
		}
	}
}

// clearLateByTime is clearParallel for file-order=time. While no file is gone, findMisordered can tell from the keys whether
// a late file matters.
func (s *fileSet) clearLateByTime(files []*File, v *inventory) {
	if slices.ContainsFunc(v.deliveries, func(d *delivery) bool { return d.matters() && !d.isListed() }) {
		return
	}
	for _, f := range files {
		m := s.members[f.ID]
		m.precedes = nil
		s.members[f.ID] = m
	}
}
