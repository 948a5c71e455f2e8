// Compact creates topics, adds messages, and compacts them by key. Type "compact help".
package main

import (
	"os"

	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	_ "github.com/ledgerfold/ledgerfold/cmd/internal/heap" // tunes the garbage collector
)

func main() {
	os.Exit(compact.Program().Main())
}
