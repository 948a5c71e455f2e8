package drivers

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// bucket has the files of a world's folder as its objects, and counts the reads.
type bucket struct {
	objstore.Store
	dir   string
	reads atomic.Int64
}

func (w *world) bucket() *bucket {
	b := &bucket{dir: w.dir}
	w.env.Bucket = func(context.Context, string) (objstore.Store, error) { return b, nil }
	return b
}

func (b *bucket) List(_ context.Context, prefix, _ string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		_ = fs.WalkDir(os.DirFS(b.dir), ".", func(key string, _ fs.DirEntry, _ error) error {
			data, err := os.ReadFile(filepath.Join(b.dir, key))
			if err != nil || !strings.HasPrefix(key, prefix) {
				return nil
			}
			info, err := os.Stat(filepath.Join(b.dir, key))
			if err == nil && !yield(objstore.Entry{Key: key, Bytes: int64(len(data)), Tag: string(data), Modified: info.ModTime()}, nil) {
				return fs.SkipAll
			}
			return nil
		})
	}
}

func (b *bucket) ReadAt(_ context.Context, key string, p []byte, off int64) error {
	b.reads.Add(1)
	data, err := os.ReadFile(filepath.Join(b.dir, key))
	copy(p, data[off:])
	return err
}

// inBoth runs a test with a folder and with a bucket.
func inBoth(t *testing.T, test func(at string)) {
	for _, at := range []string{"", "s3://b/"} {
		t.Logf("at %q", at)
		test(at)
	}
}

func TestFoldersGiveTheirColumnsHoweverAFileIsNamed(t *testing.T) {
	const file = "x=1/sales/region=e%2Fu/day=__HIVE_DEFAULT_PARTITION__/a b.csv"
	inBoth(t, func(at string) {
		for _, name := range []string{file, "x=1/sales", "x=1/sales/region=e%2Fu/", "x=1/sales/*/*/a?b.csv"} {
			w := newWorld(t)
			w.bucket()
			w.write(file, "id|1|")
			w.write("x=1/sales/_SUCCESS", "no")
			w.write("x=1/sales2/a.csv", "no")
			w.add(at+name, "key=region", "key=id")
			w.has("{id:1,region:e/u}={id:1,region:e/u,day:null}")
		}
	})
}

func TestNumbersWithoutZerosAreSortedByTheirValues(t *testing.T) {
	inBoth(t, func(at string) {
		w := newWorld(t)
		w.bucket()
		for _, name := range []string{"a/day=9/x.csv", "a/day=10/x.csv"} {
			w.write(name, "id|1|")
		}
		w.add(at+"a", "key=id")
		w.has("1={id:1,day:10}")
		w.warned("")
		w.write("b/9.csv", "id,v|1,9|")
		w.write("b/10.csv", "id,v|1,10|")
		w.add(at + "b")
		w.has("1={id:1,v:10}")
		w.warned("")
	})
}

func TestTheFullLoadOfDMSGoesFirst(t *testing.T) {
	inBoth(t, func(at string) {
		for _, c := range []struct{ load, header, option, third string }{
			{"id,v|1,a|2,a|3,a|", "Op,id,v|", "format=csv", "{id:3,v:a}"},
			{"1,a|2,a|3,a|", "", "columns=Op,id,v", "{id:3,v:a}"},
			{"I,1,a|I,2,a|I,3,a|", "", "columns=Op,id,v", "{Op:I,id:3,v:a}"},
		} {
			w := newWorld(t)
			w.bucket()
			w.write("in/LOAD0000000A.csv", c.load)
			w.write("in/2026/01/20260102-101500000.csv", c.header+"U,1,b|")
			w.add(at+"in", "key=id", "delete-when=Op=D", "source=dms", c.option)
			w.write("in/20260103-101500000.csv", c.header+"D,2,a|")
			w.add(at+"in", "source=dms")
			w.has("1={Op:U,id:1,v:b} 3=" + c.third)
			if got := w.latest().Features(); !slices.Contains(got, "delete_when") {
				t.Errorf("features: %v", got)
			}
		}
	})
}

