package open_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/doctor"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
)

// eachClient runs a test with each client library and a new service, at the same time.
func eachClient(t *testing.T, test func(t *testing.T, service *service, s objstore.Store)) {
	t.Run("client", func(t *testing.T) { // returns when both have ended
		for name, url := range urls {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				service := newService(t)
				test(t, service, openAt(t, url, env(service.url)))
			})
		}
	})
}

// large is uploaded in three parts.
const large = 17 << 20

func put(ctx context.Context, s objstore.Store, size int) error {
	return s.Put(ctx, "new", bytes.NewReader(make([]byte, size)))
}

func list(ctx context.Context, s objstore.Store, prefix, after string) (keys []string, err error) {
	for e, err := range s.List(ctx, prefix, after) {
		if err != nil {
			return keys, err
		}
		keys = append(keys, e.Key)
	}
	return keys, nil
}

// calls are the methods of a store with arguments that succeed in a new service.
var calls = map[string]func(context.Context, objstore.Store) error{
	"Put":       func(ctx context.Context, s objstore.Store) error { return put(ctx, s, 10) },
	"large Put": func(ctx context.Context, s objstore.Store) error { return put(ctx, s, large) },
	"Get": func(ctx context.Context, s objstore.Store) error {
		_, err := s.Get(ctx, "there", 10)
		return err
	},
	"ReadAt": func(ctx context.Context, s objstore.Store) error {
		return s.ReadAt(ctx, "there", make([]byte, 4), 3)
	},
	"List": func(ctx context.Context, s objstore.Store) error {
		_, err := list(ctx, s, "", "")
		return err
	},
	"Delete": func(ctx context.Context, s objstore.Store) error { return s.Delete(ctx, "there") },
}

func wantUnknown(t *testing.T, what string, err error) {
	t.Helper()
	if err == nil || objstore.IsOutcome(err) {
		t.Errorf("%s = %v, want an error that is no outcome", what, err)
	}
}

// An object is created by one request, and only that one has a condition. AWS accepts
// no conditions for parts, and many services no checksums after a body.
func TestOnlyTheLastRequestOfAPutIsConditional(t *testing.T) {
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		for _, size := range []int{0, 10, large} {
			if err := put(t.Context(), s, size); err != nil {
				t.Fatal(err)
			}
			if b, _ := service.object("new"); !bytes.Equal(b, make([]byte, size)) {
				t.Errorf("the service has %d bytes, or others, want %d", len(b), size)
			}
			if err := s.Delete(t.Context(), "new"); err != nil {
				t.Fatal(err)
			}
		}
		for _, r := range service.seen() {
			if conditional := r.Header.Get("If-None-Match") == "*"; conditional != creates(r) {
				t.Errorf("%s %s: conditional is %v", r.Method, r.URL, conditional)
			}
			if sum := r.Header.Get("X-Amz-Content-Sha256"); strings.HasPrefix(sum, "STREAMING") || r.Header.Get("Content-Encoding") != "" {
				t.Errorf("%s %s has signatures or checksums inside its body: %s", r.Method, r.URL, sum)
			}
		}
		if n := len(service.seen()); n != 3+2+1+3+1 {
			t.Errorf("%d requests, want 3 deletes, 2 small puts, and a begin, 3 parts and a complete", n)
		}
	})
}

