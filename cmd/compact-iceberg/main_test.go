package main

import (
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	"github.com/ledgerfold/ledgerfold/cmd/internal/pagetest"
	"github.com/ledgerfold/ledgerfold/cmd/internal/reader"
)

func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){
		"compact":         func() { os.Exit(compact.Program().Main()) },
		"compact-iceberg": func() { os.Exit(icebergProgram().Main()) },
		"reader":          func() { os.Exit(reader.Program().Main()) },
	})
}

func TestTheCommandsOfTheIcebergPageWork(t *testing.T) {
	pagetest.Run(t, "../../docs/reference/iceberg.md")
}

func TestStatusShowsTheAgeOfEachTable(t *testing.T) {
	testscript.Run(t, testscript.Params{Files: []string{"testdata/status.txtar"}, RequireExplicitExec: true})
}
