package compact

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/open"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// shopStore makes a store in a new working directory, whose topic t has rows of ann and bob.
func shopStore(t *testing.T) {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv("LEDGERFOLD_STORE", "store")
	must(t, "", "defaults", "compression=none")
	must(t, `{"id":"ann","mail":"ann@example.org"}`+"\n"+`{"id":"bob","mail":"bob@example.org"}`+"\n", "ingest", "t", "--create", "--key", "id")
}

// wantExit runs a command line, and checks its exit code and parts of what it prints.
func wantExit(t *testing.T, want program.Code, input, line string, parts ...string) {
	t.Helper()
	code, text := ask(t, input, strings.Fields(line)...)
	if code != want || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) }) {
		t.Fatalf("%s: exit %d, want %d and %q\n%s", line, code, want, parts, text)
	}
}

// wantText checks whether any file below the working directory has a text. Parquet files are decoded.
func wantText(t *testing.T, text string, want bool) {
	t.Helper()
	var found []string
	err := filepath.WalkDir(".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		body, err := os.ReadFile(name)
		if rows, notParquet := parquet.NewRows(bytes.NewReader(body), int64(len(body))); notParquet == nil {
			body, err = io.ReadAll(rows)
		}
		if bytes.Contains(body, []byte(text)) {
			found = append(found, name)
		}
		return err
	})
	if err != nil || len(found) > 0 != want {
		t.Fatalf("%q is in %q; %v", text, found, err)
	}
}

func TestEraseReachesTablesElsewhere(t *testing.T) {
	shopStore(t)
	wantExit(t, program.Done, "", "publish t --to elsewhere")
	wantExit(t, program.Done, "", "publish t --to deleted")
	if err := errors.Join(os.RemoveAll("deleted"), os.WriteFile("elsewhere/mine.parquet", []byte("my own file"), 0o600)); err != nil {
		t.Fatal(err)
	}
	wantExit(t, program.Done, "", "erase t --key ann --dry-run", `"planned"`, "elsewhere")
	wantText(t, "ann@", true)
	wantExit(t, program.Done, "", "erase t --key ann --key cy", `"erased"`, "elsewhere", `"not_found":["cy"]`, "keys were not found")
	wantText(t, "ann@", false)
	wantText(t, "my own file", true)
	if _, err := os.Stat("deleted"); err == nil {
		t.Error("a deleted table is back")
	}
	// The key comes back, and is new: also in a tag, and in old files of the table.
	for range 2 {
		must(t, `{"id":"ann","mail":"new"}`+"\n", "ingest", "t")
		wantExit(t, program.Done, "", "publish t --to elsewhere")
	}
	wantExit(t, program.Done, "", "tag t later")
	wantExit(t, program.Done, "", "verify t")
}

func TestEraseWarnsOnceOfEachBucketWithATableThatKeepsDeletedObjects(t *testing.T) {
	shopStore(t)
	const syncFile = "store: store\nsources: [{from: rows.csv, topic: h, key: id, history: true}]\n"
	if err := errors.Join(os.WriteFile("rows.csv", []byte("id\nann\n"), 0o600), os.WriteFile("h.yaml", []byte(syncFile), 0o600)); err != nil {
		t.Fatal(err)
	}
	must(t, "", "sync", "h.yaml")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		switch {
		case !r.URL.Query().Has("versioning"):
			fmt.Fprint(out, `<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>`)
		case strings.HasPrefix(r.URL.Path, "/versioned"):
			fmt.Fprint(out, `<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>`)
		default:
			fmt.Fprint(out, `<VersioningConfiguration/>`)
		}
	}))
	t.Cleanup(server.Close)
	store, err := open.Open(t.Context(), "store", os.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	for name, folders := range map[string][]string{"h": {"versioned/a", "versioned/b", "plain/a"}, "h_history": {"versioned-too/a"}} {
		topic, err := manifest.Open(t.Context(), store, name, manifest.Env{Now: time.Now})
		if err != nil {
			t.Fatal(err)
		}
		for _, folder := range folders {
			table := manifest.Place{Kind: manifest.PlaceDelta, Address: "s3://" + folder + "?region=us-east-1&endpoint=" + server.URL}
			if err := topic.AddPlace(t.Context(), table); err != nil {
				t.Fatal(err)
			}
		}
	}
	code, text := ask(t, "", "erase", "h", "--key", "ann")
	namesBoth := strings.Contains(text, "s3://versioned/") && strings.Contains(text, "s3://versioned-too/")
	if code != program.Done || strings.Count(text, "versioning or soft delete") != 2 || !namesBoth {
		t.Errorf("exit %d\n%s", code, text)
	}
}

