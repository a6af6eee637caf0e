//go:build !linux

package transport

import "net"

var peerDialer net.Dialer
