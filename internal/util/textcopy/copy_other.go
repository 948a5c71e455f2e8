//go:build !amd64 || purego

package textcopy

var hasVectors = false

func copyVectors([]byte, []int32, []byte, *int32, int, int) (count int, hasNull bool) {
	return 0, false
}
