package cases

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// lakePassword needs escapes in a URL, in a keyword string and in a password file.
const lakePassword = `s3cr3t:p@ss/w\rd 'x`

// ordersDatabase is a database with the table orders, the publication lake, and the role lake that can only read and replicate.
type ordersDatabase struct {
	*peers.Database
	t *testing.T
}

func startOrdersDatabase(t *testing.T) ordersDatabase {
	db := peers.StartPostgres(t)
	db.Query(`create table orders (id int primary key, item text); insert into orders values (1, 'tea'), (2, 'jam');
		create table others (id int primary key); create publication lake for table orders, others;
		create role lake login replication password $$` + lakePassword + `$$; grant select on orders, others to lake`)
	return ordersDatabase{db, t}
}

// url has no password if password is empty. Otherwise password must have its escapes.
func (db ordersDatabase) url(password string) string {
	return fmt.Sprintf("postgres://%s@%s:%s/postgres", strings.TrimSuffix("lake:"+password, ":"), db.Host, db.Port)
}

const lakePasswordInURL = `s3cr3t%3Ap%40ss%2Fw%5Crd%20%27x`

func writeFileIn(t *testing.T, folder, name, text string) string {
	t.Helper()
	path := filepath.Join(folder, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// succeed runs a command that must end with 0, and returns its output.
func succeed(t *testing.T, env []string, words ...string) string {
	t.Helper()
	r := try(t, env, "", words...)
	if r.code != 0 {
		t.Fatalf("%q: %v", words, r)
	}
	return r.out
}

func wantOrder(t *testing.T, env []string, topic, key, want string) {
	t.Helper()
	if got := succeed(t, env, "reader", "get", topic, key); !strings.Contains(got, want) && !strings.Contains(got, strconv.Quote(want)) {
		t.Errorf("the order %s is %s, want %s", key, got, want)
	}
}

// login is a way to reach the database.
type login struct {
	name, from string
	env        []string
	refusal    string // a part of the error; "": the login works
}

// check syncs into a new store. No password may be printed or stored; all of them begin with s3cr3t.
func (db ordersDatabase) check(l login) {
	db.t.Run(l.name, func(t *testing.T) {
		store, folder := t.TempDir(), t.TempDir()
		env := append([]string{"LEDGERFOLD_STORE=" + store}, l.env...)
		file := writeFileIn(t, folder, "sync.yaml", fmt.Sprintf("sources:\n  - {from: %q, publication: lake}\n", l.from))
		run := func(words ...string) {
			t.Helper()
			r := try(t, env, "", append(words, "--log-level", "debug")...)
			if l.refusal == "" && r.code != 0 || l.refusal != "" && (r.code != 2 || !strings.Contains(r.err, l.refusal)) {
				t.Errorf("%s: %v, want the refusal %q", words[1], r, l.refusal)
			}
			if strings.Contains(r.out+r.err, "s3cr3t") {
				t.Errorf("%s prints the password: %v", words[1], r)
			}
		}
		run("compact", "sync", file, "--dry-run")
		run("compact", "sync", file, "--metrics-file", filepath.Join(store, "sync.prom"))
		if l.refusal == "" {
			wantOrder(t, env, "public.orders", "2", `{"id":2,"item":"jam"}`)
		} else {
			succeed(t, env, "compact", "create", "orders")
			run("compact", "ingest", "orders", "--from", l.from, "--publication", "lake", "--table", "orders")
		}
		if found := objectsWith(t, store, os.Getenv, "s3cr3t"); found > 0 {
			t.Errorf("the password is in %d objects", found)
		}
		run("compact", "unsubscribe", "--from", l.from, "--publication", "lake")
	})
}

func TestPostgresLoginsWorkAsInPsql(t *testing.T) {
	db, home := startOrdersDatabase(t), t.TempDir()
	passwords := writeFileIn(t, home, ".pgpass", fmt.Sprintf("%s:%s:*:other:s3cr3t-other\n%[1]s:%[2]s:*:lake:%s\n", db.Host, db.Port, `s3cr3t\:p@ss/w\\rd 'x`))
	keywords := fmt.Sprintf("host=%s port=%s dbname=postgres user=lake", db.Host, db.Port)
	const wrong = "password authentication failed"
	for _, l := range []login{
		{name: "URL", from: db.url(lakePasswordInURL)},
		{name: "variables", from: "postgres://", env: []string{"PGHOST=" + db.Host, "PGPORT=" + db.Port, "PGUSER=lake", "PGDATABASE=postgres", "PGPASSWORD=" + lakePassword}},
		{name: "URL before variables", from: db.url(lakePasswordInURL), env: []string{"PGUSER=other", "PGDATABASE=other", "PGPASSWORD=s3cr3t-other"}},
		{name: ".pgpass", from: db.url(""), env: []string{"HOME=" + home}},
		{name: "PGPASSFILE", from: db.url(""), env: []string{"PGPASSFILE=" + passwords}},
		{name: "keywords", from: keywords + ` password='s3cr3t:p@ss/w\\rd \'x'`},
		{name: "wrong password in URL", from: db.url("s3cr3t-wrong"), refusal: wrong},
		{name: "wrong password in query", from: db.url("") + "?password=s3cr3t-wrong", refusal: wrong},
		{name: "wrong password in keywords", from: keywords + " password = 'very s3cr3t'", refusal: wrong},
		{name: "wrong password in variable", from: db.url(""), env: []string{"PGPASSWORD=s3cr3t-wrong"}, refusal: wrong},
		{name: "no password", from: db.url(""), refusal: wrong},
		{name: "server without TLS", from: db.url(lakePasswordInURL) + "?sslmode=require", refusal: "TLS"},
	} {
		db.check(l)
	}
}

// authority signs certificates for servers.
type authority struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
	file        string
}

// sign returns a new key and its certificate. The zero authority signs with that key.
func (a authority) sign(t *testing.T, template *x509.Certificate) authority {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	if a.key == nil {
		a = authority{certificate: template, key: key}
	}
	signed, err := x509.CreateCertificate(rand.Reader, template, a.certificate, &key.PublicKey, a.key)
	if err != nil {
		t.Fatal(err)
	}
	return authority{template, key, writeFileIn(t, t.TempDir(), "certificate.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})))}
}

func newAuthority(t *testing.T, name string) authority {
	return authority{}.sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
}

// requireTLS restarts the server with a certificate. It then refuses connections without TLS.
func (db ordersDatabase) requireTLS(root authority, template *x509.Certificate) {
	server := root.sign(db.t, template)
	key, err := x509.MarshalPKCS8PrivateKey(server.key)
	if err != nil {
		db.t.Fatal(err)
	}
	db.Stop()
	writeFileIn(db.t, db.Data, "server.key", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))
	writeFileIn(db.t, db.Data, "pg_hba.conf", "hostssl all all 127.0.0.1/32 scram-sha-256\n")
	db.Start("ssl=on", "ssl_cert_file="+server.file)
}

func TestPostgresIsVerifiedByItsCertificate(t *testing.T) {
	db, root, stranger := startOrdersDatabase(t), newAuthority(t, "root"), newAuthority(t, "stranger")
	url := db.url(lakePasswordInURL)
	verified := url + "?sslmode=verify-full&sslrootcert=" + root.file

	db.requireTLS(root, &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(db.Host)}})
	db.check(login{name: "verify-full", from: verified})
	db.check(login{name: "variables", from: url, env: []string{"PGSSLMODE=verify-full", "PGSSLROOTCERT=" + root.file}})
	db.check(login{name: "TLS by default", from: url})
	db.check(login{name: "another authority", from: url, env: []string{"PGSSLMODE=verify-full", "PGSSLROOTCERT=" + stranger.file}, refusal: "unknown authority"})
	db.check(login{name: "without TLS", from: url + "?sslmode=disable", refusal: "no encryption"})

	db.requireTLS(root, &x509.Certificate{DNSNames: []string{"db.example"}})
	db.check(login{name: "another name", from: verified, refusal: "certificate"})
	db.check(login{name: "verify-ca takes another name", from: url + "?sslmode=verify-ca&sslrootcert=" + root.file})
}

