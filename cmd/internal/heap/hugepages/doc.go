// Package hugepages gives the beginning of the heap pages of 2 MiB on Linux. A job that runs for a second otherwise spends up to a quarter
// of its CPU time on page faults. Many distributions give huge pages only on request, and the Go runtime makes none.
package hugepages