func TestEraseFindsAKeyThatDoesNotFitItsColumn(t *testing.T) {
	shopStore(t)
	must(t, "", "create", "closed", "--set", "schema=n long")
	must(t, `{"key_base64":"/w==","value":{"n":1}}`+"\n", "ingest", "closed")
	wantExit(t, program.Done, "", "publish closed")
	wantExit(t, program.Done, "", "erase closed --key /w== --key-base64 --dry-run", "tables/closed")
}

func TestEraseReachesRejectsAndKeepsThoseOfOthers(t *testing.T) {
	const rows = `{"id":"ann","at":"soon","mail":"ann-rejected"}
{"id":"bob","at":"soon","friend":"ann","mail":"bob-rejected"}
{"id":"ann","at":"soon","score":NaN,"mail":"ann-rejected"}
{"id":"bob","at":"soon","score":NaN,"friend":"ann","mail":"bob-with-nan"}
{"id":"\u0061nn",,"mail":"broken-one"}
{"id":"hannah",,"mail":"broken-two"}
`
	for _, rejects := range []string{"refused", "refused.ndjson"} {
		shopStore(t)
		const good = `{"id":"cy","at":"2026-01-01T00:00:00Z"}` + "\n"
		wantExit(t, program.Corrupt, good+rows+good, "ingest t --key id --event-time at --rejects "+rejects)
		wantExit(t, program.Corrupt, good+`{"id":"ann","at":"soon","mail":"other-topic"}`+"\n", "ingest u --create --key id --event-time at --rejects "+rejects)
		wantExit(t, program.Retryable, "", "erase t --key ann", rejects, "compact erase t --finish --mentions")
		wantText(t, "ann-rejected", false)
		wantText(t, "broken-one", true)
		wantExit(t, program.Retryable, "", "verify t", rejects, "compact erase t --finish --mentions")
		wantExit(t, program.Done, "", "erase t --finish --mentions")
		wantExit(t, program.Done, "", "verify --all")
		wantText(t, "broken-one", false)
		wantText(t, "other-topic", true)
		wantExit(t, program.Done, "", "erase --all --key ann")
		wantText(t, "other-topic", false)
		wantText(t, "bob-rejected", true)
		wantText(t, "bob-with-nan", true)
		wantText(t, "broken-two", true)
	}
}

func TestEraseReadsListsOfSpreadsheets(t *testing.T) {
	shopStore(t)
	must(t, `{"id":"zoë"}`+"\n"+`{"id":"bob, jr"}`+"\n", "ingest", "t")
	for _, list := range []string{
		"\ufeffann\r\nzoë\r\n", "ann\rzo\xeb\r", "\xff\xfea\x00n\x00n\x00\n\x00z\x00o\x00\xeb\x00", "id\n\nann \n\"bob, jr\"\n", "ann\nbob, jr\n",
		"ann\nzoe\u0308\n", "sep=;\nann;;\n;;\nzoë;;\n", "asked by;ID\nbob;ann\nbob;zoë\n",
	} {
		wantExit(t, program.Done, list, "erase t --keys-from - --dry-run", `"messages":2,`)
	}
	const table = "asked by,customer\nbob,ann\n"
	wantExit(t, program.Usage, table, "erase t --keys-from -", "--key-column")
	wantExit(t, program.Usage, "PK\x03\x04", "erase t --keys-from -", "save it as CSV")
	wantExit(t, program.Done, table, "erase t --keys-from - --key-column customer", `"messages":1,`)
	wantText(t, "bob@", true)

	must(t, `{"region":"eu","id":1}`+"\n"+`{"region":"us","id":1}`+"\n", "ingest", "pairs", "--create", "--key", "region,id")
	for _, list := range []string{`{"region": "eu", "id": 1}`, `"{""id"":1,""region"":""eu""}"`, "id,region\n1,eu\n"} {
		wantExit(t, program.Done, list, "erase pairs --keys-from - --dry-run", `"messages":1,`)
	}
	wantExit(t, program.Usage, "1,eu\n1,us\n", "erase pairs --keys-from -")
}

// addKeys stores keys as they are written, as older releases did.
func addKeys(t *testing.T, topic, value string, keys ...string) {
	t.Helper()
	var lines strings.Builder
	for _, key := range keys {
		fmt.Fprintf(&lines, `{"key":%q,"value":{"v":%q}}`+"\n", key, value)
	}
	must(t, lines.String(), "ingest", topic, "--create")
}

