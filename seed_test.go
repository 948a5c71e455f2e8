package ledgerfold_test

import "github.com/ledgerfold/ledgerfold/internal/test/tier"

func init() { tier.FixSeed() }

func init() { tier.Economize() }
