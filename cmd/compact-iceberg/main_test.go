package main

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	"github.com/ledgerfold/ledgerfold/cmd/internal/pagetest"
	"github.com/ledgerfold/ledgerfold/cmd/internal/reader"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/test/warm"
)

func TestMain(m *testing.M) {
	warm.Main(m, map[string]func() int{
		"compact":         func() int { return compact.Program().Main() },
		"compact-iceberg": func() int { return icebergProgram().Main() },
		"reader":          func() int { return reader.Program().Main() },
	})
}

func TestTheCommandsOfTheIcebergPageWork(t *testing.T) {
	pagetest.Run(t, "../../docs/reference/iceberg.md")
}

func TestStatusShowsTheAgeOfEachTable(t *testing.T) {
	tier.Slow(t)
	testscript.Run(t, testscript.Params{Files: []string{"testdata/status.txtar"}, RequireExplicitExec: true})
}
