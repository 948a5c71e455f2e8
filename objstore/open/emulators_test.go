package open_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/contract"
	"github.com/ledgerfold/ledgerfold/objstore/doctor"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// One emulator serves all of these, because Azurite takes seconds to start.
func TestTheCloudsKeepWhatAStorePromises(t *testing.T) {
	peers.EachCloud(t, func(t *testing.T, cloud peers.Cloud) {
		for name, test := range map[string]func(*testing.T, peers.Cloud){
			"contract":       keepsTheContract,
			"races":          winsEachRaceOnce,
			"faults":         commitsOnceDespiteFaults,
			"damaged body":   refusesADamagedBody,
			"missing bucket": tellsAMissingBucket,
			"foreign":        readsForeignObjects,
		} {
			t.Run(name, func(t *testing.T) { test(t, cloud) })
		}
	})
}

func keepsTheContract(t *testing.T, cloud peers.Cloud) {
	if err := contract.TestStore(t.Context(), retry.New(openAt(t, cloud.URL("a/b"), cloud.Getenv), retry.Tries(3))); err != nil {
		t.Error(err)
	}
}

// The doctor's races have four clients with their own connections.
func winsEachRaceOnce(t *testing.T, cloud peers.Cloud) {
	var stores []objstore.Store
	for range 4 {
		stores = append(stores, retry.New(openAt(t, cloud.URL("races"), cloud.Getenv), retry.Tries(3)))
	}
	for race := range tier.Depth(t, 30, 60) {
		if err := contract.Commit.Test(t.Context(), fmt.Sprint(race), stores...); err != nil {
			t.Fatalf("race %d: %v", race, err)
		}
	}
	connect := func(context.Context) ([]objstore.Store, error) { return stores, nil }
	if err := (doctor.Examination{}).Admit(t.Context(), stores[0], connect); err != nil {
		t.Error(err)
	}
}

// faulty fails a fifth of all requests: before or after the emulator has carried them out, and in each way that a cloud can.
func faulty(cloud peers.Cloud, made *atomic.Int64) func(http.Handler) http.Handler {
	throttled, failed := refusalOf("gcs", 429, "rateLimitExceeded", ""), refusalOf("gcs", 503, "backendError", "")
	if cloud.IsAzure() {
		throttled, failed = refusalOf("azure", 503, "ServerBusy", ""), refusalOf("azure", 500, "InternalError", "")
	}
	reset := func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) }
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(1, 0))
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			mu.Lock()
			fault := random.IntN(30)
			mu.Unlock()
			if fault >= 6 {
				next.ServeHTTP(w, r)
				return
			}
			made.Add(1)
			if isReplyLost := fault >= 3; isReplyLost {
				next.ServeHTTP(httptest.NewRecorder(), r)
			}
			[]answerer{throttled, failed, reset}[fault%3](withoutPause{w}, r)
		})
	}
}

type withoutPause struct{ http.ResponseWriter }

func (w withoutPause) WriteHeader(status int) {
	w.Header().Del("Retry-After")
	w.ResponseWriter.WriteHeader(status)
}

// Three writers append to one topic and compact it. Each message must be there once.
func commitsOnceDespiteFaults(t *testing.T, cloud peers.Cloud) {
	var faults atomic.Int64
	unreliable := cloud.Through(t, faulty(cloud, &faults))
	connect := func() *ledgerfold.Store {
		return ledgerfold.New(retry.New(openAt(t, unreliable.URL("faults"), cloud.Getenv), retry.Tries(30)), manifest.Env{})
	}
	if _, err := connect().Create(t.Context(), "orders"); err != nil {
		t.Fatal(err)
	}
	var writers errgroup.Group
	var want []string
	for writer := range 3 {
		var keys []string
		for i := range 8 {
			keys = append(keys, fmt.Sprint(writer, "-", i))
		}
		want = append(want, keys...)
		store := connect()
		writers.Go(func() error {
			orders, err := store.Topic(t.Context(), "orders")
			for _, key := range keys {
				if err == nil {
					err = orders.Append(t.Context(), ledgerfold.Message{Key: []byte(key), Value: []byte(`{"n":1}`)})
				}
			}
			if err == nil && writer == 0 {
				_, err = orders.Compact(t.Context())
			}
			return err
		})
	}
	if err := writers.Wait(); err != nil {
		t.Fatal(err)
	}

	store := ledgerfold.New(retry.New(openAt(t, cloud.URL("faults"), cloud.Getenv), retry.Tries(3)), manifest.Env{})
	orders, err := store.Topic(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	reader, err := readerlib.Open(t.Context(), orders.Manifest(), readerlib.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for m, err := range reader.Messages(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(m.Key))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) || faults.Load() < 20 {
		t.Errorf("after %d faults the log has %q, want %q", faults.Load(), got, want)
	}
}

// fake-gcs-server ignores the checksum, so there only its value is checked.
func refusesADamagedBody(t *testing.T, cloud peers.Cloud) {
	var sum atomic.Value
	damaging := cloud.Through(t, func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			sum.Store(r.Header.Get("X-Goog-Hash"))
			_, _ = io.Copy(io.Discard, r.Body)
			r.Body = io.NopCloser(strings.NewReader("123456780"))
			next.ServeHTTP(w, r)
		})
	})
	err := openAt(t, damaging.URL("damaged"), cloud.Getenv).Put(t.Context(), "new", strings.NewReader("123456789"))
	if cloud.IsAzure() {
		wantUnknown(t, "Put", err)
	} else if sum.Load() != "crc32c=4waSgw==" { // 0xE3069283, the check value of CRC-32C
		t.Errorf("the checksum is %q", sum.Load())
	}
}