func (db ordersDatabase) wantSlots(want string) {
	db.t.Helper()
	if got := strings.Join(db.Query("select slot_name from pg_replication_slots order by 1"), " "); got != want {
		db.t.Errorf("the slots are %q, want %q", got, want)
	}
}

func TestOneTableOfPostgresIsIngestedUntilItsSlotIsDropped(t *testing.T) {
	db := startOrdersDatabase(t)
	env := []string{"LEDGERFOLD_STORE=" + t.TempDir(), "PGPASSWORD=" + lakePassword}
	ingest := func(want int64) {
		t.Helper()
		out := succeed(t, env, "compact", "ingest", "orders", "--from", db.url(""), "--publication", "lake", "--table", "public.orders")
		var added struct{ Messages int64 }
		if err := json.Unmarshal([]byte(out), &added); err != nil || added.Messages != want {
			t.Errorf("ingest prints %s, want %d messages", out, want)
		}
	}
	succeed(t, env, "compact", "create", "orders")
	if r := try(t, env, "", "compact", "ingest", "orders", "--from", db.url(""), "--publication", "lake"); r.code != 2 || !strings.Contains(r.err, "--table") {
		t.Errorf("two tables for one topic: %v", r)
	}
	db.wantSlots("")

	ingest(2)
	db.wantSlots("ledgerfold_postgres_lake")
	db.Query("update orders set item = 'rye' where id = 1; delete from orders where id = 2; insert into others values (1)")
	ingest(2)
	ingest(0)
	wantOrder(t, env, "orders", "1", `{"id":1,"item":"rye"}`)
	if r := try(t, env, "", "reader", "get", "orders", "2"); r.code != 3 {
		t.Errorf("the deleted order: %v", r)
	}

	if out := succeed(t, env, "compact", "unsubscribe", "orders", "--from", db.url("")); !strings.Contains(out, "ledgerfold_postgres_lake") {
		t.Errorf("unsubscribe does not name the slot: %s", out)
	}
	db.wantSlots("")
	if r := try(t, env, "", "compact", "unsubscribe", "orders", "--from", db.url("")); r.code != 3 {
		t.Errorf("a slot that is gone: %v", r)
	}

	db.Query("insert into orders values (3, 'oil')")
	ingest(1) // only the difference
	wantOrder(t, env, "orders", "3", `{"id":3,"item":"oil"}`)
	if status := try(t, env, "", "compact", "status", "orders"); !strings.Contains(status.out, `"log_gap"`) {
		t.Errorf("the status lacks the gap: %v", status)
	}
}

