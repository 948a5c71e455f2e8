package open_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/throttle"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// This file has what the clients of Google Cloud Storage and Azure make of canned replies. emulators_test.go has whole services.

// canned opens a store in a server that gives every request the same answer, and counts the requests.
func canned(t *testing.T, at func(string) peers.Cloud, answer answerer) (objstore.Store, *atomic.Int64) {
	t.Helper()
	requests := new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		_, _ = io.Copy(io.Discard, r.Body)
		answer(w, r)
	}))
	t.Cleanup(server.Close)
	cloud := at(server.URL)
	return openAt(t, cloud.URL(""), cloud.Getenv), requests
}

// azureWithSAS has its secret in the URL of each request.
func azureWithSAS(endpoint string) peers.Cloud {
	cloud := peers.AzureAt(endpoint)
	cloud.Env = []string{"AZURE_STORAGE_SAS_TOKEN=?sv=2022-11-02&sig=" + sessionToken}
	return cloud
}

var clouds = map[string]func(string) peers.Cloud{"gcs": peers.GCSAt, "azure": azureWithSAS}

func refusalOf(cloud string, status int, code, message string) answerer {
	return func(w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("Retry-After", "7")
		if cloud == "azure" {
			peers.RefuseAsAzure(w, status, code)
			return true
		}
		w.WriteHeader(status)
		fmt.Fprintf(w, `{"error":{"code":%d,"message":%q,"errors":[{"reason":%q}]}}`, status, message, code)
		return true
	}
}

// cloudCalls has no large Put, which is one request like any other.
var cloudCalls = []string{"Put", "Get", "ReadAt", "List", "Delete"}

func TestEveryRefusalOfACloudHasItsOutcome(t *testing.T) {
	unknown, throttled := errors.New("unknown"), errors.New("throttled")
	denied, invalid := objstore.ErrDenied, objstore.ErrInvalid
	type except = map[string]error
	for _, c := range []struct {
		cloud         string
		status        int
		code, message string
		want          error
		except        except // by call
	}{
		{"gcs", 412, "conditionNotMet", "", unknown, except{"Put": objstore.ErrExists}},
		{"gcs", 412, "orgPolicyConstraintFailed", "", denied, nil},
		{"gcs", 404, "notFound", "No such object: lake/there", invalid, except{"Get": objstore.ErrNotFound, "ReadAt": objstore.ErrNotFound, "Delete": nil}},
		{"gcs", 404, "notFound", "The specified bucket does not exist.", invalid, nil},
		{"gcs", 429, "rateLimitExceeded", "", throttled, nil},
		{"gcs", 403, "userRateLimitExceeded", "", throttled, nil},
		{"gcs", 503, "backendError", "Please reduce your request rate.", throttled, nil},
		{"gcs", 503, "backendError", "", unknown, nil},
		{"gcs", 500, "internalError", "", unknown, nil},
		{"gcs", 408, "", "", unknown, nil},
		{"gcs", 409, "conflict", "", unknown, nil},
		{"gcs", 400, "invalid", "Provided CRC32C doesn't match", unknown, nil},
		{"gcs", 400, "required", "Bucket is a requester pays bucket", invalid, nil},
		{"gcs", 400, "cloudKmsDisabledKey", "", invalid, nil},
		{"gcs", 401, "authError", "", denied, nil},
		{"gcs", 403, "forbidden", "", denied, nil},
		{"azure", 409, "BlobAlreadyExists", "", unknown, except{"Put": objstore.ErrExists}},
		{"azure", 412, "ConditionNotMet", "", unknown, except{"Put": objstore.ErrExists}},
		{"azure", 404, "BlobNotFound", "", unknown, except{"Get": objstore.ErrNotFound, "ReadAt": objstore.ErrNotFound, "Delete": nil}},
		{"azure", 404, "ContainerNotFound", "", invalid, nil},
		{"azure", 404, "ResourceNotFound", "", denied, nil},
		{"azure", 503, "ServerBusy", "", throttled, nil},
		{"azure", 429, "", "", throttled, nil},
		{"azure", 503, "", "", unknown, nil},
		{"azure", 500, "OperationTimedOut", "", throttled, nil},
		{"azure", 500, "InternalError", "", unknown, nil},
		{"azure", 409, "PathConflict", "", unknown, nil},
		{"azure", 400, "Md5Mismatch", "", unknown, nil},
		{"azure", 400, "InvalidHeaderValue", "", invalid, nil},
		{"azure", 409, "BlobArchived", "", invalid, nil},
		{"azure", 412, "LeaseIdMissing", "", denied, nil},
		{"azure", 403, "AuthenticationFailed", "", denied, nil},
		{"azure", 401, "InvalidAuthenticationInfo", "", denied, nil},
	} {
		s, requests := canned(t, clouds[c.cloud], refusalOf(c.cloud, c.status, c.code, c.message))
		for _, name := range cloudCalls {
			want, isExcepted := c.except[name]
			if !isExcepted {
				want = c.want
			}
			what := fmt.Sprintf("%s of %s after %d %s", name, c.cloud, c.status, c.code)
			requests.Store(0)
			err := calls[name](t.Context(), s)
			refusal, isThrottled := errors.AsType[*throttle.Refusal](err)
			switch {
			case isThrottled != (want == throttled), isThrottled && refusal.RetryAfter != 7*time.Second:
				t.Errorf("%s = %v with %#v, want %v", what, err, refusal, want)
			case want == unknown, want == throttled:
				wantUnknown(t, what, err)
			case !errors.Is(err, want):
				t.Errorf("%s = %v, want %v", what, err, want)
			}
			if name == "Put" && requests.Load() != 1 {
				t.Errorf("%s was sent %d times", what, requests.Load())
			}
			if want == denied || want == invalid {
				if hint := fmt.Sprint(exit.Of(err).Hint); strings.Contains(strings.ToLower(hint), "aws") {
					t.Errorf("%s has the hint of S3: %s", what, hint)
				}
			}
			wantNoSecret(t, err)
		}
	}
}

