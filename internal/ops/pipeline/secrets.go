package pipeline

import (
	"context"
	"log/slog"
)

// Hide returns a text with ${VAR} for the value of each variable of the file, and *** for the passwords in it.
func (f *File) Hide(text string) string { return f.hider.Replace(text) }

// HideIn returns err with a text that has passed Hide.
func (f *File) HideIn(err error) error {
	if err == nil {
		return nil
	}
	return rewordedError{f.Hide(err.Error()), err}
}

// rewordedError is an error with another text.
type rewordedError struct {
	text string
	err  error
}

func (e rewordedError) Error() string { return e.text }
func (e rewordedError) Unwrap() error { return e.err }

// Logger returns a logger whose records pass Hide before they reach to, which can be nil.
func (f *File) Logger(to *slog.Logger) *slog.Logger {
	if to == nil {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(hidingHandler{to.Handler(), f})
}

type hidingHandler struct {
	slog.Handler
	file *File
}

func (h hidingHandler) Handle(ctx context.Context, r slog.Record) error {
	hidden := slog.NewRecord(r.Time, r.Level, h.file.Hide(r.Message), r.PC)
	for a := range r.Attrs {
		if text := h.file.Hide(a.Value.String()); text != a.Value.String() {
			a.Value = slog.StringValue(text)
		}
		hidden.AddAttrs(a)
	}
	return h.Handler.Handle(ctx, hidden)
}

func (h hidingHandler) WithAttrs(list []slog.Attr) slog.Handler {
	return hidingHandler{h.Handler.WithAttrs(list), h.file}
}
