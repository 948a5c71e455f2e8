package peers

import (
	"net"
	"testing"
)

func TestAFreeAddressIsReservedBeforeItsServerListens(t *testing.T) {
	address := FreeAddress(t)
	if err := reserve(address); err == nil {
		t.Errorf("%s could be chosen twice", address)
	}
	server, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
}
