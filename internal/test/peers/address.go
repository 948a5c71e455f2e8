package peers

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// FreeAddress returns a loopback address with a port that nothing listens on. It works in both tiers.
func FreeAddress(t testing.TB) string {
	t.Helper()
	address, err := freeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// reservations are the UDP sockets of freeAddress. The list keeps them open until the process ends.
var reservations struct {
	sync.Mutex
	sockets []net.PacketConn
}

// freeAddress takes a port below those that the system assigns by itself. A connection of another test could otherwise get it before the
// server has started, or while it restarts. It also binds the UDP port of that number, which keeps all test processes from choosing it again.
func freeAddress() (_ string, err error) {
	const firstPort, ports, tries = 20000, 12000, 100
	for range tries {
		address := fmt.Sprint("127.0.0.1:", firstPort+rand.IntN(ports))
		if err = reserve(address); err == nil {
			return address, nil
		}
	}
	return "", err
}

// reserve fails if an address is in use or reserved.
func reserve(address string) error {
	socket, err := net.ListenPacket("udp", address)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return errors.Join(err, socket.Close())
	}
	reservations.Lock()
	defer reservations.Unlock()
	reservations.sockets = append(reservations.sockets, socket)
	return listener.Close()
}
