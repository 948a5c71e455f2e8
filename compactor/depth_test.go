package compactor_test

import "github.com/ledgerfold/ledgerfold/internal/test/tier"

func init() { tier.FewerChecks() }

func init() { tier.Economize() }
