//go:build !unix

package tidegate

import "net"

func isStale(net.Conn) bool { return false }
