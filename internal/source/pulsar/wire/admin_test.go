package wire

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestARedirectTakesTheTokenOnlyToHostsThatHaveIt(t *testing.T) {
	for _, c := range []struct{ name, target, broker, want string }{
		{"the same host", "127.0.0.1", "127.0.0.1:6650", "Bearer dummy"},
		{"a broker of the client", "localhost", "localhost:6650", "Bearer dummy"},
		{"another host", "localhost", "127.0.0.1:6650", ""},
	} {
		got := make(chan string, 1)
		owner := httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
			got <- r.Header.Get("Authorization")
			fmt.Fprint(out, "{}")
		}))
		defer owner.Close()
		first := httptest.NewServer(http.RedirectHandler(strings.Replace(owner.URL, "127.0.0.1", c.target, 1), http.StatusTemporaryRedirect))
		defer first.Close()
		admin, err := url.Parse(first.URL)
		if err != nil {
			t.Fatal(err)
		}
		client := Client{Login: Login{Token: TokenOf("dummy")}, conns: map[route]*conn{{host: c.broker}: nil}}
		if _, err := client.BlockingQuotas(t.Context(), admin, "persistent://public/default/in"); err != nil {
			t.Fatal(err)
		}
		if header := <-got; header != c.want {
			t.Errorf("%s gets %q, want %q", c.name, header, c.want)
		}
	}
}
