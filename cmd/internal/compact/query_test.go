package compact_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Package stacktest runs the snippets in their engines. No case here sends a request.
func TestSnippetsHaveTheEndpointAndNoSecret(t *testing.T) {
	config := filepath.Join(t.TempDir(), "config")
	if err := os.WriteFile(config, []byte("[profile aws]\nregion=eu-west-1\n[profile own]\nendpoint_url=https://127.0.0.1:3\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("AWS_CONFIG_FILE", config)
	for _, name := range []string{"AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"} {
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	env := map[string]string{
		"AWS_ACCESS_KEY_ID": "canary", "AWS_SECRET_ACCESS_KEY": "canary",
		"MC_HOST_token": "https://canary:a@canary:canary@127.0.0.1:1/", "MC_HOST_public": "http://127.0.0.1:2", "MC_HOST_bad": "http://key:canary",
		"AZURE_STORAGE_ACCOUNT": "keyed", "AZURE_STORAGE_KEY": "canary", "AZURE_STORAGE_CONNECTION_STRING": "BlobEndpoint=https://signed.blob.core.windows.net/;SharedAccessSignature=canary",
	}
	inAzure := func(account string) string { return "abfss://lake@" + account + ".dfs.core.windows.net/t" }
	for _, c := range []struct{ address, profile, plain, endpoint, want string }{
		{"s3://lake/t", "aws", "s3://lake/t", "", "region 'eu-west-1',\n"},
		{"s3://lake/t/", "own", "s3://lake/t", "https://127.0.0.1:3", "use_ssl true, url_style 'path'"},
		{"s3://lake/t?endpoint=http://localhost:4/&path_style=false", "own", "s3://lake/t", "http://localhost:4", "use_ssl false,\n"},
		{"minio://token/lake/t", "aws", "s3://lake/t", "https://127.0.0.1:1", "[key, secret, token]"},
		{"minio://public/lake/t", "aws", "s3://lake/t", "http://127.0.0.1:2", "AnonymousAWSCredentialsProvider"},
		{"minio://bad/lake/t", "aws", "s3://lake/t", "", "MC_HOST_bad: want a host"},
		{"minio://unset/lake/t", "aws", "s3://lake/t", "", "MC_HOST_unset: not set"},
		{"gs://lake/t/", "aws", "gs://lake/t", "", "type gcs, scope 'gs://lake/'"},
		{"gs://lake/t?endpoint=http://localhost:4", "aws", "gs://lake/t", "http://localhost:4", "select error("},
		{inAzure("keyed"), "aws", inAzure("keyed"), "", "AccountKey=' || ltrim(getenv('AZURE_STORAGE_KEY')"},
		{inAzure("signed"), "aws", inAzure("signed"), "", "type azure"},
		{inAzure("other"), "aws", inAzure("other"), "", "provider credential_chain, account_name 'other'"},
		{inAzure("keyed") + "?endpoint=http://localhost:4", "aws", inAzure("keyed"), "http://localhost:4/keyed", "raise SystemExit("},
		{"file:///it's%1B", "aws", "/it's\x1b", "", "_scan('/it''s' || chr(27) || '')"},
	} {
		t.Setenv("AWS_PROFILE", c.profile)
		for _, format := range []manifest.PlaceKind{manifest.PlaceDelta, manifest.PlaceIceberg} {
			table := query.Describe(t.Context(), format, c.address, func(name string) string { return env[name] })
			text := fmt.Sprint(table.Note, table.Queries)
			if table.Address != c.plain || table.Endpoint != c.endpoint || !strings.Contains(text, c.want) {
				t.Errorf("got %+v, want %q", table, c)
			}
			if strings.Contains(text, "canary") || strings.Contains(text, "\x1b") {
				t.Errorf("%s: a secret or a control character is in %q", c.address, text)
			}
		}
	}
}

func TestNestedTypesFitOnOneLine(t *testing.T) {
	for text, want := range map[string]query.TypeName{
		`{"type":"array","elementType":{"type":"struct","fields":[{"name":"sku","type":"string"}]}}`: "array<struct<sku: string>>",
		`{"type":"map","key":"string","value":{"type":"list","element-id":3,"element":"long"}}`:      "map<string, list<long>>",
	} {
		var got query.TypeName
		if err := json.Unmarshal([]byte(text), &got); err != nil || got != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}
