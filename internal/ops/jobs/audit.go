package jobs

import (
	"cmp"
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// LastAudit returns the record of a table, without a request. Only a catalog knows the address of its table, so for that one it returns
// the latest record of the format.
func (j *Runner) LastAudit(m *manifest.Manifest, to string, isInCatalog bool) manifest.Audit {
	place, _ := placeOf(cmp.Or(j.Tables.Kind, manifest.PlaceDelta), to, TablePlace{}) // opening the table reports that error
	for _, a := range m.Audits {
		if isInCatalog && a.Kind == place.Kind {
			place.Address = a.Address
		}
	}
	return m.AuditOf(place)
}

// NoteAuditBegan records that a sync begins the audit of a table, so that other cycles do not.
func (j *Runner) NoteAuditBegan(ctx context.Context, t *manifest.Topic, to string) error {
	_, options, err := j.OpenTable(ctx, t, PublishOptions{To: to})
	if err != nil {
		return err
	}
	_, err = t.Commit(ctx, manifest.Change{Edit: manifest.SetAudit{Table: options.Place, Change: func(a *manifest.Audit, m *manifest.Manifest) { a.Began = m.Time }}})
	return err
}
