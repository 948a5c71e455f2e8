// Package staged marks the puts and deletes that need not survive a power failure by themselves: objects that count only once a later put
// to the same store names them, and notes that no result depends on. A folder store makes them durable before its next ordinary put
// becomes visible, with one sync for each folder. They are visible at once, and a staged object is never torn.
package staged

import "context"

type contextKey struct{}

// With returns a context whose puts and deletes are staged.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, contextKey{}, true) }

// Is reports whether the puts and deletes of a context are staged.
func Is(ctx context.Context) bool { return ctx.Value(contextKey{}) != nil }
