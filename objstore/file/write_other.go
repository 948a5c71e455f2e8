//go:build !linux

package file

var writeBody = copyBody
