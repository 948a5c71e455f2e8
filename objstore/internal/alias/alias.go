// Package alias reads the MC_HOST variables of MinIO's mc command.
package alias

import (
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Host is the service that an alias names. Key is empty for a public bucket.
type Host struct {
	Address, Key, Secret, Token string
	Secure                      bool
}

// Lookup returns the host of an alias. If its variable is missing or malformed, the error is objstore.ErrInvalid.
func Lookup(name string, env func(string) string) (Host, error) {
	variable := "MC_HOST_" + name
	h, err := parseHost(env(variable))
	if err != nil {
		return Host{}, fmt.Errorf("%s: %w: %w", variable, err, objstore.ErrInvalid)
	}
	return h, nil
}

// parseHost parses text as mc does, without % escapes in key and secret. Its errors
// do not repeat the text, which is a secret.
func parseHost(text string) (Host, error) {
	if text == "" {
		return Host{}, errors.New("not set; this environment variable must hold the server's address, as in https://key:secret@host")
	}
	scheme, rest, ok := strings.Cut(text, "://")
	if !ok || scheme != "http" && scheme != "https" {
		return Host{}, errors.New("want http:// or https:// at the beginning")
	}
	h := Host{Secure: scheme == "https", Address: rest}
	if i := strings.LastIndexByte(rest, '@'); i >= 0 {
		h.Address = rest[i+1:]
		h.Key, h.Secret, ok = strings.Cut(rest[:i], ":")
		h.Secret, h.Token, _ = strings.Cut(h.Secret, ":")
		if !ok || h.Key == "" || h.Secret == "" {
			return Host{}, errors.New("want key:secret before the @")
		}
	}
	h.Address = strings.TrimSuffix(h.Address, "/")
	if u, err := url.Parse("//" + h.Address); err != nil || u.Host != h.Address || h.Address == "" {
		return Host{}, errors.New("want a host, or host:port, at the end")
	}
	return h, nil
}
