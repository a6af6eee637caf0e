package delayproxy

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// limitBuffers gives a socket the segment size of Ethernet and a small window. The kernel derives
// the peer's send buffer from both, and on loopback it would absorb megabytes immediately.
func limitBuffers(_, _ string, socket syscall.RawConn) error {
	var setErr error
	err := socket.Control(func(fd uintptr) {
		setErr = errors.Join(
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, 1460),
			unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 2*linkChunkBytes))
	})
	return errors.Join(err, setErr)
}
