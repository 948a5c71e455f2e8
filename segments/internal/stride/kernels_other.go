//go:build !amd64 || purego

package stride

var hasVectors = false

func matchAnchors(*anchorScan, []int32, *[]byte, *sequences) (texts int) { return 0 }

func copyGapsInVectors(_, _ []byte, _, _, _, _ int) (steps int) { return 0 }

func addCodesInVectors(*bitWriter, []byte, *[128]byte) (isKnown bool) { return false }

func encodeWithOneMatch(_ *sequences, _ *bitWriter, list []sequence) (left int) { return len(list) }
