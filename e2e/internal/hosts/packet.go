//go:build linux

package hosts

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// packet is the unit of I/O on a TUN device: a virtio_net_hdr, followed by an IP packet. A TCP
// packet can be a bundle of segments that share one copy of their headers.
type packet []byte

// Sizes in bytes. The IP and TCP headers can be longer if they have options.
const (
	virtioHeader = 10
	ipHeader     = 20
	tcpHeader    = 20
	maxPacket    = virtioHeader + 1<<16
)

// Offsets of header fields.
const (
	virtioGSOType, virtioSegmentSize = 1, 4

	ipLength, ipTTL, ipProtocol, ipChecksum, ipSource, ipDestination = 2, 8, 9, 10, 12, 16

	tcpSourcePort, tcpDestinationPort, tcpSequence, tcpAcknowledgement = 0, 2, 4, 8
	tcpDataOffset, tcpFlags, tcpChecksum                               = 12, 13, 16
)

// TCP flags.
const (
	flagRST = 0x04
	flagACK = 0x10
)

func (p packet) ip() []byte  { return p[virtioHeader:] }
func (p packet) tcp() []byte { return p.ip()[4*(p.ip()[0]&0x0f):] }

func (p packet) isIPv4() bool { return len(p) >= virtioHeader+ipHeader && p.ip()[0]>>4 == 4 }

// destinationHost returns the number of the host to which an IPv4 packet is addressed.
func (p packet) destinationHost() int { return hostOf(p.ip()[ipDestination+3]) }

// wireBytes returns the size of an IPv4 packet on a real link, where each segment has its own
// headers.
func (p packet) wireBytes() int {
	if p[virtioGSOType] == unix.VIRTIO_NET_HDR_GSO_NONE {
		return len(p.ip())
	}

	payload := len(p.tcp()) - 4*int(p.tcp()[tcpDataOffset]>>4)
	headers := len(p.ip()) - payload
	segmentSize := int(binary.NativeEndian.Uint16(p[virtioSegmentSize:]))
	segments := (payload + segmentSize - 1) / segmentSize
	return payload + segments*headers
}

// isResettable reports whether an IPv4 packet is a TCP segment other than a reset.
func (p packet) isResettable() bool {
	return p.ip()[ipProtocol] == unix.IPPROTO_TCP && p.tcp()[tcpFlags]&flagRST == 0
}

// resets returns the packets that abort the connection of a TCP segment at both ends. Each end
// accepts a reset only at the sequence number that it expects next (RFC 9293, section 3.10.7).
func (p packet) resets() (toSender, toReceiver packet) {
	sender := endpoint{addr: p.ip()[ipSource:][:4], port: p.tcp()[tcpSourcePort:][:2]}
	receiver := endpoint{addr: p.ip()[ipDestination:][:4], port: p.tcp()[tcpDestinationPort:][:2]}
	sequence := binary.BigEndian.Uint32(p.tcp()[tcpSequence:])
	acknowledged := binary.BigEndian.Uint32(p.tcp()[tcpAcknowledgement:])

	// The sender of a SYN expects no sequence number yet, and checks that its SYN is acknowledged.
	return newReset(receiver, sender, acknowledged, sequence+1), newReset(sender, receiver, sequence, acknowledged)
}

// endpoint is one end of a TCP connection, in network byte order.
type endpoint struct{ addr, port []byte }

func newReset(from, to endpoint, sequence, acknowledgement uint32) packet {
	p := make(packet, virtioHeader+ipHeader+tcpHeader)

	ip := p.ip()
	ip[0] = 4<<4 | ipHeader/4
	ip[ipTTL] = 64
	ip[ipProtocol] = unix.IPPROTO_TCP
	binary.BigEndian.PutUint16(ip[ipLength:], ipHeader+tcpHeader)
	copy(ip[ipSource:], from.addr)
	copy(ip[ipDestination:], to.addr)
	binary.BigEndian.PutUint16(ip[ipChecksum:], checksum(ip[:ipHeader]))

	tcp := p.tcp()
	copy(tcp[tcpSourcePort:], from.port)
	copy(tcp[tcpDestinationPort:], to.port)
	binary.BigEndian.PutUint32(tcp[tcpSequence:], sequence)
	binary.BigEndian.PutUint32(tcp[tcpAcknowledgement:], acknowledgement)
	tcp[tcpDataOffset] = tcpHeader / 4 << 4
	tcp[tcpFlags] = flagRST | flagACK

	// The TCP checksum also covers the protocol, the length and the addresses.
	pseudoHeader := []byte{0, unix.IPPROTO_TCP, 0, tcpHeader}
	binary.BigEndian.PutUint16(tcp[tcpChecksum:], checksum(append(pseudoHeader, ip[ipSource:]...)))
	return p
}

// checksum returns the Internet checksum (RFC 1071) of an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for i := 0; i < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
