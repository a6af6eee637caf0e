package authz

import (
	"net/netip"
	"strings"
)

// hostPattern matches one address, a CIDR range (KIP-1276) or all hosts. The zero value matches
// nothing.
type hostPattern struct {
	wildcard bool
	net      netip.Prefix
}

// parseHostPattern parses an ACL's host field. A DNS name matches nothing, because clients are
// identified by address.
func parseHostPattern(s string) hostPattern {
	if s == Wildcard {
		return hostPattern{wildcard: true}
	}

	if strings.Contains(s, "/") {
		net, _ := netip.ParsePrefix(s)
		return hostPattern{net: net}
	}

	a, err := netip.ParseAddr(s)
	if err != nil {
		return hostPattern{}
	}
	a = a.Unmap().WithZone("")
	return hostPattern{net: netip.PrefixFrom(a, a.BitLen())}
}

// contains reports whether a matches the pattern.
func (h hostPattern) contains(a netip.Addr) bool {
	return h.wildcard || h.net.Contains(a.Unmap().WithZone(""))
}
