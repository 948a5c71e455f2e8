package commandline

import (
	"fmt"
	"testing"
)

func TestATemplateGetsAllThatItsCommandNeeds(t *testing.T) {
	file := Sync{Program: "compact-iceberg", File: "/etc/a b.yaml", FileHasStore: true}
	for _, c := range []struct {
		sync                  Sync
		template, topic, want string
	}{
		{Sync{}, "compact repair TOPIC", "t", "compact repair t"},
		{Sync{}, "compact repair TOPIC --missing keep", "-t", "compact repair --missing keep -- -t"},
		{file, "compact sync FILE --resync TOPIC", "it's", `compact-iceberg sync '/etc/a b.yaml' --resync 'it'\''s'`},
		{file, "compact acknowledge TOPIC stale", "-t", "compact acknowledge --sync '/etc/a b.yaml' -- -t stale"},
		{Sync{File: "f.yaml", Store: "s3://b"}, "compact repair TOPIC", "t", "compact repair t --sync f.yaml --store s3://b"},
		{Sync{File: "f.yaml"}, "reader versions TOPIC", "t", "reader versions t"},
		{file, "compact doctor URL", "t", "compact doctor URL"},
	} {
		if got := c.sync.Fill("run `"+c.template+"`", c.topic); got != "run `"+c.want+"`" {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestOnlyTheCommandsOfAnErrorAreCompleted(t *testing.T) {
	err := fmt.Errorf("the file `compact gc TOPIC` is wrong; run %w", Resync(""))
	const want = "the file `compact gc TOPIC` is wrong; run `compact repair t --sync f.yaml`"
	if got := (Sync{File: "f.yaml"}).Complete(err, "t").Error(); got != want {
		t.Errorf("got %s", got)
	}
}
