package stride

import "github.com/klauspost/compress/s2"

// Room returns how many bytes to reserve for the compressed form of a large buffer, judging by some samples. Room for the worst case
// would be one more copy of the buffer in memory, and growing by steps takes several times the final size.
func Room(buffer []byte) int {
	const samples, sampleBytes = 8, 32 << 10
	most := len(buffer) + len(buffer)/64
	step := len(buffer) / samples
	if step < sampleBytes {
		return most
	}
	packed := 0
	for i := range samples {
		size := s2.EstimateBlockSize(buffer[i*step:][:sampleBytes])
		if size < 0 { // it does not compress
			size = sampleBytes
		}
		packed += size
	}
	estimate := packed * (step/sampleBytes + 1)
	return min(most, estimate+estimate/2+len(buffer)/32)
}
