package stacktest

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/contract"
	"github.com/ledgerfold/ledgerfold/objstore/open"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
)

// MinIO closes connections during races of conditional writes, so the clients retry, as they do in the programs.
func TestMinIOKeepsTheStoreContract(t *testing.T) {
	server := peers.StartMinIO(t)
	env := map[string]string{"MC_HOST_local": server.Alias(), "AWS_ACCESS_KEY_ID": server.Key, "AWS_SECRET_ACCESS_KEY": server.Secret}
	for _, address := range []string{"minio://local/lake/a", "s3://lake/b?endpoint=" + server.Endpoint()} {
		store, err := open.Open(t.Context(), address, func(name string) string { return env[name] })
		check(t, err)
		if err := contract.TestStore(t.Context(), retry.New(store, retry.Tries(5))); err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}

// stores returns the variables for each way to name a store.
func stores(server peers.MinIO) map[string][]string {
	key, secret := "AWS_ACCESS_KEY_ID="+server.Key, "AWS_SECRET_ACCESS_KEY="+server.Secret
	return map[string][]string{
		"folder":   {`LEDGERFOLD_STORE=./it's a "store"`},
		"alias":    {"LEDGERFOLD_STORE=minio://local/lake/alias", "MC_HOST_local=" + server.Alias()},
		"endpoint": {"LEDGERFOLD_STORE=s3://lake/endpoint?endpoint=" + server.Endpoint(), key, secret},
		"variable": {"LEDGERFOLD_STORE=s3://lake/variable", "AWS_ENDPOINT_URL_S3=" + server.Endpoint(), key, secret},
	}
}

// syncTwice leaves a Delta table and an Iceberg table, both with a replaced row.
const syncTwice = `
compact sync deploy/local/ledgerfold.yaml -o table
compact-iceberg publish orders -o table
echo '{"id":"o2","customer":"bob","status":"shipped"}' > deploy/local/orders/2026-03-02.ndjson
compact sync deploy/local/ledgerfold.yaml -o table
compact-iceberg publish orders -o table
`

// duckDBShell runs SQL from standard input. Only the real shell has getenv built in.
const duckDBShell = `
import duckdb, os, sys
value = os.environ.get("MC_HOST_local", "").replace("'", "''")
duckdb.execute(f"create macro getenv(name) as if(name = 'MC_HOST_local', '{value}', '')")
duckdb.sql(sys.stdin.read()).show()
`

func TestASyncedTopicIsReadAndQueriedUnderEachAddress(t *testing.T) {
	server := peers.StartMinIO(t)
	for name, env := range stores(server) {
		t.Run(name, func(t *testing.T) {
			if name != "endpoint" {
				tier.Third(t)
			}
			term := newTerminal(t, imagePrograms(t), env...)
			printed := term.run(syncTwice + "compact status orders -o table; compact status orders -o json")
			for _, unwanted := range []string{"minio://", "?endpoint", server.Key, "test@secret"} {
				if strings.Contains(printed, unwanted) {
					t.Errorf("%q is in\n%s", unwanted, printed)
				}
			}
			if n := strings.Count(printed, `{"name":"ordered","type":"date"}`); n != 2 {
				t.Errorf("%d tables have the date column, want 2:\n%s", n, printed)
			}
			wantOrders(t, term.run("reader read orders --latest"), "ann paid", "bob shipped")
			for _, format := range []string{"delta", "iceberg"} {
				for engine, program := range map[string]string{"duckdb": "python3", "polars": "python3", "sql": commandLine("python3", "-c", duckDBShell)} {
					t.Run(format+"-"+engine, func(t *testing.T) {
						out := terminal{t, term.dir, term.env}.run("compact status orders --table " + format + " --query " + engine + " | " + program)
						wantOrders(t, out, "ann paid", "bob shipped")
					})
				}
			}
		})
	}
}

func TestHistoriesAndTablesElsewhereAreQueried(t *testing.T) {
	server := peers.StartMinIO(t)
	term := newTerminal(t, imagePrograms(t), "LEDGERFOLD_STORE=store", "MC_HOST_local="+server.Alias(), "POLARS_FMT_MAX_COLS=20", "POLARS_TABLE_WIDTH=300")
	term.run(`echo 'sources: [{from: deploy/local/orders, topic: my orders, key: id, history: true}]' > ledgerfold.yaml
		compact sync
		compact publish 'my orders' --to minio://local/lake/elsewhere`)
	wantOrders(t, term.run("compact status 'my orders_history' --query polars | python3"), "ann placed", "ann paid", "bob placed")
	term.run("rm -r store/tables")
	wantOrders(t, term.run("compact status 'my orders' --query duckdb | python3"), "ann paid", "bob placed")
}

func TestSparkRunsItsSnippets(t *testing.T) {
	server := peers.StartMinIO(t)
	python := commandLine(peers.Spark(t)...)
	for _, c := range []struct{ store, format string }{{"folder", "delta"}, {"alias", "delta"}, {"endpoint", "iceberg"}} {
		t.Run(c.store+"-"+c.format, func(t *testing.T) {
			term := newTerminal(t, imagePrograms(t), stores(server)[c.store]...)
			term.run(syncTwice)
			wantOrders(t, term.run("compact status orders --query spark --table "+c.format+" | "+python), "ann paid", "bob shipped")
		})
	}
}
