//go:build !linux

package heap

func useHugePages() (useSmallPages func()) { return func() {} }
