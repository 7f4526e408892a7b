//go:build unix

package tidegate

import (
	"net"
	"syscall"
)

// isStale returns whether the other end has closed an idle connection. net/http notices that in a goroutine, which has
// not run yet if the process was frozen, as a serverless function is between two requests.
func isStale(connection net.Conn) bool {
	socket, ok := connection.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	var peeked error
	if err == nil {
		err = raw.Control(func(fd uintptr) { _, _, peeked = syscall.Recvfrom(int(fd), make([]byte, 1), syscall.MSG_PEEK) })
	}
	return err != nil || peeked != syscall.EAGAIN
}
