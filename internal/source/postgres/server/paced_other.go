//go:build !linux

package server

import "net"

// paced returns the connection as it is; see paced_linux.go.
func paced(conn net.Conn) net.Conn { return conn }
