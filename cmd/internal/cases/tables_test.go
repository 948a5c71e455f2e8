package cases

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/pagetest"
)

func TestTheCommandsOfTheTablesPageWork(t *testing.T) { pagetest.Run(t, "../../../docs/tables.md") }
