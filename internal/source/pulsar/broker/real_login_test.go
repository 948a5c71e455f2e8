package broker_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// The role of these logins has no permission but "consume".
func TestRealLoginsReadAProtectedTopic(t *testing.T) {
	c := peers.Pulsar(t)
	ca, token := "pulsar-ca="+c.CA, "pulsar-token="+c.Token(t, 0)
	for name, login := range map[string]struct {
		service string
		options []string
	}{
		"a token":                       {c.Plain, []string{token}},
		"a token with TLS":              {c.TLS, []string{ca, token}},
		"a client certificate":          {c.TLS, []string{ca, "pulsar-cert=" + c.Cert, "pulsar-key=" + c.Key}},
		"a token at the proxy":          {c.Proxy, []string{token}},
		"a token at the proxy with TLS": {c.ProxyTLS, []string{ca, token}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMirrorIn(t, "secure", 0)
			m.service = login.service
			m.source.Produce(peers.PulsarSend{Messages: written("a=1 b=2"), Schema: &peers.PulsarSchema{Type: "STRING"}})
			m.ingest(login.options...)
			m.source.Unload()
			m.send("c=3")
			m.ingest(login.options...)
			m.has("a=1 b=2 c=3")
			if cursor, last := m.acknowledged(), m.source.State().Last; cursor != last {
				t.Errorf("the cursor is %v, want %v", cursor, last)
			}
		})
	}
}

func TestRealWrongLoginsAreDeniedWithoutShowingTheToken(t *testing.T) {
	c := peers.Pulsar(t)
	valid, expired := c.Token(t, 0), c.Token(t, -60)
	damaged := valid[:len(valid)-8] + "AAAAAAAA"
	for name, login := range map[string]struct{ service, token string }{
		"no token":                      {c.Plain, ""},
		"an expired token":              {c.Plain, expired},
		"a damaged token":               {c.Plain, damaged},
		"no token at the proxy":         {c.Proxy, ""},
		"an expired token at the proxy": {c.Proxy, expired},
		"an unknown authority":          {c.TLS, valid},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMirrorIn(t, "secure", 0)
			m.service = login.service
			m.send("a=1")
			_, err := m.try("pulsar-token=" + login.token)
			if !errors.Is(err, failure.ErrDenied) {
				t.Fatalf("got %v, want that access is denied", err)
			}
			if login.token != "" && strings.Contains(err.Error(), login.token) {
				t.Errorf("the error has the token: %v", err)
			}
			m.has("")
		})
	}
}

// The broker checks tokens each second, and hangs up unless its challenge is answered before the next check.
func TestRealChallengesAreAnsweredDuringACommit(t *testing.T) {
	c := peers.Pulsar(t)
	for name, service := range map[string]string{"at the broker": c.Plain, "at the proxy": c.Proxy} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const lifetime = 5
			m := newMirrorIn(t, "secure", 0)
			m.service = service
			m.ingest("pulsar-token=" + c.Token(t, 0)) // only later imports have a consumer while they commit
			m.send("a=1")
			file := filepath.Join(t.TempDir(), "token")
			m.must(os.WriteFile(file, []byte(c.Token(t, lifetime)), 0o600))
			consumers := 0
			slowCommit := sync.OnceFunc(func() {
				m.must(os.WriteFile(file, []byte(c.Token(t, 0)), 0o600))
				time.Sleep((lifetime + 3) * time.Second)
				consumers = m.source.State().Consumers
			})
			_, err := m.tryWith(func(op fault.Op) fault.Fault {
				if isCommit(op) {
					slowCommit()
				}
				return fault.None
			}, "pulsar-token=file:"+file)
			m.must(err)
			if consumers == 0 {
				t.Error("the broker has hung up during the commit")
			}
			m.has("a=1")
		})
	}
}
