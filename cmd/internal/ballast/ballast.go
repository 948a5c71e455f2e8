// Package ballast puts off garbage collection until a program has allocated 32 MiB. Go collects at 4 MiB
// and then at each doubling, which is a quarter of the CPU time of a command that has little to do.
//
// The package imports next to nothing, so it is initialized before most others. Its memory is never touched, and
// so is not resident.
package ballast

const size = 32 << 20

//lint:ignore U1000 the garbage collector reads it
var ballast = make([]byte, size)

// Drop lets the next collection free the ballast, so that it counts against no memory limit.
func Drop() { ballast = nil }

var useSmallPages = func() {}

// Limit tells the package how many bytes the process may use. A huge page is resident as a whole, which Go does not count. So under
// a tight limit only the first few stay huge.
func Limit(bytes int64) {
	if bytes < 16*size {
		useSmallPages()
	}
}
