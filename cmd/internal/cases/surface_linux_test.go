package cases

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/surface"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

func TestTheSurfaceOfPostgresOnlyGrows(t *testing.T) {
	db := peers.StartPostgres(t)
	psql := db.Command("psql")
	surface.CheckScript(t, "surface-postgres", append(psql.Env, "PSQL="+psql.Path)...)
}