func TestAPageIsNoReplyOfACloud(t *testing.T) {
	for cloud, at := range clouds {
		for what, answer := range pages {
			s, _ := canned(t, at, answer)
			for _, name := range cloudCalls {
				if err := calls[name](t.Context(), s); !errors.Is(err, objstore.ErrNoStore) || errors.Is(err, objstore.ErrNotFound) {
					t.Errorf("%s of %s that gets %s = %v, want ErrNoStore", name, cloud, what, err)
				}
			}
		}
	}
}

func TestCloudsFollowNoRedirectAndShowNoSecret(t *testing.T) {
	for cloud, at := range clouds {
		for what, answer := range map[string]answerer{
			"a redirect": func(w http.ResponseWriter, r *http.Request) bool {
				http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
				return true
			},
			"a reset": func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) },
		} {
			s, requests := canned(t, at, answer)
			for _, name := range cloudCalls {
				err := calls[name](t.Context(), s)
				wantUnknown(t, name+" of "+cloud+" after "+what, err)
				wantNoSecret(t, err)
			}
			if n := requests.Load(); n != int64(len(cloudCalls)) {
				t.Errorf("%s: %d requests after %s, want one for each call", cloud, n, what)
			}
		}
	}
}

// A 404 of a proxy in front of a bucket that has the object must not make a topic look shorter.
func TestAnUnusual404OfGoogleIsCheckedByAListing(t *testing.T) {
	for items, isMissing := range map[string]bool{``: true, `{"name":"there2"}`: true, `{"name":"there"}`: false} {
		s, _ := canned(t, peers.GCSAt, func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Query().Get("prefix") == "there" {
				fmt.Fprintf(w, `{"kind":"storage#objects","items":[%s]}`, items)
			} else {
				http.NotFound(w, r)
			}
			return true
		})
		getErr, deleteErr := calls["Get"](t.Context(), s), calls["Delete"](t.Context(), s)
		if getErr == nil || errors.Is(getErr, objstore.ErrNotFound) != isMissing || (deleteErr == nil) != isMissing {
			t.Errorf("with [%s] listed, Get = %v and Delete = %v", items, getErr, deleteErr)
		}
	}
}

func TestADownloadOfGoogleMayComeInChunksButNotCompressedOnTheWay(t *testing.T) {
	for stored, isRead := range map[string]bool{"gzip": true, "identity": false} {
		s, _ := canned(t, peers.GCSAt, func(w http.ResponseWriter, r *http.Request) bool {
			body := "0123456789"
			w.Header().Set("X-Goog-Generation", "1")
			w.Header().Set("X-Goog-Stored-Content-Length", "10")
			w.Header().Set("X-Goog-Stored-Content-Encoding", stored)
			w.Header().Set("Content-Encoding", "gzip")
			if r.Header.Get("Range") != "" {
				body = "3456"
				w.Header().Set("Content-Range", "bytes 3-6/10")
				w.WriteHeader(http.StatusPartialContent)
			}
			w.(http.Flusher).Flush()
			fmt.Fprint(w, body)
			return true
		})
		for _, name := range []string{"Get", "ReadAt"} {
			if err := calls[name](t.Context(), s); (err == nil) != isRead {
				t.Errorf("%s of an object that is stored as %s = %v", name, stored, err)
			}
		}
	}
}

