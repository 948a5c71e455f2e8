//go:build !amd64 || purego

package template

func match(steps []step, text []byte, rows, leaves []Span) (count int, isASCII bool) {
	return matchPortable(steps, text, rows, leaves)
}
