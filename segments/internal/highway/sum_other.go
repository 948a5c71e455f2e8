//go:build !amd64 || purego

package highway

func sumVectorized([][16]byte, []byte, []int32, *[32]byte) (done int) { return 0 }
