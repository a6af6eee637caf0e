package authz

import (
	"net/netip"

	"github.com/troupe-mq/troupe/protocol/configdef"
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
	return hostPattern{net: configdef.ParseAddressRange(s)}
}

// contains reports whether a matches the pattern.
func (h hostPattern) contains(a netip.Addr) bool {
	return h.wildcard || h.net.Contains(a.Unmap().WithZone(""))
}
