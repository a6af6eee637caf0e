package server

import (
	"net"
	"syscall"
)

// Clients, the store and peer connections share the process's file descriptors. A failure to open a
// store file is fatal, so an eighth of the descriptors, clamped to these bounds, is unavailable to
// clients.
const (
	minReservedDescriptors = 64
	maxReservedDescriptors = 4096
)

// maxClientDescriptor returns the highest descriptor number allowed for a client connection under
// the given process limit, or 0 if unlimited. The OS assigns the lowest free number, so a new
// descriptor is a lower bound on the number in use.
func maxClientDescriptor(limit int) int {
	if limit <= 0 {
		return 0
	}

	reserved := min(max(limit/8, minReservedDescriptors), maxReservedDescriptors)
	return max(limit-reserved, limit/2)
}

// descriptorOf returns the file descriptor of c, or 0 if unavailable.
func descriptorOf(c net.Conn) (n int) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return 0
	}

	raw, err := s.SyscallConn()
	if err != nil || raw.Control(func(fd uintptr) { n = int(fd) }) != nil {
		return 0
	}
	return n
}

// descriptorLimitedListener closes connections that would use descriptors reserved for the store.
type descriptorLimitedListener struct {
	net.Listener
	maxDescriptor int
}

// LimitDescriptors wraps an admin listener so that it accepts connections only while half of the
// reserved file descriptors are free. Operators can thus connect when Kafka clients cannot.
func LimitDescriptors(l net.Listener) net.Listener {
	limit := descriptorLimit()
	return &descriptorLimitedListener{Listener: l, maxDescriptor: (maxClientDescriptor(limit) + limit) / 2}
}

// Accept implements net.Listener.
func (l *descriptorLimitedListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil || l.maxDescriptor == 0 || descriptorOf(c) <= l.maxDescriptor {
			return c, err
		}
		c.Close()
	}
}
