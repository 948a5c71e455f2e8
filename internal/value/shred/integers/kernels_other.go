//go:build !amd64 || purego

package integers

func unionVectorized(numbers []int64) (all uint64, rest []int64) { return 0, numbers }

func packVectorized([]byte, []int64, int) int { return 0 }

func textBytesVectorized(numbers []int64, _ int) (size int, rest []int64) { return 0, numbers }

func parseVectorized([]int64, []uint8, *Texts, uint8) int { return 0 }
