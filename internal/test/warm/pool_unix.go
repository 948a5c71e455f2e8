//go:build unix

package warm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/ledgerfold/ledgerfold/internal/test/warm/wire"
)

// readOnce matches the variables that the runtime or a library reads only once in a process.
var readOnce = regexp.MustCompile(`^(GO(GC|MEMLIMIT|MAXPROCS|DEBUG|RACE|TRACEBACK)|TZ|LANG|LC_\w+|NO_COLOR|SSL_CERT_\w+|(?i:\w+_proxy))=`)

// pool gives each command of a client to a worker. It starts a worker whenever none is idle, so commands never wait for each other.
type pool struct {
	program string // the path of the worker

	mu   sync.Mutex
	idle map[string][]*worker // by their variables that match readOnce
}

// serve accepts clients until the listener is closed.
func (p *pool) serve(listener *net.UnixListener) {
	for {
		conn, err := listener.AcceptUnix()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			if err := p.serveClient(conn); err != nil {
				fmt.Fprintln(os.Stderr, "run a command in a worker:", err) // the client fails, too, since it gets no exit code
			}
		}()
	}
}

func (p *pool) serveClient(conn *net.UnixConn) error {
	file, err := conn.File()
	if err != nil {
		return err
	}
	defer file.Close()
	client := int(file.Fd())
	if err := syscall.SetNonblock(client, false); err != nil {
		return err
	}
	command, err := wire.Receive(client)
	if err != nil {
		return nil // the client was killed
	}
	defer command.Close()

	// A client sends nothing after its command, so this read ends when the client does.
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_ = wire.Read(client, make([]byte, 1))
		cancel()
	}()
	code, err := p.run(ctx, command)
	if err != nil {
		_ = syscall.Shutdown(client, syscall.SHUT_RDWR)
	} else {
		_ = wire.Write(client, []byte{code})
	}
	<-ctx.Done() // the descriptor must outlive the read
	return err
}

// run returns the exit code of a command. If ctx ends first, it kills the worker.
func (p *pool) run(ctx context.Context, command wire.Command) (code byte, err error) {
	variables := slices.DeleteFunc(slices.Clone(command.Env), func(variable string) bool { return !readOnce.MatchString(variable) })
	kind := strings.Join(variables, "\x00")
	w := p.takeIdle(kind)
	if w == nil {
		if w, err = startWorker(p.program, variables); err != nil {
			return 0, err
		}
	}
	stopWatching := context.AfterFunc(ctx, func() { _ = w.process.Process.Kill() })
	var reply [1]byte
	err = errors.Join(wire.Send(w.socket, command), wire.Read(w.socket, reply[:]))
	wasKilled := !stopWatching()
	if err != nil || wasKilled { // the worker has ended with the command, and has its exit code
		return w.stop(), nil
	}
	p.putIdle(kind, w)
	return reply[0], nil
}

// takeIdle returns the worker of a kind that was used last, or nil.
func (p *pool) takeIdle(kind string) *worker {
	p.mu.Lock()
	defer p.mu.Unlock()
	idle := p.idle[kind]
	if len(idle) == 0 {
		return nil
	}
	p.idle[kind] = idle[:len(idle)-1]
	return idle[len(idle)-1]
}

func (p *pool) putIdle(kind string, w *worker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle[kind] = append(p.idle[kind], w)
}

// close waits for the idle workers to end, so that their coverage and their CPU time count for the tests.
func (p *pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, idle := range p.idle {
		for _, w := range idle {
			w.stop()
		}
	}
	clear(p.idle)
}

// worker is the pool's end of a process that runs the function work.
type worker struct {
	process *exec.Cmd
	socket  int
}

func startWorker(program string, variables []string) (*worker, error) {
	syscall.ForkLock.RLock()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(pair[0])
		syscall.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, err
	}
	theirs := os.NewFile(uintptr(pair[1]), "socket")
	defer theirs.Close()
	process := exec.Command(program)
	process.Env = append(variables, "GOCOVERDIR="+os.Getenv("GOCOVERDIR"))
	process.ExtraFiles = []*os.File{theirs} // which becomes workerSocket
	if err := process.Start(); err != nil {
		return nil, errors.Join(err, syscall.Close(pair[0]))
	}
	return &worker{process, pair[0]}, nil
}

// stop waits for the worker to end, and returns its exit code as a shell does.
func (w *worker) stop() byte {
	_ = syscall.Close(w.socket)
	_ = w.process.Wait()
	status := w.process.ProcessState.Sys().(syscall.WaitStatus)
	if status.Signaled() {
		return 128 + byte(status.Signal())
	}
	return byte(status.ExitStatus())
}
