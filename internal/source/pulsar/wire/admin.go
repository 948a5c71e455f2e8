package wire

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Quota is a backlog quota. A limit that is not positive is none.
type Quota struct {
	Bytes   int64  `json:"limitSize"`
	Seconds int64  `json:"limitTime"`
	Policy  string `json:"policy"` // such as producer_exception
}

// BlockingQuotas returns the quotas of a topic that make its producers wait or fail. The binary protocol does not tell them,
// so it asks the admin API at an address.
func (c *Client) BlockingQuotas(ctx context.Context, admin *url.URL, topic string) (blocking []Quota, _ error) {
	address := *admin
	address.Path = strings.TrimSuffix(admin.Path, "/") + "/admin/v2/" + strings.Replace(topic, "://", "/", 1) + "/backlogQuotaMap"
	address.RawPath, address.RawQuery = "", "applied=true"
	var quotas struct {
		Size Quota `json:"destination_storage"`
		Age  Quota `json:"message_age"`
	}
	if err := c.get(ctx, &address, &quotas); err != nil {
		return nil, fmt.Errorf("get the backlog quotas of %s: %w", topic, err)
	}
	quotas.Size.Seconds, quotas.Age.Bytes = 0, 0 // each kind ignores the limit of the other
	for _, q := range []Quota{quotas.Size, quotas.Age} {
		hasLimit := q.Bytes > 0 || q.Seconds > 0
		if hasLimit && strings.HasPrefix(q.Policy, "producer_") {
			blocking = append(blocking, q)
		}
	}
	return blocking, nil
}

// get decodes an answer of the admin API. A broker redirects the request to the owner of the topic, which needs the token too.
// But the address may also be a gateway that redirects anywhere. So the token goes only to the host of the address, and to
// brokers that have got it already. Any other host is asked without it.
func (c *Client) get(ctx context.Context, address *url.URL, answer any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil {
		return err
	}
	if c.Login.Token != nil {
		token, err := c.Login.Token(ctx)
		if err != nil {
			return err
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	client := http.Client{
		Timeout:   c.Patience(),
		Transport: &http.Transport{TLSClientConfig: c.Login.TLS.Clone(), DisableKeepAlives: true},
		CheckRedirect: func(next *http.Request, earlier []*http.Request) error {
			if len(earlier) >= maxRedirects || next.URL.Scheme != address.Scheme {
				return errors.New("it redirects too often, or to another scheme")
			}
			next.Header = request.Header.Clone()
			if host := next.URL.Hostname(); !strings.EqualFold(host, address.Hostname()) && !c.hasLoggedInAt(host) {
				next.Header.Del("Authorization")
			}
			return nil
		},
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the admin API answers %s", response.Status)
	}
	return json.UnmarshalRead(io.LimitReader(response.Body, 1<<20), answer)
}

// hasLoggedInAt reports whether the client has connected to a broker on a host, directly or through a proxy.
func (c *Client) hasLoggedInAt(host string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for to := range c.conns {
		for _, address := range []string{to.host, to.broker} {
			if name, _, err := net.SplitHostPort(address); err == nil && strings.EqualFold(name, host) {
				return true
			}
		}
	}
	return false
}