func TestTheFolderOfATableIsRefused(t *testing.T) {
	w := newWorld(t)
	w.bucket()
	for _, name := range []string{"d/t/_delta_log/0.json", "d/t/a=1/p.parquet", "i/t/metadata/v1.metadata.json", "i/t/data/a=1/p.parquet"} {
		w.write(name, "{}")
	}
	inBoth(t, func(at string) {
		for _, name := range []string{"d", "d/t", "d/t/a=1", "d/t/*/*.parquet", "d/t/a=1/p*"} {
			w.refuses("table of Delta Lake", at+name, "key=id")
		}
		for _, name := range []string{"i", "i/t/", "i/t/data", "i/t/data/a=1"} {
			w.refuses("table of Iceberg", at+name, "key=id")
		}
	})
}

func TestAnObjectIsReadOnce(t *testing.T) {
	for _, mode := range []string{"snapshot=false", "snapshot"} {
		w := newWorld(t)
		b := w.bucket()
		w.write("in/1.csv", "id,v|1,a|")
		w.write("in/2.csv", "id,v|2,b|")
		for range 2 {
			w.add("s3://b/in?region=x", "key=id", "source=s", mode)
		}
		if w.has("1={id:1,v:a} 2={id:2,v:b}"); b.reads.Load() != 2 {
			t.Errorf("%s: %d reads, want 2", mode, b.reads.Load())
		}
		w.write("in/3.ndjson", `{"id":3}|{"id":`) // an object does not grow
		w.refuses("3.ndjson: line 2", "s3://b/in", "source=s", mode)
		w.refuses("no such files", "s3://b/i")
	}
}

func TestALargeObjectIsReadAtSeveralPlacesWithFewRequests(t *testing.T) {
	w, data := newWorld(t), make([]byte, 6<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	w.ok(os.WriteFile(filepath.Join(w.dir, "a"), data, 0o600))
	b := w.bucket()
	in, err := files.Object(b, "a", int64(len(data))).OpenAt(t.Context())
	w.ok(err)
	page := make([]byte, 5000)
	for off := 0; off+len(page) <= 2<<20; off += len(page) {
		for at := off; at < len(data); at += 2 << 20 {
			if _, err := in.ReadAt(page, int64(at)); err != nil || !bytes.HasPrefix(data[at:], page) {
				t.Fatalf("at %d: %v", at, err)
			}
		}
	}
	if b.reads.Load() > 12 {
		t.Errorf("%d requests, want at most 12", b.reads.Load())
	}
}

func TestObjectsWithAnyNamesAreReadFromAServer(t *testing.T) {
	server := peers.S3(t)
	for _, variable := range server.Env() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	w := newWorld(t)
	client, err := minio.New(strings.TrimPrefix(server.Endpoint(), "http://"), &minio.Options{Creds: credentials.NewEnvAWS(), Region: "us-east-1"})
	w.ok(err)
	put := func(key, text string) {
		_, err := client.PutObject(t.Context(), server.Bucket(), key, strings.NewReader(text), int64(len(text)), minio.PutObjectOptions{DisableContentSha256: true})
		w.ok(err)
	}
	const first = "my exports/at=10%3A00/a+b (é).csv"
	for _, address := range []string{server.PrefixURL("KEY"), server.MinioURL() + "/KEY"} {
		put(first, "id\n1\n")
		put("my exports/b#.csv", "id\n2\n")
		at := func(key string) string { return strings.Replace(address, "KEY", key, 1) }
		w = newWorld(t)
		for i, key := range []string{first, "my e*/b?.csv", "my exports"} {
			if r := w.add(at(key), "key=id", "source=s"); r.Messages != int64(1-i/2) || r.Duplicates != 0 {
				t.Errorf("%s: %+v", key, r)
			}
		}
		w.has("1={id:1,at:10:00} 2={id:2}")

		replaceAfterListing := files.Driver{Log: &files.Log{Add: func(ctx, _ context.Context, _ *source.Import, in files.Found) error {
			put(first, "id\n3\n")
			_, err := io.ReadAll(files.Join(ctx, in.Files))
			return err
		}}}
		job := source.NewJob(source.Options{Files: []string{at(first)}}, w.env)
		if err := replaceAfterListing.Ingest(t.Context(), job, "t"); !errors.Is(err, source.ErrChanged) {
			t.Errorf("an object that was replaced: got %v", err)
		}
		w.refuses("overwritten", at("my exports/"), "source=s")
	}
}
