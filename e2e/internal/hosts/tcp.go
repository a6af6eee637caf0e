//go:build linux

package hosts

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// setTCPBuffer sets the size up to which TCP buffers grow in the calling thread's namespace. It
// does nothing if bytes is 0.
func setTCPBuffer(bytes int) error {
	if bytes == 0 {
		return nil
	}

	// The minimum and initial sizes are Linux's defaults.
	return errors.Join(
		os.WriteFile("/proc/sys/net/ipv4/tcp_wmem", fmt.Append(nil, "4096 16384 ", bytes), 0),
		os.WriteFile("/proc/sys/net/ipv4/tcp_rmem", fmt.Append(nil, "4096 131072 ", bytes), 0))
}

// routeWithCubic makes connections through an interface use CUBIC, the congestion control of most
// distributions, so that results do not depend on this machine's default. A namespace may not be
// allowed to change its default, so this is the equivalent of "ip route replace SUBNET dev NAME
// congctl cubic".
func routeWithCubic(name string, addr netip.Prefix) error {
	device, err := net.InterfaceByName(name)
	if err != nil {
		return err
	}

	route, err := binary.Append(nil, binary.NativeEndian, unix.RtMsg{
		Family:   unix.AF_INET,
		Dst_len:  uint8(addr.Bits()),
		Table:    unix.RT_TABLE_MAIN,
		Protocol: unix.RTPROT_STATIC,
		Scope:    unix.RT_SCOPE_LINK,
		Type:     unix.RTN_UNICAST,
	})
	if err != nil {
		return err
	}

	err = requestNetlink(unix.RTM_NEWROUTE, unix.NLM_F_REPLACE, slices.Concat(route,
		netlinkAttribute(unix.RTA_DST, addr.Masked().Addr().AsSlice()),
		netlinkAttribute(unix.RTA_OIF, binary.NativeEndian.AppendUint32(nil, uint32(device.Index))),
		netlinkAttribute(unix.RTA_METRICS, netlinkAttribute(unix.RTAX_CC_ALGO, []byte("cubic\x00")))))
	if err != nil {
		return fmt.Errorf("select the CUBIC congestion control: %w", err)
	}
	return nil
}

// netlinkAttribute encodes an attribute, with padding to a multiple of four bytes.
func netlinkAttribute(kind uint16, value []byte) []byte {
	b := binary.NativeEndian.AppendUint16(nil, uint16(unix.SizeofRtAttr+len(value)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	return slices.Concat(b, value, make([]byte, -len(value)&3))
}

// requestNetlink sends a routing request in the calling thread's namespace, and returns its result.
func requestNetlink(kind, flags uint16, body []byte) error {
	s, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer unix.Close(s)

	header, err := binary.Append(nil, binary.NativeEndian, unix.NlMsghdr{
		Len:   uint32(unix.SizeofNlMsghdr + len(body)),
		Type:  kind,
		Flags: flags | unix.NLM_F_REQUEST | unix.NLM_F_ACK,
	})
	if err != nil {
		return err
	}
	if _, err := unix.Write(s, append(header, body...)); err != nil {
		return err
	}

	// The acknowledgement begins with a negated errno, or 0.
	response := make([]byte, 4096)
	if _, err := unix.Read(s, response); err != nil {
		return err
	}
	if code := int32(binary.NativeEndian.Uint32(response[unix.SizeofNlMsghdr:])); code != 0 {
		return unix.Errno(-code)
	}
	return nil
}
