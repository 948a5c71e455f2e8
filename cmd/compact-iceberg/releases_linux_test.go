package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/test/releasetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// The other stores of releases are tested in cmd/internal/cases. These need all three programs.
func TestTheStoreOfRelease020WithAnIcebergTableOpensWhole(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	releasetest.Unpack(t, "0.2.0-more").Replay()
}

func TestTheStoreOfRelease030OpensWholeAndGoesOnSyncing(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	withSources(t, releasetest.Unpack(t, "0.3.0")).Replay()
}

func TestProgramsOfRelease030TakeTurnsWithTodays(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	old := releasetest.Build(t, "0.3.0", "compact", "compact-iceberg", "reader")
	for _, turns := range [][]string{{"", old}, {old}, {old, ""}, {"", "", old}} {
		f := withSources(t, releasetest.Unpack(t, "0.3.0"))
		f.Programs = turns
		f.Replay()
	}
}

func TestTablesOfRelease040AreRepairedAndKeepTheirTypes(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	old := releasetest.Build(t, "0.4.0", "compact", "compact-iceberg", "reader")
	if got := inEngines(t, "upgrade.py", nil, old); got != "the tables are right\n" {
		t.Error(got)
	}
}

// withSources starts the broker and the bucket that the sync files of an archive name.
func withSources(t *testing.T, f *releasetest.Folder) *releasetest.Folder {
	broker := startBroker(t)
	bucket := httptest.NewServer(folderAsBucket(filepath.Join(f.Path, "bucket")))
	t.Cleanup(bucket.Close)
	f.Env = []string{
		"LEDGERFOLD_STORE=/proc/self/cwd/store", "BROKER=" + broker,
		"AWS_ENDPOINT_URL=" + bucket.URL, "AWS_ENDPOINT_URL_S3=" + bucket.URL,
		"AWS_ACCESS_KEY_ID=dummy", "AWS_SECRET_ACCESS_KEY=dummy", "AWS_REGION=us-east-1", "AWS_EC2_METADATA_DISABLED=true",
	}
	f.Steps = map[string]func([]string){
		"produce": func(args []string) { produce(t, broker, filepath.Join(f.Path, args[0])) },
	}
	return f
}

// startBroker returns the address of a Kafka broker with empty topics. A source remembers the id of its Kafka
// topic, and kfake takes a given id only from its data folder.
func startBroker(t *testing.T) string {
	folder := t.TempDir()
	err := os.CopyFS(folder, fstest.MapFS{
		"meta.json": {Data: []byte(`{"version":1,"cluster_id":"kfake"}`)},
		"topics.json": {Data: []byte(`{"version":1,"topics":[
			{"name":"orders","id":"AQEBAQEBAQEBAQEBAQEBAQ==","partitions":2,"replicas":1},
			{"name":"clicks","id":"AgICAgICAgICAgICAgICAg==","partitions":2,"replicas":1}]}`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DataDir(folder))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(broker.Close)
	return broker.ListenAddrs()[0]
}

// produce sends a broker the records of a file, which has a JSON array of kgo.Record.
func produce(t *testing.T, broker, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var records []*kgo.Record
	if err := json.Unmarshal(text, &records); err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// folderAsBucket serves the files of a folder as the read-only S3 bucket "exports". An ETag depends only on the
// content. So an object that a release has read still counts as unchanged, unlike a local file that was unpacked.
func folderAsBucket(folder string) http.HandlerFunc {
	return func(out http.ResponseWriter, r *http.Request) {
		key := strings.Trim(strings.TrimPrefix(r.URL.Path, "/exports"), "/")
		if key != "" {
			out.Header().Set("Content-Type", "application/octet-stream")
			http.ServeFile(out, r, filepath.Join(folder, key))
			return
		}
		keys, _ := fs.Glob(os.DirFS(folder), r.FormValue("prefix")+"*")
		fmt.Fprint(out, `<?xml version="1.0"?><ListBucketResult><IsTruncated>false</IsTruncated>`)
		for _, key := range keys {
			content, _ := os.ReadFile(filepath.Join(folder, key))
			fmt.Fprintf(out, `<Contents><Key>%s</Key><Size>%d</Size><ETag>"%x"</ETag><LastModified>2026-03-01T00:00:00Z</LastModified></Contents>`,
				key, len(content), sha256.Sum256(content))
		}
		fmt.Fprint(out, `</ListBucketResult>`)
	}
}