func tellsAMissingBucket(t *testing.T, cloud peers.Cloud) {
	s := openAt(t, strings.Replace(cloud.URL("x"), "lake", "pond", 1), cloud.Getenv)
	for _, name := range []string{"Get", "ReadAt", "List", "Delete"} { // a Put creates the bucket in fake-gcs-server
		if err := calls[name](t.Context(), s); !errors.Is(err, objstore.ErrInvalid) || !strings.Contains(err.Error(), "pond does not exist") {
			t.Errorf("%s = %v, want ErrInvalid", name, err)
		}
	}
}

// upload writes an object as another program would: with any name, over an old one, and with "Content-Encoding: gzip".
func upload(t *testing.T, cloud peers.Cloud, name, text string) []byte {
	t.Helper()
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, text)
	_ = w.Close()
	method, address := http.MethodPost, "/upload/storage/v1/b/lake/o?uploadType=media&contentEncoding=gzip&name="+url.QueryEscape(name)
	if cloud.IsAzure() {
		method, address = http.MethodPut, (&url.URL{Path: "/dummy/lake/" + name, RawQuery: peers.AzureSAS("rwdlc")}).String()
	}
	request, err := http.NewRequestWithContext(t.Context(), method, cloud.Endpoint+address, bytes.NewReader(packed.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	request.Close = true
	request.Header.Set("X-Ms-Blob-Type", "BlockBlob")
	request.Header.Set("X-Ms-Blob-Content-Encoding", "gzip")
	reply, err := http.DefaultClient.Do(request)
	if err != nil || reply.StatusCode/100 != 2 {
		t.Fatalf("upload %q: %v, %v", name, reply, err)
	}
	_ = reply.Body.Close()
	return packed.Bytes()
}

func readsForeignObjects(t *testing.T, cloud peers.Cloud) {
	names := []string{"in put+/a b+c.csv", "in put+/a#b?c&d=e", "in put+/a%2Fb", "in put+/dt=2026:01/ü@(1).csv"}
	stored := make(map[string][]byte)
	for _, name := range names {
		stored[name] = upload(t, cloud, name, name)
	}
	s := openAt(t, cloud.URL(""), cloud.Getenv).(source.ForeignBucket).Foreign()
	if got, err := list(t.Context(), s, "in put+/", ""); err != nil || !slices.Equal(got, names) {
		t.Fatalf("List = %q, %v; want %q", got, err, names)
	}
	for _, name := range names {
		got := make([]byte, len(stored[name])-3)
		if err := s.ReadAt(t.Context(), name, got, 3); err != nil || !bytes.Equal(got, stored[name][3:]) {
			t.Errorf("ReadAt(%q) = %q, %v", name, got, err)
		}
	}
	upload(t, cloud, names[0], "another text")
	if _, err := s.Get(t.Context(), names[0], 1000); !errors.Is(err, objstore.ErrNotFound) {
		t.Errorf("Get of an object that was replaced after the listing = %v, want ErrNotFound", err)
	}
}

func TestAzureTakesEachKindOfSecret(t *testing.T) {
	cloud := peers.Azurite(t)
	blobs := "BlobEndpoint=" + cloud.Endpoint + "/dummy"
	for _, c := range []struct {
		address string
		env     []string
		want    error
	}{
		{cloud.URL("s"), []string{"AZURE_STORAGE_ACCOUNT_NAME=dummy", "AZURE_STORAGE_ACCOUNT_KEY=" + peers.AzureKey + "\n"}, nil},
		{cloud.URL("s") + "/dummy/", []string{"AZURE_STORAGE_SAS_TOKEN=?" + peers.AzureSAS("rwdlc")}, nil},
		{cloud.Root + "/s", []string{"AZURE_STORAGE_CONNECTION_STRING=AccountName=dummy;AccountKey=" + peers.AzureKey + ";" + blobs + ";"}, nil},
		{cloud.Root + "/s", []string{"AZURE_STORAGE_CONNECTION_STRING=" + blobs + ";SharedAccessSignature=" + peers.AzureSAS("rwdlc")}, nil},
		{cloud.URL("s"), []string{"AZURE_STORAGE_CONNECTION_STRING=AccountName=other;AccountKey=eA==", "AZURE_STORAGE_KEY=" + peers.AzureKey}, nil},
		{cloud.URL("s"), []string{"AZURE_STORAGE_KEY=eA=="}, objstore.ErrDenied},
		{cloud.URL("s"), []string{"AZURE_STORAGE_SAS_TOKEN=" + peers.AzureSAS("rl")}, objstore.ErrDenied},
	} {
		cloud.Env = c.env
		s := openAt(t, c.address, cloud.Getenv)
		err := put(t.Context(), s, 10)
		if keys, _ := list(t.Context(), s, "", ""); err == nil && fmt.Sprint(keys) != "[new]" {
			t.Errorf("%q: List = %q", c.env, keys)
		}
		if err == nil {
			err = s.Delete(t.Context(), "new")
		}
		if !errors.Is(err, c.want) {
			t.Errorf("%q: got %v, want %v", c.env, err, c.want)
		}
	}
}