func TestEraseTakesEverySpellingOfAKeyAndNoOtherKey(t *testing.T) {
	tier.Slow(t)
	pairs := []string{`{"id":1,"r":"eu"}`, `{"r":"eu","id":1}`, `{"id":"1","r":"eu"}`, `{"r": "eu", "id": 1.00}`}
	otherPairs := []string{`{"id":"01","r":"eu"}`, `{"id":"1.0","r":"eu"}`, `{"id":1,"r":"us"}`, `{"no":1,"r":"eu"}`, `{}`}
	for _, c := range []struct {
		name, first, flags string
		same, others       []string
	}{
		{"numbers", `{"id":9}`, "--key id", []string{"2", "2.0", "2.000", `{"id":2}`}, []string{"02", "20", "2.5", `{"no":2}`}},
		{"texts", `{"id":"a"}`, "--key id", []string{"2", `{"id":"2"}`}, []string{"2.0", `"2"`, ""}},
		{"times", `{"id":"2020-01-01T00:00:00Z"}`, "--key id", []string{"2026-01-01T00:00:00Z", "2026-01-01 00:00:00+00"}, []string{`{"no":"2026-01-01T00:00:00Z"}`}},
		{"pairs", `{"id":9,"r":"eu"}`, "--key r,id", pairs, otherPairs},
		{"pairs without columns", `{"key":"a","value":"b"}`, "", pairs, otherPairs},
		{"no columns", `{"key":"1","value":"b"}`, "", []string{"2"}, []string{"2.0", `{"id":2}`}},
		{"events", `{"key":{"id":9},"value":{"op":"c","before":null,"after":{"id":9}}}`, "--format debezium", []string{`{"id":"1"}`}, []string{`{"id":1}`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			shopStore(t)
			wantExit(t, program.Done, "", "create u --set batch_bytes=1KiB")
			wantExit(t, program.Done, c.first+"\n", "ingest u "+c.flags)
			addKeys(t, "u", "stays", c.others...)
			addKeys(t, "u", strings.Repeat("private", 200), c.same...)
			wantExit(t, program.Done, "", "publish u")
			count := fmt.Sprintf(`"messages":%d,`, len(c.same))
			for _, key := range c.same {
				wantExit(t, program.Done, key, "erase u --keys-from - --dry-run", count)
			}
			wantExit(t, program.Done, "", "erase u --key "+c.same[0], count, "similar keys stay")
			wantText(t, "private", false)
			wantExit(t, program.Done, "", "erase u --key "+c.same[0], `"messages":0,`)
			wantExit(t, program.Done, "", "verify u")
		})
	}
}

func TestEraseFindsASpellingThatTheTopicHasForgotten(t *testing.T) {
	for _, isInTable := range []bool{false, true} {
		shopStore(t)
		addKeys(t, "t", "private", `{"id":"cy"}`)
		if isInTable {
			wantExit(t, program.Done, "", "publish t")
		}
		wantExit(t, program.Done, "", "set t retention=1s value_retention=1h")
		wantExit(t, program.Done, `{"id":"dan"}`+"\n", "ingest t --now 2100-01-01T00:00:00Z")
		wantExit(t, program.Done, "", "run t --now 2100-01-01T00:01:00Z")
		wantExit(t, program.Done, "", "trim t --now 2100-01-01T00:02:00Z")
		if isInTable {
			wantExit(t, program.Done, "", "gc t --keep-age 0s --now 2100-01-01T00:03:00Z")
		}
		wantText(t, "private", true)
		for range 2 {
			wantExit(t, program.Done, "", "erase t --key cy --now 2100-01-01T00:04:00Z", `"erased"`, `"messages":0,`)
			wantText(t, "private", false)
		}
	}
}

func TestEraseReadsATableForATopicThatRemembersNoColumns(t *testing.T) {
	shopStore(t)
	const list = "region,id\neu,1\n"
	addKeys(t, "old", "v", `{"region":"eu","id":1}`)
	wantExit(t, program.Done, list, "erase old --keys-from - --dry-run", `"messages":1,`)
	addKeys(t, "old", "v", `{"id":"1","region":"eu"}`)
	wantExit(t, program.Usage, list, "erase old --keys-from -", "--key-column")
	wantExit(t, program.Done, list, "erase old --keys-from - --key-column region,id", `"messages":2,`)
}