// Errors mean what they should, and each request is sent once: a client that repeats
// one would report its own object as that of another writer. No error has a secret.
func TestEveryRefusalHasItsOutcome(t *testing.T) {
	tier.Slow(t)
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		for _, c := range []struct {
			status int
			code   string
			want   error // nil for an unknown outcome
			text   string
		}{
			{500, "InternalError", nil, ""}, {503, "SlowDown", nil, ""}, {429, "SlowDown", nil, ""}, {408, "RequestTimeout", nil, ""},
			{409, "ConditionalRequestConflict", nil, ""}, {403, "RequestTimeTooSkewed", nil, ""},
			{403, "AccessDenied", objstore.ErrDenied, "AccessDenied"}, {403, "SignatureDoesNotMatch", objstore.ErrDenied, "SignatureDoesNotMatch"},
			{401, "Unauthorized", objstore.ErrDenied, "Unauthorized"}, {400, "ExpiredToken", objstore.ErrDenied, "ExpiredToken"},
			{404, "NoSuchBucket", objstore.ErrInvalid, "bucket ledger"}, {501, "NotImplemented", objstore.ErrInvalid, ""},
			{301, "PermanentRedirect", objstore.ErrInvalid, "region"}, {400, "AuthorizationHeaderMalformed", objstore.ErrInvalid, "region"},
		} {
			service.replace(refuseAll(c.status, c.code))
			for name, call := range calls {
				before := len(service.seen())
				err := call(t.Context(), s)
				switch {
				case c.want == nil:
					wantUnknown(t, name+" after "+c.code, err)
				case !errors.Is(err, c.want) || errors.Is(err, objstore.ErrNotFound) || !strings.Contains(err.Error(), c.text):
					t.Errorf("%s after %s = %v, want %v with %q", name, c.code, err, c.want, c.text)
				}
				if n := len(service.seen()) - before; n != 1 {
					t.Errorf("%s after %s was sent %d times", name, c.code, n)
				}
				wantNoSecret(t, err)
			}
		}
	})
}

func wantNoSecret(t *testing.T, err error) {
	t.Helper()
	for e := err; e != nil; e = errors.Unwrap(e) {
		text := fmt.Sprintf("%v %+v", e, e)
		for _, secret := range []string{accessKey, secretKey, sessionToken, "Signature="} {
			if strings.Contains(text, secret) {
				t.Errorf("an error has the secret %q: %s", secret, text)
			}
		}
	}
}

// There is no service, or its answer is a redirect or breaks off.
func TestOtherAnswersAreErrorsWithoutSecrets(t *testing.T) {
	tier.Slow(t)
	var followed atomic.Int64
	elsewhere := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { followed.Add(1) }))
	defer elsewhere.Close()
	gone := httptest.NewServer(nil)
	gone.Close()
	redirect := func(status int) answerer {
		return func(w http.ResponseWriter, r *http.Request) bool {
			http.Redirect(w, r, elsewhere.URL+r.URL.Path, status)
			return true
		}
	}
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		for what, answer := range map[string]answerer{
			"301": redirect(301), "302": redirect(302), "303": redirect(303), "307": redirect(307), "308": redirect(308),
			"reset": func(http.ResponseWriter, *http.Request) bool { panic(http.ErrAbortHandler) },
		} {
			service.replace(answer)
			for name, call := range calls {
				err := call(t.Context(), s)
				if err == nil {
					t.Errorf("%s after %s succeeded", name, what)
				}
				wantNoSecret(t, err)
			}
		}
	})
	if n := followed.Load(); n > 0 {
		t.Errorf("%d redirects were followed, with credentials", n)
	}
	for _, url := range urls {
		s := openAt(t, url, env(gone.URL))
		for name, call := range calls {
			err := call(t.Context(), s)
			wantUnknown(t, name+" without a service", err)
			wantNoSecret(t, err)
		}
	}
}

// An object was created and the answer lost. The outcome is unknown to the store, and
// known after a retry.
func TestALostAnswerIsUnknownAndARetryFindsOut(t *testing.T) {
	tier.Slow(t)
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		lost := map[string]answerer{
			"500": func(w http.ResponseWriter, r *http.Request) bool {
				service.serve(httptest.NewRecorder(), r)
				refuse(w, http.StatusInternalServerError, "InternalError")
				return true
			},
			"reset": func(_ http.ResponseWriter, r *http.Request) bool {
				service.serve(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			},
			// Nothing was created here: another request was in the way.
			"409": func(w http.ResponseWriter, r *http.Request) bool {
				refuse(w, http.StatusConflict, "ConditionalRequestConflict")
				return true
			},
		}
		for name, lose := range lost {
			for _, size := range []int{10, large} {
				if size == large && name != "500" {
					continue // takes long, and shows nothing new
				}
				service.replace(onlyCreates(lose))
				wantUnknown(t, "Put with a lost answer, "+name, put(t.Context(), s, size))
				service.replace(nil)
				if err := s.Delete(t.Context(), "new"); err != nil {
					t.Fatal(err)
				}

				var n atomic.Int64
				once := func(w http.ResponseWriter, r *http.Request) bool { return n.Add(1) == 1 && lose(w, r) }
				service.replace(onlyCreates(once))
				if err := put(t.Context(), retry.New(s, retry.Tries(3)), size); err != nil || n.Load() != 2 {
					t.Errorf("%s: a retried Put of %d bytes = %v, with %d creates, want 2", name, size, err, n.Load())
				}
				n.Store(0)
				if err := put(t.Context(), retry.New(s, retry.Tries(3)), 11); !errors.Is(err, objstore.ErrExists) {
					t.Errorf("%s: a retried Put of other bytes = %v, want ErrExists", name, err)
				}
				if err := s.Delete(t.Context(), "new"); err != nil {
					t.Fatal(err)
				}
			}
		}
		// Completing an upload can answer 200 and then an error.
		service.replace(onlyCreates(refuseAll(http.StatusOK, "InternalError")))
		wantUnknown(t, "large Put with 200 and an error", put(t.Context(), s, large))
	})
}

