package source

import (
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// IsOfSync reports whether the import reads the source that a sync file gives its topic.
func (t *Import) IsOfSync() bool { return t.binding != nil }

// isByHand returns the manifest.Reading.IsByHand of a commit behind a version. Every import outside of a sync counts, also before the first
// one. The exception is a database that fills a topic without a sync, because it compares its rows as it would in a sync.
func (t *Import) isByHand(ctx context.Context, m *manifest.Manifest) (bool, error) {
	if t.IsOfSync() || !t.IsOfDatabase {
		return !t.IsOfSync(), nil
	}
	binding, err := m.Binding(ctx)
	return binding != "", err
}

// IsEdited reports whether a version has rows of a restore or a manual import. Release 0.5.0 has stored only the doubt.
func IsEdited(m *manifest.Manifest) bool {
	return m.EditedIn != 0 || m.HasDoubt(manifest.DoubtRestored)
}

// CheckUndo belongs before the first commit of an import that compares all rows with the source, or may read old records again. It returns an
// error if that could undo what a person has changed, and has no consent.
func (e *Env) CheckUndo(m *manifest.Manifest) error {
	if e.ConfirmUndo == nil || !IsEdited(m) {
		return nil
	}
	return e.ConfirmUndo()
}

// HadOtherInputs reports whether a version may have rows from other inputs, and no doubt says so. That is all that releases up to 0.5.0
// have stored of a manual import.
func HadOtherInputs(ctx context.Context, m *manifest.Manifest) (bool, error) {
	b, err := BindingOf(ctx, m)
	return b.HasOthers && m.Database() == nil && !m.HasDoubt(manifest.DoubtOtherSource) && !m.HasDoubt(manifest.DoubtResync), err
}
