// Compact creates topics, adds messages, and compacts them by key. Type "compact help".
package main

import (
	"os"

	"github.com/ledgerfold/ledgerfold/cmd/internal/ballast"
	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
)

func main() {
	ballast.Drop()
	compact.PaceCollector(ballast.Limit)
	os.Exit(compact.Program().Main())
}
