package stacktest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/open"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
)

// The names of the two topics are in different orders by bytes and in a hierarchical namespace.
const cloudSyncFile = `store: '%s'
sources:
  - {from: '%s', topic: orders, key: id, history: true}
  - {from: '%[2]s', topic: orders-eu, key: id, to: '%[3]s'}
`

func TestAWholePipelineRunsInEachCloud(t *testing.T) {
	peers.EachCloud(t, func(t *testing.T, cloud peers.Cloud) {
		for format, program := range map[string]string{"delta": "compact", "iceberg": "compact-iceberg"} {
			t.Run(format, func(t *testing.T) {
				if _, name, _ := strings.Cut(t.Name(), "/"); name != "gcs/iceberg" {
					tier.Third(t) // the second tier tests each client in objstore/open
				}
				runPipeline(t, cloud, format, program)
			})
		}
	})
}

func runPipeline(t *testing.T, cloud peers.Cloud, format, program string) {
	closed := peers.FreeAddress(t) // for an engine that ignores the emulator, or looks for a login
	term := newTerminal(t, imagePrograms(t), slices.Concat(cloud.Env, []string{
		"http_proxy=http://" + closed, "https_proxy=http://" + closed, "no_proxy=127.0.0.1",
		"GCE_METADATA_HOST=" + closed, "GCE_METADATA_ROOT=" + closed, "GCE_METADATA_IP=" + closed,
		"POLARS_FMT_MAX_COLS=20", "POLARS_TABLE_WIDTH=300",
	})...)
	bucket, err := open.Open(t.Context(), cloud.URL(format), cloud.Getenv)
	check(t, err)
	bucket = retry.New(bucket, nil)
	order := func(id, customer, status string) string {
		return fmt.Sprintf(`{"id":%q,"customer":%q,"status":%q}`+"\n", id, customer, status)
	}
	upload := func(name, text string) { check(t, bucket.Put(t.Context(), "in/"+name, strings.NewReader(text))) }
	var printed string
	run := func(script string) string {
		t.Helper()
		out := term.run("exec 2>&1\n" + strings.ReplaceAll(script, "COMPACT", program))
		printed += out
		return out
	}
	query := func(topic string) string {
		return run("compact status " + topic + " --query polars | PYTHONPATH=$PYTHONPATH:" + commandLine(peers.ADLFS(t)) + " python3")
	}

	upload("2026/1.ndjson", order("o1", "ann", "placed")+order("o2", "bob", "placed"))
	upload("2026/2.ndjson", order("o1", "ann", "paid")+order("o3", "forgettable", "placed"))
	from, store := cloud.URL(format+"/in/"), cloud.URL(format+"/store")
	if proposal := run(commandLine("compact", "init", from, "--store", store, "--dry-run")); !strings.Contains(proposal, from) || !strings.Contains(proposal, store) {
		t.Errorf("init does not keep the addresses:\n%s", proposal)
	}
	run("cat > ledgerfold.yaml <<'END'\n" + fmt.Sprintf(cloudSyncFile, store, from, cloud.URL(format+"/elsewhere")) + "END")
	run(`plan=$(COMPACT plan orders --backfill --tasks 1 -o json | jq -r .plan)
		for task in 0 1 2 3; do COMPACT task "$plan" $task; done
		COMPACT commit "$plan"`)
	wantOrders(t, query("orders"), "ann paid", "bob placed")

	// The second file comes again with the same contents, and a new tag.
	check(t, bucket.Delete(t.Context(), "in/2026/2.ndjson"))
	upload("2026/2.ndjson", order("o1", "ann", "paid")+order("o3", "forgettable", "placed"))
	upload("2026/3.ndjson", order("o2", "bob", "shipped"))
	run("COMPACT sync & other=$!; COMPACT sync; wait $other; COMPACT sync")
	wantOrders(t, query("orders-eu"), "ann paid", "bob shipped")
	wantOrders(t, query("orders_history"), "ann placed", "ann paid", "bob placed", "bob shipped")

	if len(objectsWith(t, bucket, "forgettable")) == 0 {
		t.Error("the row cannot be found before its erasure")
	}
	run(`for topic in orders orders-eu; do compact erase $topic --key o3 --yes || test $? = 4; done # it waits for Iceberg tables
		COMPACT sync
		COMPACT publish orders --purge; COMPACT publish orders_history --purge
		COMPACT publish orders-eu --purge --to '` + cloud.URL(format+"/elsewhere") + `'
		compact erase --all --finish
		compact gc --all --keep-age 0s
		compact verify --all; COMPACT audit; compact status --check; compact status orders -o table`)
	if keys := objectsWith(t, bucket, "forgettable"); len(keys) > 0 {
		t.Errorf("the erased row is in %q", keys)
	}
	wantOrders(t, query("orders"), "ann paid", "bob shipped")
	wantOrders(t, run("reader read orders --latest"), "ann paid", "bob shipped")
	for _, unwanted := range []string{"***", peers.AzureKey} {
		if strings.Contains(printed, unwanted) {
			t.Errorf("%q is in\n%s", unwanted, printed)
		}
	}
}

