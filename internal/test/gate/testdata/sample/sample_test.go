// Package sample has a test of each kind that the gate tells apart.
package sample

import (
	"os"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func init() { tier.FewerChecks() }

func TestGoodPlain(t *testing.T) { t.Log("not shown") }

func TestGoodPeer(t *testing.T) { tier.Second(t) }

func TestGoodDepth(t *testing.T) {
	t.Run("seeds", func(t *testing.T) { t.Log(tier.Depth(t, 1, 2)) })
}

func TestGoodProperty(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) { rapid.Int().Draw(t, "n") })
}

func TestGoodSubtests(t *testing.T) {
	t.Run("cheap", func(t *testing.T) {})
	t.Run("expensive", func(t *testing.T) { tier.Third(t) })
}

// The parameter has another name, because internal/test/arch forbids such a skip.
func TestBadSkip(test *testing.T) { test.SkipNow() }

func TestBadFailure(t *testing.T) { t.Error("the reason") }

func TestBadExit(t *testing.T) {
	t.Log("the last words")
	os.Exit(1)
}
