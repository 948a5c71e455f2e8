package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
)

// VerifyOptions can be empty.
type VerifyOptions struct {
	Quick  bool // only look for missing objects, and read no messages
	Repair bool // first make missing and damaged key indexes again

	SkipTables bool // the caller has just checked and repaired its table

	Survey *erase.Survey // for several topics of one store; it can be nil
}

// Verified is what Verify has seen. After a quick look it has only Topic, Version, Findings and Doubts.
type Verified struct {
	compactor.Proof
	Repaired []compactor.Repaired `json:"repaired,omitempty"`
	Erased   *erase.Proof         `json:"erased,omitempty"`

	DamagedTables []health.DamagedTable `json:"damaged_tables,omitempty"` // their objects are among the Findings

	// Doubts are no findings: the stored data can be intact, and yet differ from its source.
	Doubts []health.Doubt `json:"doubts,omitempty"`
}

// Verify checks the newest version of a topic. If the result has Findings, the error is segments.ErrCorrupt,
// or manifest.ErrDamaged after a quick look. If another place still has an erased key, it is erase.ErrHeld.
// If the topic is intact and a table is not, the error is also publish.ErrDamaged.
func (j *Runner) Verify(ctx context.Context, t *manifest.Topic, o VerifyOptions) (Verified, error) {
	v, err := j.verifyTopic(ctx, t, o)
	if o.SkipTables || err != nil && !errors.Is(err, erase.ErrHeld) {
		return v, err
	}
	return v, cmp.Or(j.verifyTables(ctx, t, o, &v), err)
}

// verifyTables adds the damage of tables to v. A table that this process cannot reach only gets a warning.
func (j *Runner) verifyTables(ctx context.Context, t *manifest.Topic, o VerifyOptions, v *Verified) error {
	depth, kind := publish.CheckPages, segments.ErrCorrupt
	if o.Quick {
		depth, kind = publish.CheckSizes, manifest.ErrDamaged
	}
	tables, err := j.checkTables(ctx, t, depth, 0)
	if err != nil {
		return err
	}
	for _, cause := range tables.unchecked {
		if isBusy(cause) {
			err = cause
		} else {
			j.log().Warn("a table is not verified", "topic", t.Name(), "err", cause)
		}
	}
	for _, table := range tables.damaged {
		if table.IsOfOriginal {
			j.log().Warn("a table is newer than the topic. That is normal if this store is a backup; otherwise the store was restored or has lost versions, "+
				"and the table may have the only copy of their rows", "topic", t.Name(), "table", table.Table)
			continue
		}
		v.DamagedTables = append(v.DamagedTables, table)
		for _, d := range table.Damaged {
			v.Findings = append(v.Findings, compactor.Finding{Object: table.Table + "/" + d.Object, Wrong: d.Cause})
		}
		if table.IsOtherHistory {
			v.Findings = append(v.Findings, compactor.Finding{Object: table.Table, Wrong: publish.ErrOtherHistory.Error()})
		}
	}
	if len(v.DamagedTables) == 0 {
		return err
	}
	first := v.DamagedTables[0]
	advice := "`" + first.Command + "` repairs it"
	if first.IsOtherHistory {
		advice = "it may have rows that this store lacks. If they are not needed and no other store publishes to it, " + advice
	}
	return tableError{fmt.Errorf("verify %q: %w; %s", t.Name(), publish.ErrDamaged, advice), kind}
}

// tableError is the error for a damaged table. Callers that know only the errors of a damaged topic see one of these.
type tableError struct {
	error
	kind error
}

func (e tableError) Unwrap() []error { return []error{e.error, e.kind} }

func (j *Runner) verifyTopic(ctx context.Context, t *manifest.Topic, o VerifyOptions) (v Verified, err error) {
	m, err := t.Latest(ctx)
	if err != nil {
		return v, err
	}
	if o.Quick {
		return verifyQuickly(ctx, t, m)
	}
	v.Doubts = health.DoubtsOf(m, j.Caller)
	if o.Repair {
		v.Repaired, err = compactor.Repair(ctx, t, m)
		for _, r := range v.Repaired {
			j.log().Warn("repaired", "object", r.Object, "finding", r.Wrong)
		}
		if err == nil && len(v.Repaired) > 0 { // a new live index is in a new version
			m, err = t.Latest(ctx)
		}
		if err != nil {
			return v, err
		}
	}
	if v.Proof, err = compactor.Verify(ctx, t, m); err != nil {
		return v, err
	}
	if v.Erased, err = j.checkErased(ctx, t, m, o.Survey); v.Erased != nil {
		for _, object := range v.Erased.Found {
			v.Findings = append(v.Findings, compactor.Finding{Object: object, Wrong: "it has a message of a key that was erased"})
		}
	}
	if n := len(v.Findings); n > 0 {
		return v, fmt.Errorf("verify %q: %w: %d findings", t.Name(), segments.ErrCorrupt, n)
	}
	return v, err
}

func (j *Runner) checkErased(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, survey *erase.Survey) (*erase.Proof, error) {
	if m.ErasedIn == 0 {
		return nil, nil
	}
	s, done, err := j.eraseSettings(ctx, t, survey)
	if err != nil {
		return nil, err
	}
	defer done()
	p, err := erase.CheckWith(ctx, t, m, s)
	if err != nil || p == nil {
		return p, err
	}
	otherKeys, err := findRecordedOtherKeys(ctx, t, nil)
	if otherKeys != nil {
		p.Held = append(p.Held, *otherKeys)
	}
	if err == nil && len(p.Held) > 0 {
		err = fmt.Errorf("verify %q: %w", t.Name(), erase.ErrHeld)
	}
	return p, err
}

func verifyQuickly(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (v Verified, err error) {
	v.Topic, v.Version = m.Name, m.Version
	v.Doubts = health.DoubtsOf(m, commandline.Sync{})
	damaged, _, err := t.FindDamage(ctx, m, math.MaxInt)
	if err != nil || len(damaged) == 0 {
		return v, err
	}
	for _, d := range damaged {
		v.Findings = append(v.Findings, compactor.Finding{Object: d.Object, Wrong: d.Cause})
	}
	return v, fmt.Errorf("verify %q: %w", t.Name(), manifest.ErrDamaged)
}
