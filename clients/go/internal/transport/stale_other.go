//go:build !unix

package transport

import "net"

// isStale cannot peek at a socket on this system, so it leaves closed connections to net/http.
func isStale(net.Conn) bool { return false }
