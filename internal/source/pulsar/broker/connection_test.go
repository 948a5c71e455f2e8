package broker

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

func TestAddresses(t *testing.T) {
	for text, want := range map[string]string{
		"pulsar://a/orders":                      "[a:6650] persistent://public/default/orders",
		"pulsar+ssl://a,[::1]:7/shop/cdc/*":      "[a:6651 [::1]:7] persistent://shop/cdc/*",
		"pulsar://a:1/persistent://shop/cdc/x":   "[a:1] persistent://shop/cdc/x",
		"pulsar://a:1":                           "does not end with a topic",
		"pulsar://a:1/cdc/x":                     "does not end with a topic",
		"pulsar://a:1/*/cdc/x":                   "only the topic can have wildcards",
		"pulsar://a:port/x":                      "its port is wrong",
		"pulsar+tls://a/x":                       "the scheme of a broker",
		"pulsar://a/non-persistent://shop/cdc/x": "keeps no messages",
		"pulsar://me:hunter2@a/x":                "it has a user",
	} {
		a, err := parseAddress(text)
		got := fmt.Sprint(a.hosts, " ", a.topic, " ", err)
		if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func (w *world) write(name, text string) string {
	path := filepath.Join(w.TempDir(), name)
	w.ok(os.WriteFile(path, []byte(text), 0o600))
	return path
}

// wantsToken makes the broker refuse other logins, with an error that repeats their token.
func (w *world) wantsToken(token string) {
	w.Intercept(func(s *brokertest.Session, f wire.Frame) bool {
		isRefused := f.Command == wire.Connect && (f.Body.Text(5) != "token" || f.Body.Text(3) != token)
		if isRefused {
			s.Refuse(-1, wire.CodeAuthentication, "bad token "+f.Body.Text(3))
		}
		return isRefused
	})
}

func TestATokenIsSentAndNeverShown(t *testing.T) {
	w := newWorld(t, 0, "pulsar-token=hunter2")
	w.wantsToken("right")
	w.fails(failure.ErrDenied, "bad token ***")
	w.set("pulsar-token=token:right")
	w.add()
}

func TestAChallengeGetsTheRenewedToken(t *testing.T) {
	w := newWorld(t, 0)
	file := w.write("token", "old\n")
	w.set("pulsar-token=file://" + file)
	answers := make(chan string, 1)
	var waiting wire.Fields
	w.Intercept(func(s *brokertest.Session, f wire.Frame) bool {
		switch f.Command {
		case wire.Partitions: // which is answered only after the challenge
			if err := os.WriteFile(file, []byte("new\n"), 0o600); err != nil {
				t.Error(err)
			}
			waiting = f.Body
			s.Send(wire.AuthChallenge, nil)
		case wire.AuthResponse:
			answers <- f.Body.Bytes(2).Text(2)
			s.Send(wire.PartitionsAnswer, wire.Fields(nil).WithInt(2, waiting.Int(2)))
		}
		return f.Command == wire.Partitions
	})
	w.add()
	w.equal("the token", <-answers, "new")
}

func TestOAuthGetsItsTokenFromTheIssuer(t *testing.T) {
	var requests atomic.Int32
	issuer := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		out.Header().Set("Content-Type", "application/json")
		id, secret, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/.well-known/openid-configuration":
			fmt.Fprintf(out, `{"token_endpoint":"http://%s/token"}`, r.Host)
		case id == "lake" && secret == "right" && r.FormValue("audience") == "urn:pulsar":
			requests.Add(1)
			fmt.Fprint(out, `{"access_token":"issued","token_type":"Bearer","expires_in":3600}`)
		default:
			http.Error(out, `{"error":"`+secret+r.FormValue("client_secret")+`"}`, http.StatusUnauthorized)
		}
	}))
	defer issuer.Close()
	w := newWorld(t, 0, "pulsar-audience=urn:pulsar")
	w.wantsToken("issued")
	keyFile := func(secret string) string {
		return w.write("key.json", fmt.Sprintf(`{"type":"client_credentials","client_id":"lake","client_secret":%q,"issuer_url":%q}`, secret, issuer.URL))
	}
	w.set("pulsar-oauth=" + keyFile("hunter2"))
	if _, err := w.try(); !errors.Is(err, failure.ErrDenied) || strings.Contains(err.Error(), "hunter2") {
		t.Fatal(err)
	}
	w.set("pulsar-oauth=" + keyFile("right"))
	w.add()
	w.equal("tokens", requests.Load(), 1)
}

