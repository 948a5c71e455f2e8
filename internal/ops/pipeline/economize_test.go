package pipeline_test

import (
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func init() { tier.Economize() }