func TestAnEmptyPageDoesNotEndTheListingOfACloud(t *testing.T) {
	tier.Slow(t)
	const blob = `<Blob><Name Encoded="true">%61</Name><Properties><Last-Modified>Thu, 01 Jan 2026 00:00:00 GMT</Last-Modified></Properties></Blob>`
	for cloud, replies := range map[string][2]string{
		"gcs":   {`{"kind":"storage#objects","nextPageToken":"n"}`, `{"kind":"storage#objects","items":[{"name":"a","size":"1"}]}`},
		"azure": {`<EnumerationResults><Blobs/><NextMarker>n</NextMarker></EnumerationResults>`, `<EnumerationResults><Blobs>` + blob + `</Blobs><NextMarker/></EnumerationResults>`},
	} {
		for _, isCutOff := range []bool{false, true} {
			s, _ := canned(t, clouds[cloud], func(w http.ResponseWriter, r *http.Request) bool {
				w.Header().Set("X-Ms-Request-Id", "test")
				reply := replies[len(r.FormValue("pageToken")+r.FormValue("marker"))]
				if isCutOff && reply == replies[1] {
					reply = reply[:len(reply)-2]
				}
				fmt.Fprint(w, reply)
				return true
			})
			keys, err := list(t.Context(), s, "", "")
			if (err != nil) != isCutOff || (!isCutOff && fmt.Sprint(keys) != "[a]") {
				t.Errorf("%s, cut off %v: List = %q, %v", cloud, isCutOff, keys, err)
			}
		}
	}
}

func TestACloudTellsWhetherItKeepsDeletedObjects(t *testing.T) {
	const listing = `<EnumerationResults><Blobs><Blob><Name>a</Name>%s</Blob></Blobs></EnumerationResults>`
	const service = `<StorageServiceProperties><DeleteRetentionPolicy><Enabled>%v</Enabled></DeleteRetentionPolicy></StorageServiceProperties>`
	for _, c := range []struct {
		cloud, listing, settings string
		want                     bool
	}{
		{"gcs", "", `{"kind":"storage#bucket","softDeletePolicy":{"retentionDurationSeconds":"0"}}`, false},
		{"gcs", "", `{"kind":"storage#bucket","softDeletePolicy":{"retentionDurationSeconds":"604800"}}`, true},
		{"gcs", "", `{"kind":"storage#bucket","versioning":{"enabled":true}}`, true},
		{"azure", fmt.Sprintf(listing, ""), fmt.Sprintf(service, false), false},
		{"azure", fmt.Sprintf(listing, ""), fmt.Sprintf(service, true), true},
		{"azure", fmt.Sprintf(listing, "<VersionId>1</VersionId>"), fmt.Sprintf(service, false), true},
	} {
		s, _ := canned(t, clouds[c.cloud], func(w http.ResponseWriter, r *http.Request) bool {
			w.Header().Set("X-Ms-Request-Id", "test")
			fmt.Fprint(w, map[bool]string{true: c.listing, false: c.settings}[r.FormValue("comp") == "list"])
			return true
		})
		if got, err := s.(objstore.Versioned).KeepsDeleted(t.Context()); got != c.want || err != nil {
			t.Errorf("%+v: KeepsDeleted = %v, %v", c, got, err)
		}
	}
}

// usedBody fails the test if it is read after its Put has returned.
type usedBody struct {
	*bytes.Reader
	t        *testing.T
	isReused atomic.Bool
}

func (b *usedBody) ReadAt(p []byte, off int64) (int, error) {
	if b.isReused.Load() {
		b.t.Error("the body is read after Put has returned")
	}
	return b.Reader.ReadAt(p, off)
}

func TestABodyIsNotReadAfterAnEarlyRefusal(t *testing.T) {
	answered, drained := context.WithCancel(t.Context())
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		_ = control.EnableFullDuplex()
		w.Header().Set("X-Ms-Error-Code", "BlobAlreadyExists")
		w.Header().Set("Content-Length", "0")
		w.WriteHeader(http.StatusConflict)
		_ = control.Flush()
		<-answered.Done()
		_, _ = io.Copy(io.Discard, r.Body)
	}))
	defer server.Close()
	cloud := peers.AzureAt(server.URL)
	body := &usedBody{Reader: bytes.NewReader(make([]byte, large)), t: t}
	err := openAt(t, cloud.URL(""), cloud.Getenv).Put(t.Context(), "new", body)
	body.isReused.Store(true)
	drained()
	if !errors.Is(err, objstore.ErrExists) {
		t.Errorf("Put = %v, want ErrExists", err)
	}
}