func TestTLSChecksBothCertificates(t *testing.T) {
	web := httptest.NewUnstartedServer(nil) // only for its certificate, which is for 127.0.0.1
	web.StartTLS()
	web.Close()
	pair := web.TLS.Certificates[0]
	w := worldAt(t, brokertest.Start(t, &tls.Config{Certificates: web.TLS.Certificates, ClientAuth: tls.RequireAnyClientCert}), 0)
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	w.ok(err)
	certificate := w.write("cert.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})))
	w.options.From = strings.Replace(w.options.From, "pulsar:", "pulsar+ssl:", 1)
	w.fails(failure.ErrDenied, "--pulsar-ca")
	w.set("pulsar-ca=" + certificate)
	w.fails(failure.ErrDenied, "--pulsar-cert")
	w.set("pulsar-cert="+certificate, "pulsar-key=absent.pem")
	w.fails(source.ErrMissing, "absent.pem")
	w.set("pulsar-key=" + w.write("key.pem", string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))))
	w.send("a=1")
	w.add()
	w.hasState("a=1")
}

func TestAProxyRefusesAMissingTopicWithTheAnswerOfALookup(t *testing.T) {
	w := newWorld(t, 0)
	w.Intercept(func(s *brokertest.Session, f wire.Frame) bool {
		if f.Command == wire.Partitions {
			const failed = 2
			s.Send(wire.LookupAnswer, wire.Fields(nil).WithInt(3, failed).WithInt(4, f.Body.Int(2)).WithInt(6, wire.CodeTopicNotFound))
		}
		return f.Command == wire.Partitions
	})
	if _, err := w.try(); !errors.Is(err, source.ErrMissing) {
		t.Errorf("got %v, want that the topic does not exist", err)
	}
}

func TestALookupFollowsRedirectsAndProxies(t *testing.T) {
	for _, isProxy := range []bool{false, true} {
		w := newWorld(t, 0)
		w.send("a=1")
		front, owner := brokertest.Start(t, nil), w.Host
		if isProxy {
			front, owner = w.Broker, "behind.invalid:6650"
		} else {
			front.Create("in", 0)
		}
		var proxiedTo atomic.Value
		front.Intercept(func(s *brokertest.Session, f wire.Frame) bool {
			if f.Command == wire.Connect {
				proxiedTo.Store(f.Body.Text(6))
			}
			if f.Command == wire.Lookup {
				s.Send(wire.LookupAnswer, wire.Fields(nil).WithText(1, "pulsar://"+owner).WithBool(3, isProxy).WithInt(4, f.Body.Int(2)).WithBool(8, isProxy))
			}
			return f.Command == wire.Lookup
		})
		w.options.From = front.Address("in")
		w.add()
		w.hasState("a=1")
		if isProxy {
			w.equal("the broker behind the proxy", proxiedTo.Load(), owner)
		}
	}
}

func TestABrokerThatHangsOrSendsGarbageGivesAClearError(t *testing.T) {
	tier.Slow(t)
	for _, c := range []struct {
		at     wire.Command
		answer string
		kind   error
		text   string
	}{
		{wire.Connect, "", failure.ErrUnreachable, "binary port"},
		{wire.Connect, "HTTP/1.1 400 Bad Request\r\n", failure.ErrProtocol, "binary port"},
		{wire.Subscribe, "", failure.ErrUnreachable, "unanswered"},
		{wire.Flow, "", failure.ErrUnreachable, "has sent none"},
		{wire.Flow, "\x7f\xff\xff\xff", failure.ErrProtocol, "the limit is"},
		{wire.Flow, "\x00\x00\x00\x05\x00\x00\x00\x09\x00", failure.ErrProtocol, "longer than its frame"},
		{wire.Flow, "\x00\x00\x00\x05\x00\x00\x00\x01\xff", failure.ErrProtocol, "no Protobuf"},
	} {
		t.Run(c.text, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 0)
			if c.answer == "" {
				w.driver.Timeout = 2 * time.Second
			}
			w.send("a=1")
			w.Intercept(func(s *brokertest.Session, f wire.Frame) bool {
				if f.Command == c.at {
					s.Write([]byte(c.answer))
				}
				return f.Command == c.at
			})
			w.fails(c.kind, c.text)
		})
	}
}

func TestMessagesThatSuddenlyGrowAreReadWithinTheQueue(t *testing.T) {
	w := newWorld(t, 0)
	w.env.MaxMemory = 1 << 20
	for i := range 340 {
		w.Send("in", brokertest.Single(brokertest.Text(fmt.Sprint(i), strings.Repeat("x", 1+i/300*100_000))))
	}
	w.equal("messages", w.add().Messages, 340)
	w.hasDoubts()
}
