package query

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/objstore/minio"
	"github.com/ledgerfold/ledgerfold/objstore/s3"
)

// Address turns the address of a store or table into one that engines accept. A path stays as it is.
func Address(address string) string {
	plain, err := icebergmeta.LocationOf(address)
	if err != nil || !strings.Contains(address, "://") {
		return address
	}
	return plain
}

// location is what an engine must know to reach a table. A folder has only an address.
type location struct {
	address, bucket  string
	endpoint, region string
	isPathStyle      bool

	// variable is the MC_HOST variable of a minio:// address. Without one, engines look for keys as AWS clients do.
	variable string

	// credentials is how many of key, secret and session token the variable has: 0 for a public bucket, 2 or 3.
	credentials int
}

func (l location) isAnonymous() bool { return l.variable != "" && l.credentials == 0 }

func (l location) isPlainHTTP() bool {
	return strings.HasPrefix(strings.ToLower(l.endpoint), "http://")
}

func locate(ctx context.Context, address string, env func(string) string) (location, error) {
	plain, err := icebergmeta.LocationOf(address)
	path, isBucket := strings.CutPrefix(plain, "s3://")
	if err != nil || !isBucket {
		return location{address: plain}, err
	}
	u, err := url.Parse(address)
	if err != nil {
		return location{}, err
	}
	bucket, _, _ := strings.Cut(path, "/")
	parameters := u.Query()
	at := location{address: plain, bucket: bucket, region: parameters.Get("region")}
	if u.Scheme == "minio" {
		return at.withAlias(u.Host, env)
	}
	settings, err := s3.Resolve(ctx, s3.Settings{
		Bucket: bucket, Endpoint: parameters.Get("endpoint"), Region: at.region,
		Addressing: map[string]s3.Addressing{"true": s3.InPath, "false": s3.InHost}[parameters.Get("path_style")],
	}, env)
	at.endpoint = strings.TrimRight(settings.Endpoint, "/")
	at.region = settings.Region
	at.isPathStyle = settings.Addressing == s3.InPath
	return at, err
}

func (l location) withAlias(alias string, env func(string) string) (location, error) {
	// Opening sends no request. It rejects a malformed variable, in which a secret could be mistaken for the host.
	if _, err := minio.Open(minio.Settings{Alias: alias, Bucket: l.bucket}, env); err != nil {
		return l, fmt.Errorf("the endpoint is not known: %w", err)
	}
	l.variable = "MC_HOST_" + alias
	scheme, host, _ := strings.Cut(env(l.variable), "://")
	if at := strings.LastIndexByte(host, '@'); at >= 0 {
		l.credentials = len(strings.SplitN(host[:at], ":", 3))
		host = host[at+1:]
	}
	l.endpoint = scheme + "://" + strings.TrimRight(host, "/")
	l.region = cmp.Or(l.region, "us-east-1")
	l.isPathStyle = true
	return l, nil
}
