//go:build !unix

package tidegate

import "net"

// isStale cannot peek at a socket on this system, so it leaves closed connections to net/http.
func isStale(net.Conn) bool { return false }