func TestAnUploadThatFailsLeavesNoParts(t *testing.T) {
	tier.Slow(t)
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		secondPart := func(r *http.Request) bool { return r.URL.Query().Get("partNumber") == "2" }
		for _, fails := range []func(*http.Request) bool{secondPart, creates} {
			service.replace(func(w http.ResponseWriter, r *http.Request) bool {
				return fails(r) && refuseAll(http.StatusInternalServerError, "InternalError")(w, r)
			})
			wantUnknown(t, "Put", put(t.Context(), s, large))
			if n := service.unfinished(); n != 0 {
				t.Errorf("%d uploads are left after a failure", n)
			}
		}

		ctx, cancel := context.WithCancel(t.Context())
		service.replace(func(_ http.ResponseWriter, r *http.Request) bool {
			if secondPart(r) {
				cancel()
			}
			return false
		})
		if err := put(ctx, s, large); !errors.Is(err, context.Canceled) || service.unfinished() != 0 {
			t.Errorf("a cancelled Put = %v and leaves %d uploads", err, service.unfinished())
		}

		// A failed abort changes no outcome. The upload is found later.
		service.replace(func(w http.ResponseWriter, r *http.Request) bool {
			return aborts(r) && refuseAll(http.StatusForbidden, "AccessDenied")(w, r)
		})
		if err := put(t.Context(), s, 10); err != nil {
			t.Fatal(err)
		}
		if err := put(t.Context(), s, large); !errors.Is(err, objstore.ErrExists) {
			t.Errorf("Put over an object = %v, want ErrExists", err)
		}
		service.replace(nil)
		uploader := s.(objstore.Uploader)
		for range uploader.Uploads(t.Context(), "other") {
			t.Error("an upload is listed under another prefix")
		}
		for u, err := range uploader.Uploads(t.Context(), "n") {
			if err != nil || u.Key != "new" {
				t.Fatalf("the listed upload is %v, %v", u, err)
			}
			for range 2 { // there is nothing to abort the second time
				if err := uploader.Abort(t.Context(), u); err != nil {
					t.Error(err)
				}
			}
		}
		if n := service.unfinished(); n != 0 {
			t.Errorf("%d uploads are left", n)
		}
	})
}

func TestAWrongAnswerToAReadIsAnError(t *testing.T) {
	ranged := func(rng string) answerer { // answers another range than the requested one
		return func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Header.Del("Range"); rng != "" {
				r.Header.Set("Range", rng)
			}
			return false
		}
	}
	ofStore := func(answer answerer) answerer {
		return func(w http.ResponseWriter, r *http.Request) bool {
			w.Header().Set("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
			return answer(w, r)
		}
	}
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		for what, answer := range map[string]answerer{
			"the whole object": ranged(""),
			"a later range":    ranged("bytes=4-7"),
			"a shorter range":  ranged("bytes=3-4"),
			"a longer range":   ranged("bytes=3-9"),
			"no total size": func(w http.ResponseWriter, _ *http.Request) bool {
				w.Header().Set("Content-Range", "bytes 3-6/*")
				w.WriteHeader(http.StatusPartialContent)
				fmt.Fprint(w, "3456")
				return true
			},
			"too few bytes": func(w http.ResponseWriter, _ *http.Request) bool {
				w.Header().Set("Content-Length", "4")
				w.Header().Set("Content-Range", "bytes 3-6/10")
				w.WriteHeader(http.StatusPartialContent)
				fmt.Fprint(w, "34")
				return true
			},
		} {
			service.replace(ofStore(answer))
			wantUnknown(t, "ReadAt that gets "+what, s.ReadAt(t.Context(), "there", make([]byte, 4), 3))
		}
		for what, answer := range map[string]answerer{
			"too few bytes": func(w http.ResponseWriter, _ *http.Request) bool {
				w.Header().Set("Content-Length", "10")
				fmt.Fprint(w, "01234")
				return true
			},
			"no length": func(w http.ResponseWriter, _ *http.Request) bool {
				w.(http.Flusher).Flush() // makes it chunked
				fmt.Fprint(w, "0123456789")
				return true
			},
		} {
			service.replace(ofStore(answer))
			b, err := s.Get(t.Context(), "there", 10)
			if wantUnknown(t, "Get that gets "+what, err); b != nil {
				t.Errorf("Get that gets %s returns %q", what, b)
			}
		}
	})
}

