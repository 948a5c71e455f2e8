package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheAddressWinsOverTheOptionFileAndThatOverTheEnvironment(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("MYSQL_PWD", "of the environment")
	const file = "\ufeff[mysqld]\r\npassword=other\r\n[Client] # all programs\r\nuser = lake\r\npassword = \"a#b\\sc\" # a comment\r\nssl_mode=required\r\n"
	if err := os.WriteFile(filepath.Join(home, ".my.cnf"), []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"mysql://db/shop": "lake a#b c REQUIRED",
		"mariadb://lake:p%40ss@db/shop?ssl_mode=disabled":  "lake p@ss DISABLED",
		"mysql://other@db/shop":                            "other of the environment REQUIRED",
		"mysql://lake@db?ssl-ca=a&defaults-file=/dev/null": "lake of the environment VERIFY_CA",
	} {
		a, err := Parse(text)
		if err == nil {
			a, err = a.completed()
		}
		mode, _ := a.sslMode()
		if got := a.user + " " + a.password + " " + mode; err != nil || got != want {
			t.Errorf("%s has %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestABadAddressIsRefusedWithoutItsPassword(t *testing.T) {
	for text, want := range map[string]string{
		"mysql://lake:se/cret@db/shop":                "MYSQL_PWD",
		"mysql://lake:se#cret@db/shop":                "MYSQL_PWD",
		"mysql+pymysql://lake:secret@db/shop":         "must begin with",
		"mysql://lake:secret@db/shop?useSSL=true":     "want one of ssl-mode",
		"mysql://lake:secret@db/shop?ssl-mode=always": "VERIFY_IDENTITY",
		"lake:secret@tcp(db:3306)/shop":               "must begin with",
		"jdbc:mysql://db/shop":                        "must begin with",
		"mysql://lake:secret@a,b/shop":                "several hosts",
		"mysql://lake:secret@db/shop/orders":          "option table",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "cret") {
			t.Errorf("%s: %v; want %q", text, err, want)
		}
	}
}
