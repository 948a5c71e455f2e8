package readerlib_test

import "github.com/ledgerfold/ledgerfold/internal/tier"

func init() { tier.FewerChecks() }
