package transport

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

var peerDialer = net.Dialer{Control: limitUnsentBytes}

// limitUnsentBytes limits the unsent data in the socket buffer, so that a backlog stays in the
// bulkScheduler, where it can be overtaken. It does not limit the data in flight.
func limitUnsentBytes(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// Without the option, only latency under saturation is affected.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, frameTarget)
	})
}
