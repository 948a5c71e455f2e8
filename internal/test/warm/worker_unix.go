//go:build unix

package warm

import (
	"io"
	"os"
	"os/signal"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/test/warm/wire"
)

const (
	workerName   = "warm-worker"
	workerSocket = 3 // the descriptor that leads to the pool
)

// work runs commands one after the other, until the pool closes the socket.
func work(mains map[string]func() int) {
	tier.Economize()
	syscall.CloseOnExec(workerSocket)
	nothing, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	check(err)
	defer nothing.Close()
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // starts the goroutine of package signal, which never ends
	idleGoroutines, cores, memoryLimit := runtime.NumGoroutine(), runtime.GOMAXPROCS(0), debug.SetMemoryLimit(-1)
	coverage := os.Getenv("GOCOVERDIR")
	for {
		command, err := wire.Receive(workerSocket)
		if err == io.EOF {
			return
		}
		check(err)
		enter(command)
		code := mains[command.Args[0]]()
		check(os.Setenv("GOCOVERDIR", coverage)) // the counters are written at the exit
		if !settlesAt(idleGoroutines) {
			os.Exit(code) // as the real program does, so that no goroutine goes on working
		}
		setStreams(slices.Repeat([]int{int(nothing.Fd())}, 3)) // or the test would wait for the end of the output
		check(os.Chdir("/"))
		debug.SetMemoryLimit(memoryLimit)
		runtime.GOMAXPROCS(cores)
		check(wire.Write(workerSocket, []byte{byte(code)}))
	}
}

// enter gives this process the surroundings of a command.
func enter(command wire.Command) {
	setStreams(command.Streams)
	command.Close()
	check(os.Chdir(command.Folder))
	os.Clearenv()
	for _, variable := range command.Env {
		if name, value, _ := strings.Cut(variable, "="); name != "" {
			check(os.Setenv(name, value))
		}
	}
	os.Args = command.Args
}

func setStreams(streams []int) {
	for standard, stream := range streams {
		check(unix.Dup2(stream, standard))
	}
}

// settlesAt reports whether the number of goroutines falls to a count within a moment. Some goroutines end only after their command.
func settlesAt(count int) bool {
	for range 20 {
		runtime.Gosched()
		if runtime.NumGoroutine() <= count {
			return true
		}
		time.Sleep(100 * time.Microsecond)
	}
	return false
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
