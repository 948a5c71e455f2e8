// Package storeurl opens the store that a URL names. It leaves the client of MinIO to its caller, so that programs which
// only scan need not link it.
package storeurl

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/objstore/s3"
)

// ErrURL is that of package objstore/open.
var ErrURL = errors.New(`not the URL of a store; want one of
  /folder, ./folder or file:///folder
  s3://bucket/prefix?endpoint=https://host&region=name
  minio://alias/bucket/prefix, with MC_HOST_alias=https://key:secret@host`)

// schemePattern leaves C:\folder a path. The schemes of stores need no slashes, so
// that "s3:bucket" is an error and not a folder.
var schemePattern = regexp.MustCompile(`(?i)^(?:([a-z][a-z0-9+.-]*)://|(file|s3|minio):)`)

// MinioOpener opens the store of a URL with the scheme minio.
type MinioOpener func(alias, bucket, prefix, region string) (objstore.Store, error)

// Open is that of package objstore/open. The scheme minio is opened by the given function.
func Open(ctx context.Context, rawURL string, env func(string) string, minio MinioOpener) (objstore.Store, error) {
	return open(rawURL, func(s s3.Settings) (objstore.Store, error) { return s3.Open(ctx, s, env) }, minio)
}

// Check returns the error that Open has for a bad address. It needs no credentials, sends no request and creates nothing.
func Check(rawURL string) error {
	_, err := open(rawURL,
		func(s3.Settings) (objstore.Store, error) { return nil, nil },
		func(_, _, _, _ string) (objstore.Store, error) { return nil, nil })
	return err
}

// IsFolder reports whether an address is that of a folder.
func IsFolder(rawURL string) bool {
	m := schemePattern.FindStringSubmatch(rawURL)
	return rawURL != "" && (m == nil || strings.EqualFold(m[1]+m[2], "file"))
}

type s3Opener func(s3.Settings) (objstore.Store, error)

func open(rawURL string, bucket s3Opener, minio MinioOpener) (objstore.Store, error) {
	if rawURL == "" {
		return nil, fmt.Errorf("open store: the address is empty: %w", ErrURL)
	}
	m := schemePattern.FindStringSubmatch(rawURL)
	if m == nil && strings.HasPrefix(rawURL, "~/") {
		// Shells don't expand --store=~/topics, and neither do service files. Users
		// would not find their topics in a folder called ~.
		return nil, refuse("file", "~ is not replaced by your home folder here; write the whole path, or ./~/ for a folder called ~")
	}
	if m == nil {
		return openFolder(rawURL)
	}
	scheme := strings.ToLower(m[1] + m[2])
	u, err := url.Parse(rawURL)
	if err != nil {
		return nil, refuse(scheme, "malformed") // err would repeat the text
	}
	switch scheme {
	case "file":
		return openFile(u)
	case "s3":
		return openS3(u, bucket)
	case "minio":
		return openMinio(u, minio)
	}
	return nil, refuse(scheme, "unknown scheme")
}

func refuse(scheme, reason string) error {
	return fmt.Errorf("open %s store: %s: %w", scheme, reason, ErrURL)
}

func openFile(u *url.URL) (objstore.Store, error) {
	switch {
	case u.User != nil || u.Host != "" && !strings.EqualFold(u.Host, "localhost"):
		return nil, refuse("file", "the URL has a host; an absolute path begins after file://")
	case u.Opaque != "" || u.Path == "":
		return nil, refuse("file", "the path is not absolute")
	case u.RawQuery != "" || u.ForceQuery || u.Fragment != "":
		return nil, refuse("file", "write ? and # in a path as %3F and %23")
	}
	return openFolder(u.Path)
}

func openFolder(path string) (objstore.Store, error) {
	s, err := file.Open(path)
	if err != nil {
		return nil, err // and not s, which would be an interface that is not nil
	}
	return s, nil
}

func openS3(u *url.URL, open s3Opener) (objstore.Store, error) {
	bucket, prefix, query, err := parseBucket(u, "endpoint", "region", "path_style")
	if err != nil {
		return nil, err
	}
	settings := s3.Settings{
		Bucket:   bucket,
		Prefix:   prefix,
		Endpoint: query.Get("endpoint"),
		Region:   query.Get("region"),
	}
	switch query.Get("path_style") {
	case "":
	case "true":
		settings.Addressing = s3.InPath
	case "false":
		settings.Addressing = s3.InHost
	default:
		return nil, refuse("s3", "path_style is neither true nor false")
	}
	if endpoint := settings.Endpoint; endpoint != "" {
		if e, err := url.Parse(endpoint); err != nil || e.Host == "" || e.User != nil || e.Scheme != "http" && e.Scheme != "https" {
			return nil, refuse("s3", "the endpoint is not of the form https://host, without credentials")
		}
	}
	return open(settings)
}

func openMinio(u *url.URL, open MinioOpener) (objstore.Store, error) {
	alias, path, query, err := parseBucket(u, "region")
	if err != nil {
		return nil, err
	}
	bucket, prefix, _ := strings.Cut(path, "/")
	if !isName(bucket) {
		return nil, refuse("minio", "the bucket after the alias is missing")
	}
	return open(alias, bucket, prefix, query.Get("region"))
}

// parseBucket parses scheme://name/prefix?query. It refuses parameters that are not
// known, since a misspelled one would have no effect.
func parseBucket(u *url.URL, known ...string) (name, prefix string, query url.Values, err error) {
	fail := func(reason string) (string, string, url.Values, error) { return "", "", nil, refuse(u.Scheme, reason) }
	prefix = strings.TrimRight(strings.TrimPrefix(u.Path, "/"), "/")
	query, queryErr := url.ParseQuery(u.RawQuery)
	switch {
	case u.User != nil:
		return fail("credentials can't be in the URL of a store")
	case !isName(u.Host):
		return fail("the name of the bucket or alias is missing, or has other bytes than [A-Za-z0-9_.-]")
	case u.Fragment != "":
		return fail("the URL has a #")
	case prefix != "" && objstore.CheckKey(prefix) != nil:
		return fail("the prefix may contain only ASCII letters, digits and _.=-, with single slashes between its parts")
	case queryErr != nil:
		return fail("malformed query")
	}
	for parameter, values := range query {
		if !slices.Contains(known, parameter) || len(values) > 1 {
			return fail("the query can only have these parameters, each once: " + strings.Join(known, ", "))
		}
	}
	return u.Host, prefix, query, nil
}

// isName reports whether s can be the name of a bucket or an alias.
func isName(s string) bool {
	return objstore.CheckKey(s) == nil && !strings.ContainsAny(s, "/=")
}
