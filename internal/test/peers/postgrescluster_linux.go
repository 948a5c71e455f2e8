package peers

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing/fstest"
)

// create makes the files of a new cluster.
func (db *Database) create() error {
	password := filepath.Join(filepath.Dir(db.Data), "password")
	if err := os.WriteFile(password, []byte(db.Password), 0o600); err != nil {
		return err
	}
	create := db.Command("initdb", "-D", db.Data, "-U", "postgres", "-A", "scram-sha-256", "--pwfile", password, "-E", "UTF8", "--no-locale", "--no-sync", "--data-checksums")
	if out, err := create.CombinedOutput(); err != nil {
		return fmt.Errorf("initdb: %w\n%s", err, out)
	}
	return nil
}

// templates has the files of an empty cluster for each folder of programs.
var templates struct {
	sync.Mutex
	files map[string]fstest.MapFS
}

// createCheaply is create at a fifth of the cost. It copies an empty cluster, and gives the copy its own system identifier and password.
func (db *Database) createCheaply() {
	db.t.Helper()
	files, err := db.template()
	if err == nil {
		err = os.CopyFS(db.Data, files)
	}
	if err == nil {
		err = errors.Join(os.Chmod(db.Data, 0o700), renewSystemIdentifier(filepath.Join(db.Data, "global", "pg_control")))
	}
	if err != nil {
		db.t.Fatalf("create a cluster of Postgres: %v", err)
	}
	db.run(db.Command("pg_resetwal", db.Data)) // each file of the WAL has the identifier, too
	setPassword := db.Command("postgres", "--single", "-F", "-D", db.Data, "-c", "exit_on_error=on", "postgres")
	setPassword.Stdin = strings.NewReader("alter role postgres password '" + cheapVerifier(db.Password) + "'\n")
	db.run(setPassword)
}

// template returns the files of an empty cluster of the release, without its WAL.
func (db *Database) template() (fs.FS, error) {
	templates.Lock()
	defer templates.Unlock()
	if files, isKnown := templates.files[db.bin]; isKnown {
		return files, nil
	}
	empty := db.sibling(db.bin)
	if err := empty.create(); err != nil {
		return nil, err
	}
	folder, files := os.DirFS(empty.Data), fstest.MapFS{}
	err := fs.WalkDir(folder, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
		case entry.IsDir():
			files[name] = &fstest.MapFile{Mode: fs.ModeDir}
		case filepath.Dir(name) != "pg_wal":
			files[name] = &fstest.MapFile{}
			files[name].Data, err = fs.ReadFile(folder, name)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if templates.files == nil {
		templates.files = map[string]fstest.MapFS{}
	}
	templates.files[db.bin] = files
	return files, nil
}

// renewSystemIdentifier writes a random identifier to the start of a control file. The file's data ends with its CRC-32C, at
// an offset that depends on the release.
func renewSystemIdentifier(name string) error {
	control, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	table := crc32.MakeTable(crc32.Castagnoli)
	for end := 8; end+4 <= len(control); end += 4 {
		if crc32.Checksum(control[:end], table) == binary.NativeEndian.Uint32(control[end:]) {
			binary.NativeEndian.PutUint64(control, rand.Uint64()>>1)
			binary.NativeEndian.PutUint32(control[end:], crc32.Checksum(control[:end], table))
			return os.WriteFile(name, control, 0o600)
		}
	}
	return fmt.Errorf("%s has no checksum", name)
}

// cheapVerifier returns the SCRAM verifier of a password with one iteration (RFC 5802). The usual 4,096 are a large part of what a login costs.
func cheapVerifier(password string) string {
	sign := func(key []byte, text string) []byte {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	const salt = "salt"
	salted := sign([]byte(password), salt+"\x00\x00\x00\x01")
	storedKey := sha256.Sum256(sign(salted, "Client Key"))
	encode := base64.StdEncoding.EncodeToString
	return fmt.Sprintf("SCRAM-SHA-256$1:%s$%s:%s", encode([]byte(salt)), encode(storedKey[:]), encode(sign(salted, "Server Key")))
}
