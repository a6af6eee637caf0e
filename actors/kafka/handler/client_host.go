package handler

import "net"

// hostOf returns the host part of a, or the entire address if it has no port.
func hostOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
