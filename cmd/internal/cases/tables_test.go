package cases

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/pagetest"
)

func TestTheCommandsOfTheTablesPageWork(t *testing.T) { pagetest.Run(t, "../../../docs/tables.md") }

func TestTheCommandsOfTheGuidesWork(t *testing.T) {
	for _, name := range []string{"concepts", "sync", "files"} {
		t.Run(name, func(t *testing.T) { pagetest.Run(t, "../../../docs/"+name+".md") })
	}
}
