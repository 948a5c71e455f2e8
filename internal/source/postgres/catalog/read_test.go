package catalog

import (
	"fmt"
	"testing"
)

func TestANewPartitionCountsAsAttachedOnlyBelowALaterParent(t *testing.T) {
	const now, leafAge = 4_000_000_000, 100
	partition := func(oid, age uint32) *relation {
		xmin := fmt.Sprint(now - age)
		return &relation{OID: oid, Parent: oid - 1, SchemaXmin: xmin, ParentXmin: xmin, ParentAge: int32(age)}
	}
	for parentAge, isAttached := range map[uint32]bool{leafAge - 1: true, leafAge: false, leafAge + 1: false, 3_000_000_000: false} {
		root, leaf := &relation{OID: 1}, partition(3, leafAge)
		r := reader{relations: map[uint32]*relation{1: root, 2: partition(2, parentAge), 3: leaf}}
		if got := r.part(root, leaf).CreatedBy == 0; got != isAttached {
			t.Errorf("below a parent of age %d, it counts as attached: %t, want %t", parentAge, got, isAttached)
		}
	}
}
