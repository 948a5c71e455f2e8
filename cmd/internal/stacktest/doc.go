// Package stacktest tests what a new user tries first, with real programs: MinIO, the Compose files, the quick start,
// and the query snippets in their engines. All its tests are in the second tier.
package stacktest
