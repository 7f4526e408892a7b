//go:build unix

package transport

import (
	"net"
	"syscall"
)

// isStale reports whether the other end has closed an idle connection. net/http notices that in a goroutine, which has
// not run yet if the process was frozen, as a serverless function is between two requests.
func isStale(conn net.Conn) bool {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return true
	}

	// An idle connection that is still open has nothing to read.
	var peekErr error
	err = raw.Control(func(fd uintptr) {
		_, _, peekErr = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK)
	})
	return err != nil || peekErr != syscall.EAGAIN
}
