package authz

import (
	"net/netip"
	"strings"
)

// hosts are those that an ACL is about: one, a network (KIP-1276), or every one. The zero value is
// none.
type hosts struct {
	every bool
	net   netip.Prefix
}

// hostsOf reads the host of an ACL. A name of a host is none: clients are known by their addresses.
func hostsOf(s string) hosts {
	if s == Wildcard {
		return hosts{every: true}
	}
	if strings.Contains(s, "/") {
		net, _ := netip.ParsePrefix(s)
		return hosts{net: net}
	}
	a, err := netip.ParseAddr(s)
	if err != nil {
		return hosts{}
	}
	a = a.Unmap().WithZone("")
	return hosts{net: netip.PrefixFrom(a, a.BitLen())}
}

// have reports whether a host is one of them.
func (h hosts) have(a netip.Addr) bool { return h.every || h.net.Contains(a.Unmap().WithZone("")) }