var retainedInMetrics = regexp.MustCompile(`(?m)^ledgerfold_retained_wal_bytes\{.*topic="public.orders".*\} (\S+)$`)

func TestTheRetainedWALOfPostgresIsReported(t *testing.T) {
	db, folder := startOrdersDatabase(t), t.TempDir()
	env := []string{"LEDGERFOLD_STORE=" + t.TempDir(), "PGPASSWORD=" + lakePassword}
	file := writeFileIn(t, folder, "sync.yaml", fmt.Sprintf("sources:\n  - {from: %q, publication: lake}\n", db.url("")))
	metricsFile := filepath.Join(folder, "sync.prom")
	now := time.Now()
	// cycle returns the bytes that its result, the status and the metrics must agree on.
	cycle := func() int64 {
		t.Helper()
		now = now.Add(11 * time.Minute) // idle cycles store what status shows only every ten minutes
		out := succeed(t, env, "compact", "sync", file, "--metrics-file", metricsFile, "--now", now.Format(time.RFC3339))
		retained := topicResults(t, result{out: out})["public.orders"].RetainedWAL
		metrics, err := os.ReadFile(metricsFile)
		found := retainedInMetrics.FindSubmatch(metrics)
		if found == nil {
			t.Fatalf("%v, and the metrics are:\n%s", err, metrics)
		}
		if inMetrics, _ := strconv.ParseFloat(string(found[1]), 64); int64(inMetrics) != retained {
			t.Errorf("the metrics have %s bytes, and the result %d", found[1], retained)
		}
		status := succeed(t, env, "compact", "status", "public.orders")
		if retained > 0 && !strings.Contains(status, fmt.Sprintf(`"retained_wal_bytes":%d`, retained)) {
			t.Errorf("the status lacks the %d bytes of the result: %s", retained, status)
		}
		return retained
	}
	inPostgres := func() int64 {
		bytes, err := strconv.ParseInt(db.Query("select pg_current_wal_flush_lsn() - restart_lsn from pg_replication_slots")[0], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return bytes
	}
	cycle()

	const written = 8 << 20
	db.Query(fmt.Sprintf("create table unpublished as select repeat('x', 1024) from generate_series(1, %d)", written/1024))
	least, retained := inPostgres(), cycle()
	if least < written || retained < least || retained > least+written/8 {
		t.Errorf("%d bytes are reported, and Postgres retains %d of %d that were written", retained, least, written)
	}

	// Postgres moves the beginning of a slot to a checkpoint that a reader has passed. A cycle reports what it has found at its start.
	var later []int64
	for range 3 {
		db.Query("checkpoint")
		later = append(later, cycle())
	}
	if slices.Min(later) > written/8 || inPostgres() > written/8 {
		t.Errorf("idle tables hold the log: %d bytes were reported, and Postgres retains %d", later, inPostgres())
	}
	t.Logf("retained %d bytes, and then %d", retained, later)
}