func TestBlobsThatChangeInPlaceGiveNoWrongTableInSilence(t *testing.T) {
	cloud := peers.Azurite(t)
	term := newTerminal(t, imagePrograms(t), append(cloud.Env, "LEDGERFOLD_STORE=store")...)
	put := func(name, query, body string) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, cloud.Endpoint+"/dummy/lake/"+name+"?"+query+peers.AzureSAS("rwdlc"), strings.NewReader(body))
		check(t, err)
		if query == "" {
			request.Header.Set("X-Ms-Blob-Type", "BlockBlob")
		}
		reply, err := http.DefaultClient.Do(request)
		check(t, err)
		check(t, reply.Body.Close())
		if reply.StatusCode/100 != 2 {
			t.Fatalf("put %s: %s", name, reply.Status)
		}
	}
	term.run(fmt.Sprintf(`echo "sources: [{from: '%s', key: id, history: true}]" > ledgerfold.yaml`, cloud.URL("orders/")))
	for _, text := range []string{"", "o2,bob,pa", "o2,bob,paid\n"} {
		put("orders/1.csv", "", "id,customer,status\no1,ann,paid\n"+text)
		term.run("compact sync")
	}
	if log := term.run("reader read orders"); strings.Count(log, `"key":"o2"`) != 1 || strings.Count(log, "paid") != 2 {
		t.Errorf("the log has a part of a row, or lacks the whole:\n%s", log)
	}

	const older, newer = "exports/9f1c2b7e-5d3a-4c8e-9b1f-2a6d7e8c9f01.csv", "exports/3a7d9c1e-8b2f-4e6a-a5c3-7f1e2d4b6c90.csv"
	term.run(fmt.Sprintf(`echo "sources: [{from: '%s', key: id, newest: true}]" > ledgerfold.yaml`, cloud.URL("exports/")))
	for _, name := range []string{older, newer} {
		put(name, "", "id,file\n1,"+name+"\n")
		term.run("compact sync; compact status exports --check; sleep 1") // Azure's times have whole seconds
	}
	put(older, "comp=metadata&", "")
	if out := term.run("compact sync; compact status exports"); !strings.Contains(out, "unsure_input") {
		t.Errorf("the topic goes back to the older export without a doubt:\n%s", out)
	}
}

// objectsWith returns the keys of the objects that have a text, apart from the inputs.
func objectsWith(t *testing.T, bucket objstore.Store, text string) (keys []string) {
	for e, err := range bucket.List(t.Context(), "", "") {
		check(t, err)
		body, err := bucket.Get(t.Context(), e.Key, e.Bytes)
		check(t, err)
		if strings.Contains(string(body), text) && !strings.HasPrefix(e.Key, "in/") {
			keys = append(keys, e.Key)
		}
	}
	return keys
}
