// Package s3server runs an S3 server on this machine, for tests and demonstrations. It is
// versitygw, or MinIO if LEDGERFOLD_MINIO is the path of its binary. The server is a
// process with its own folder. It listens on the loopback interface, with new credentials
// for each start.
package s3server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Options can be empty.
type Options struct {
	Bucket string // the bucket to create; "ledgerfold" if it is empty
	Port   int    // the port to listen on; a free one if it is 0
}

// Server is a running S3 server with one bucket.
type Server struct {
	bucket, address string
	key, secret     string

	dir    string // everything that the server writes
	cmd    *exec.Cmd
	output bytes.Buffer  // complete when ended is closed
	ended  chan struct{} // closed when the process has ended
}

const region = "us-east-1"

// Start starts a server and waits until it answers. The first start on a machine builds
// versitygw, which takes a minute or two. The caller must call Stop. ctx is used by Start
// alone.
func Start(ctx context.Context, options Options) (*Server, error) {
	// Another process can take the free port before the server does.
	for try := 1; ; try++ {
		s, err := start(ctx, options)
		if err == nil {
			return s, nil
		}
		if try == 5 || options.Port != 0 || ctx.Err() != nil || errors.Is(err, errNoProgram) {
			return nil, fmt.Errorf("start a local S3 server: %w", err)
		}
	}
}

func start(ctx context.Context, options Options) (*Server, error) {
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(options.Port))
	if options.Port == 0 {
		l, err := net.Listen("tcp", address)
		if err != nil {
			return nil, err
		}
		address = l.Addr().String()
		l.Close()
	}
	dir, err := os.MkdirTemp("", "ledgerfold-s3-")
	if err != nil {
		return nil, err
	}
	s := &Server{
		bucket:  cmp.Or(options.Bucket, "ledgerfold"),
		address: address,
		key:     "LOCAL" + rand.Text()[:15],
		secret:  rand.Text() + rand.Text(),
		dir:     dir,
		ended:   make(chan struct{}),
	}
	if s.cmd, err = command(ctx, s); err == nil {
		err = s.run()
	}
	if err == nil {
		err = s.makeBucket(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// run starts the process.
//
// Linux kills it when the thread ends that started it. So one goroutine keeps that thread
// until the process has ended.
func (s *Server) run() error {
	s.cmd.Stdout, s.cmd.Stderr = &s.output, &s.output
	dieWithParent(s.cmd)
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread() // or the thread would end, and take with it any other process that it has started
		err := s.cmd.Start()
		started <- err
		if err == nil {
			_ = s.cmd.Wait()
			close(s.ended)
		}
	}()
	return <-started
}

// makeBucket tries until the server answers, which takes it some 50 ms.
func (s *Server) makeBucket(ctx context.Context) error {
	c, err := minio.New(s.address, &minio.Options{
		Creds:      credentials.NewStaticV4(s.key, s.secret, ""),
		Region:     region,
		MaxRetries: 1,
	})
	if err != nil {
		return err
	}
	for range 1000 {
		if err = c.MakeBucket(ctx, s.bucket, minio.MakeBucketOptions{Region: region}); err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ended:
			return fmt.Errorf("%s ended: %v, %q", s.cmd.Path, s.cmd.ProcessState, bytes.TrimSpace(s.output.Bytes()))
		case <-time.After(20 * time.Millisecond):
		}
	}
	return fmt.Errorf("the server does not create a bucket: %w", err)
}

// Stop ends the server and deletes what it stored. It can be called again.
func (s *Server) Stop() error {
	if s.cmd != nil && s.cmd.Process != nil {
		// The server would wait for idle connections of clients, so it gets little time.
		_ = s.cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-s.ended:
		case <-time.After(300 * time.Millisecond):
			_ = s.cmd.Process.Kill()
			<-s.ended
		}
	}
	return os.RemoveAll(s.dir)
}

// Ended is closed when the server's process has ended.
func (s *Server) Ended() <-chan struct{} { return s.ended }

// Endpoint is the URL of the server, for example http://127.0.0.1:7070.
func (s *Server) Endpoint() string { return "http://" + s.address }

// Bucket is the name of the bucket.
func (s *Server) Bucket() string { return s.bucket }

// URL is the store in the bucket through the AWS SDK, for objstore/open.
func (s *Server) URL() string { return s.PrefixURL("") }

// PrefixURL is the store under a prefix in the bucket.
func (s *Server) PrefixURL(prefix string) string {
	u := url.URL{Scheme: "s3", Host: s.bucket, RawQuery: "endpoint=" + s.Endpoint() + "&region=" + region}
	if prefix != "" {
		u.Path = "/" + prefix
	}
	return u.String()
}

// alias is the name of the server in minio:// URLs and for mc.
const alias = "local"

// MinioURL is the store in the bucket through minio-go, for objstore/open.
func (s *Server) MinioURL() string { return "minio://" + alias + "/" + s.bucket }

// Env returns the variables, as KEY=value, with which the AWS tools, mc and Ledgerfold
// use the server.
func (s *Server) Env() []string {
	return []string{
		"AWS_ACCESS_KEY_ID=" + s.key,
		"AWS_SECRET_ACCESS_KEY=" + s.secret,
		"AWS_REGION=" + region,
		"AWS_ENDPOINT_URL_S3=" + s.Endpoint(),
		"AWS_EC2_METADATA_DISABLED=true",
		"MC_HOST_" + alias + "=http://" + s.key + ":" + s.secret + "@" + s.address,
		"LEDGERFOLD_STORE=" + s.URL(),
	}
}

// Getenv looks up a variable of Env, as os.Getenv does for the process.
func (s *Server) Getenv(name string) string {
	for _, kv := range s.Env() {
		if value, ok := strings.CutPrefix(kv, name+"="); ok {
			return value
		}
	}
	return ""
}
