// Package jobs tests erasures, restores, histories and resyncs. Each has only a few tests of its own, which need most
// of the product. They share this package because linking a test program of that size takes longer than running them.
package jobs