func TestEraseTakesNoHeaderForAKey(t *testing.T) {
	shopStore(t)
	wantExit(t, program.Done, "id\ncy\n", "erase t --keys-from -", `"not_found":["cy"]`)
	addKeys(t, "t", "Indonesia", "id")
	wantExit(t, program.Usage, "id\nann\n", "erase t --keys-from -", "a header or a key", "--key-column")
	wantExit(t, program.Done, "id\nann\n", "erase t --keys-from - --key-column id", `"messages":1,`)
	wantText(t, "Indonesia", true)
}

func TestForgetTakesThePathThatPublishTook(t *testing.T) {
	shopStore(t)
	wantExit(t, program.Done, "", "publish t --to ./elsewhere")
	wantExit(t, program.NotFound, "", "erase t --forget other", "elsewhere")
	wantExit(t, program.Done, "", "erase t --forget ./elsewhere/", "forgotten")
	wantExit(t, program.NotFound, "", "erase t --forget elsewhere", "it has none")
}

// lookalikes are keys that a careless reader of flags or lists takes for "ann", or for no key.
var lookalikes = []string{"ann ", " ann", "ann\t", "ann\r", "ann\n", "ann\u00a0", "\ufeffann", "ann,bob", `"ann"`, "Ann", " ", "-h", "--help", "--"}

func TestEraseTakesAKeyAsItIsTyped(t *testing.T) {
	tier.Slow(t)
	shopStore(t)
	for _, topic := range []string{"t", "lines"} { // with and without a key column
		addKeys(t, topic, "stays", "ann", "bob")
		addKeys(t, topic, "private", lookalikes...)
		for _, key := range lookalikes {
			if code, text := ask(t, "", "erase", topic, "--key", key); code != program.Done || !strings.Contains(text, `"messages":1,"keys"`) {
				t.Errorf("erase %s --key %q: exit %d\n%s", topic, key, code, text)
			}
		}
		wantText(t, "private", false)
	}
	wantText(t, "ann@", true)
	wantExit(t, program.Done, "", "erase lines --key ann --key bob --dry-run", `"messages":2,`)
}

