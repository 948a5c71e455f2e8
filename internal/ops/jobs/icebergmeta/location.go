package icebergmeta

import (
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
)

// LocationOf returns the address of a table as engines have it. Iceberg wants a complete one.
func LocationOf(address string) (string, error) {
	scheme, rest, isURL := strings.Cut(address, "://")
	if !isURL || strings.EqualFold(scheme, "file") {
		if !isURL {
			return filepath.Abs(address)
		}
		u, err := url.Parse(address)
		return u.Path, err
	}
	rest, _, _ = strings.Cut(rest, "?")
	if strings.EqualFold(scheme, "minio") {
		_, rest, _ = strings.Cut(rest, "/") // the alias
	}
	return "s3://" + strings.TrimRight(rest, "/"), nil
}

// CheckAddress returns an error if the table that was last read is no longer where it was made. Its metadata has
// complete addresses, so engines look for its files there.
func (r *Reader) CheckAddress(address string) error {
	location, err := LocationOf(address)
	if err != nil || r.location == "" || r.location == location {
		return err
	}
	return fmt.Errorf("it was made at %s, and engines look for its files there; to have it here, delete its folder and publish again", r.location)
}
