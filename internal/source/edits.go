package source

import (
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// isByHand returns the manifest.Reading.IsByHand of a commit behind a version. Files count even before the first sync. A database or a
// broker counts only if a sync fills the topic, because it is otherwise the topic's own source.
func (t *Import) isByHand(ctx context.Context, m *manifest.Manifest) (bool, error) {
	if t.binding != nil {
		return false, nil
	}
	if len(t.Files) > 0 {
		return true, nil
	}
	binding, err := m.Binding(ctx)
	return binding != "", err
}

// IsEdited reports whether a version has rows of a restore or a manual import. Release 0.5.0 has stored only the doubt.
func IsEdited(m *manifest.Manifest) bool {
	return m.EditedIn != 0 || m.HasDoubt(manifest.DoubtRestored)
}

// NeedsConsent reports whether a repair must ask before it returns the rows of a version to those of the source.
func NeedsConsent(ctx context.Context, m *manifest.Manifest) (bool, error) {
	b, err := BindingOf(ctx, m)
	return b.needsConsent(m), err
}

func (b Binding) needsConsent(m *manifest.Manifest) bool {
	// Releases up to 0.5.0 have noted only imports, in the same way as the rows of an earlier source.
	hasImports := b.HasOthers && m.Database() == nil && !m.HasDoubt(manifest.DoubtOtherSource) && !m.HasDoubt(manifest.DoubtResync)
	return IsEdited(m) || hasImports
}

// CheckUndo belongs before the first commit of an import that makes the rows of a version those of the source. It returns an error if that
// would undo what a person has changed, and has no consent.
func (t *Import) CheckUndo(m *manifest.Manifest) error {
	if t.Env.ConfirmUndo == nil || !t.binding.next().needsConsent(m) {
		return nil
	}
	return t.Env.ConfirmUndo()
}

// NoteOnlySource says that the import has replaced all rows with those of the source. Its end then clears Binding.HasOthers.
func (t *Import) NoteOnlySource() {
	if t.binding != nil {
		t.binding.endsOthers = t.binding.next().HasOthers
	}
}