// A bucket can have objects of other programs, and a service can ignore the start key.
func TestAListingIsInOrderOrAnError(t *testing.T) {
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		for what, c := range map[string]struct {
			page          page
			prefix, after string
			want          []string
			fails         bool
		}{
			"out of order":         {page{keys: []string{"a", "c", "b"}}, "", "", []string{"a", "c"}, true},
			"a key twice":          {page{keys: []string{"a", "a"}}, "", "", []string{"a"}, true},
			"the same page again":  {page{keys: []string{"a", "b"}, truncated: true, next: "again"}, "", "", []string{"a", "b"}, true},
			"no continuation":      {page{keys: []string{"a"}, truncated: true}, "", "", nil, true},
			"more than is asked":   {page{keys: []string{"a", "m/1", "m/2", "m/3", "n"}}, "m/", "m/1", []string{"m/2", "m/3"}, false},
			"keys of other things": {page{keys: []string{"m/", "m/ 0", "m/1 copy", "m/2", "m/\u00fc"}}, "m/", "", []string{"m/2"}, false},
		} {
			service.replace(func(w http.ResponseWriter, _ *http.Request) bool {
				c.page.write(w)
				return true
			})
			got, err := list(t.Context(), s, c.prefix, c.after)
			if c.fails {
				wantUnknown(t, "List that gets "+what, err)
			}
			if !c.fails && err != nil || c.want != nil && !slices.Equal(got, c.want) {
				t.Errorf("List that gets %s = %q, %v; want %q", what, got, err, c.want)
			}
		}
	})
}

// The doctor finds what is wrong with a service before the first topic is created. Both
// client libraries turn answers into errors in their own ways.
func TestTheDoctorFindsWhatAServiceDoesWrong(t *testing.T) {
	refuseConditions := func(status int, code string) answerer {
		return func(w http.ResponseWriter, r *http.Request) bool {
			return r.Header.Get("If-None-Match") != "" && refuseAll(status, code)(w, r)
		}
	}
	ignore := func(header string) answerer {
		return func(_ http.ResponseWriter, r *http.Request) bool { r.Header.Del(header); return false }
	}
	for name, c := range map[string]struct {
		answer answerer
		want   string
	}{
		"ignores conditions":         {ignore("If-None-Match"), "ignores the condition"},
		"has no conditions":          {refuseConditions(501, "NotImplemented"), "NotImplemented"},
		"calls conditions a mistake": {refuseConditions(400, "InvalidArgument"), "refused by a test"},
		"lists out of order":         {outOfOrder, "out of order"},
	} {
		for _, url := range urls {
			service := newService(t)
			service.replace(c.answer)
			s := retry.New(openAt(t, url, env(service.url)), retry.Tries(3))
			stores := []objstore.Store{s, s}
			connect := func(context.Context) ([]objstore.Store, error) { return stores, nil }
			err := doctor.Examination{}.Admit(t.Context(), s, connect)
			if !errors.Is(err, doctor.ErrUnfit) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s, %s: got %v, want ErrUnfit with %q", url, name, err, c.want)
			}
		}
	}
}

func outOfOrder(w http.ResponseWriter, r *http.Request) bool {
	prefix := r.URL.Query().Get("prefix")
	if !strings.Contains(prefix, "/commit/") {
		return false
	}
	page{keys: []string{prefix + "b", prefix + "a"}}.write(w)
	return true
}