func TestOnlyTheCommandLineSaysWhatIsDestroyed(t *testing.T) {
	shopStore(t)
	if err := os.WriteFile("list", []byte("bob\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{"KEY": "bob", "KEYS_FROM": "list", "KEY_BASE64": "true", "ALL": "true", "YES": "true", "FORGET": "x"} {
		t.Setenv("LEDGERFOLD_"+name, value)
	}
	wantExit(t, program.Usage, "", "erase t", "no key is given", "LEDGERFOLD_KEYS_FROM")
	wantExit(t, program.Usage, "", "erase --key bob", "no topic is named")
	wantExit(t, program.Usage, "", "delete", "no topic is named", "LEDGERFOLD_ALL")
	wantExit(t, program.Done, "", "erase t --key ann", `"messages":1,`)
	wantExit(t, program.Done, "", "erase t --finish")
	wantText(t, "ann@", false)
	wantText(t, "bob@", true)
}

func TestEraseRefusesFlagsThatWouldLeaveKeys(t *testing.T) {
	shopStore(t)
	wantExit(t, program.Usage, "ann\n", "erase t --keys-from first.txt --keys-from=-", "2 times")
	wantExit(t, program.Usage, "", "erase t --key ann --receipts", "nothing was erased")
}

func TestALineOfAListThatIsAKeySomewhereIsNotCleaned(t *testing.T) {
	for _, key := range []string{"ann ", `"ann"`, "ann;"} {
		shopStore(t)
		addKeys(t, "u", "private", key)
		for range 2 { // the second time, only the receipt knows the key
			wantExit(t, program.Done, key+"\n", "erase --all --keys-from -")
			wantText(t, "private", false)
			wantText(t, "ann@", true)
		}
	}
	addKeys(t, "t", "private", "ann\rbob")
	wantExit(t, program.Usage, "ann\rbob\n", "erase t --keys-from -", "several lines or one key")
}

func TestEraseWaitsForTheTablesOfADeletedTopic(t *testing.T) {
	shopStore(t)
	wantExit(t, program.Done, "", "publish t")
	wantExit(t, program.Done, "", "publish t --to elsewhere")
	must(t, `{"region":"eu","id":1}`+"\n", "ingest", "pairs", "--create", "--key", "region,id")
	wantExit(t, program.Done, "", "publish pairs")
	wantExit(t, program.Done, "", "delete t pairs --yes")
	wantExit(t, program.Done, "", "erase --all --key nobody")
	wantExit(t, program.Done, "", "erase --all --key ann --dry-run", "planned", "tables/t", "elsewhere")
	wantExit(t, program.Done, "", "verify --all")
	for _, list := range []string{`{"region": "eu", "id": 1}`, "name,id,region\nann,1,eu\n"} {
		wantExit(t, program.Done, list, "erase --all --keys-from - --dry-run", "tables/pairs")
	}
	wantExit(t, program.Done, "id,region\n1,eu\n", "erase --all --keys-from - --key-column region,id --dry-run", "tables/pairs")

	addKeys(t, "t2", "v", "cy")
	wantExit(t, program.Done, "", "erase t2 --key ann")
	wantExit(t, program.Retryable, "", "erase t* --key ann", "tables/t", "elsewhere")
	for _, folder := range []string{"store/tables/t", "elsewhere"} {
		for _, line := range []string{"erase --all --key ann", "erase --all --finish", "verify --all", "erase t --key ann", "erase t --finish", "erase ? --key ann", "verify t"} {
			wantExit(t, program.Retryable, "", line, "its topic was deleted", folder)
		}
		wantText(t, "bob@", true)
		if err := os.RemoveAll(folder); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range []string{"verify --all", "erase --all --finish", "erase --all --key ann"} {
		wantExit(t, program.Done, "", line)
	}
	wantText(t, "elsewhere", false)
}

func TestEraseReplacesTheTableOfAnEarlierTopicOnlyIfItHasTheKey(t *testing.T) {
	shopStore(t)
	wantExit(t, program.Done, "", "publish t")
	wantExit(t, program.Done, "", "delete t")
	addKeys(t, "t", "v", "cy")
	wantExit(t, program.Done, "", "erase t --key cy")
	wantText(t, "bob@", true)
	wantExit(t, program.Done, "", "erase t --key ann")
	wantText(t, "ann@", false)
	wantExit(t, program.Done, "", "verify t")
}

func TestEraseIsNotFinishedWhileATableOfADeletedTopicIsUnsearched(t *testing.T) {
	for _, folder := range []string{"store/tables/t", "elsewhere"} {
		t.Run(folder, func(t *testing.T) {
			shopStore(t)
			wantExit(t, program.Done, "", map[string]string{"store/tables/t": "publish t", "elsewhere": "publish t --to elsewhere"}[folder])
			wantExit(t, program.Done, "", "delete t")
			broken := folder + "/d/broken.arrow.x-0.parquet"
			for _, mend := range []string{broken, folder} {
				if err := os.WriteFile(broken, []byte("cut"), 0o600); err != nil {
					t.Fatal(err)
				}
				wantExit(t, program.Done, "", "erase --all --key cy --dry-run", "cannot be searched")
				wantExit(t, program.Done, "", "erase --all --finish")
				for _, line := range []string{"erase --all --key cy", "erase --all --key cy", "erase --all --finish", "verify --all"} {
					wantExit(t, program.Retryable, "", line, "cannot be searched", folder)
				}
				if err := os.RemoveAll(mend); err != nil {
					t.Fatal(err)
				}
				if mend == broken { // only a search with the keys tells whether the table has them
					wantExit(t, program.Retryable, "", "erase --all --finish", "again with its keys")
					wantExit(t, program.Done, "", "erase --all --key cy")
				}
				wantExit(t, program.Done, "", "erase --all --finish")
				wantExit(t, program.Done, "", "verify --all")
			}
		})
	}
}

// The table has the key at a position that the restored topic has not reached, as if it had come after its erasure.
func TestEraseFollowsAKeyThatOnlyAnotherHistoryHad(t *testing.T) {
	shopStore(t)
	wantExit(t, program.Done, "", "publish t --to elsewhere")
	if err := os.CopyFS("backup", os.DirFS("store")); err != nil {
		t.Fatal(err)
	}
	must(t, `{"id":"cy","mail":"cy@example.org"}`+"\n", "ingest", "t")
	wantExit(t, program.Done, "", "publish t --to elsewhere")
	if err := errors.Join(os.RemoveAll("store"), os.Rename("backup", "store")); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"erase t --key cy", "erase t --finish"} {
		wantExit(t, program.Retryable, "", line, "another history")
	}
	wantExit(t, program.Done, "", "publish t --to elsewhere --rebuild")
	wantExit(t, program.Retryable, "", "verify t", "files with the keys")
	wantExit(t, program.Done, "", "erase t --finish")
	wantText(t, "cy@", false)

	must(t, `{"id":"cy","mail":"new@example.org"}`+"\n", "ingest", "t")
	for _, line := range []string{"publish t --to elsewhere", "erase t --finish", "verify t"} {
		wantExit(t, program.Done, "", line)
	}
	wantText(t, "new@", true)
}
