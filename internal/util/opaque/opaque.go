// Package opaque passes values of internal types through exported functions. Other programs can do nothing with them, so a release
// does not promise their fields and methods.
package opaque

// Value holds a T. The zero value holds the zero T.
type Value[T any] struct{ held T }

// Wrap returns a Value that holds v.
func Wrap[T any](v T) Value[T] { return Value[T]{v} }

// Unwrap returns what v holds.
func Unwrap[T any](v Value[T]) T { return v.held }
