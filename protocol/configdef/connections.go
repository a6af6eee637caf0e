package configdef

import (
	"fmt"
	"math"
	"net/netip"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// The connection limits that can also be set per listener.
const (
	MaxConnections    = "max.connections"
	MaxConnectionRate = "max.connection.creation.rate"
)

const (
	perAddressLimit     = "max.connections.per.ip"
	perAddressOverrides = "max.connections.per.ip.overrides"
)

func connectionLimitSettings() []Setting {
	overrides := stringSetting(perAddressOverrides, "", "",
		"Comma-separated ADDRESS:LIMIT pairs that override max.connections.per.ip. A limit of 0 blocks the "+
			"address. Host names are not supported.")
	overrides.refine = refineAddressOverrides

	return []Setting{
		// Kafka allows 0, but exempts its inter-broker listener. Here, no client could revert the change.
		siteSpecific(intSetting(MaxConnections, "2147483647", "", 1,
			"Maximum number of client connections per node. At the limit, the longest-idle "+
				"connection is closed to admit a new connection. A listener prefix sets an additional limit.")),
		siteSpecific(intSetting(MaxConnectionRate, "2147483647", "", 1,
			"Maximum number of new client connections per second and node. Further connections are "+
				"delayed. A listener prefix sets an additional limit.")),
		siteSpecific(intSetting(perAddressLimit, "2147483647", "", 0,
			"Maximum number of client connections from one IP address. 0 requires "+perAddressOverrides+".")),
		siteSpecific(overrides),
	}
}

// ProxyAddresses is the name of the setting that enables the PROXY protocol.
const ProxyAddresses = "proxy.protocol.addresses"

func proxyAddressesSetting() Setting {
	s := listSetting(ProxyAddresses, "",
		"Comma-separated IP addresses and CIDR ranges of load balancers, which must send a PROXY protocol header "+
			"with the client's address. The listener prefix https selects the HTTP ports. Troupe only.")
	s.validate = func(v Value) *protocol.Error {
		for _, item := range v.List() {
			if p := ParseAddressRange(item); !p.IsValid() || p.Addr().Is4In6() {
				return v.invalid("Expected IP addresses or CIDR ranges, such as 10.0.0.0/24")
			}
		}
		return nil
	}
	return s
}

// ParseAddressRange parses an IP address or a CIDR range. For any other text, it returns an invalid
// prefix, which contains no address.
func ParseAddressRange(text string) netip.Prefix {
	if a, err := netip.ParseAddr(text); err == nil {
		a = a.Unmap().WithZone("")
		return netip.PrefixFrom(a, a.BitLen())
	}

	p, _ := netip.ParsePrefix(text)
	return p
}

// refineAddressOverrides normalizes the addresses, so that AddressLimit can match them as text.
func refineAddressOverrides(v Value) (Value, *protocol.Error) {
	items := v.List()
	for i, item := range items {
		// Split at the last colon, because an IPv6 address also contains colons.
		colon := strings.LastIndexByte(item, ':')
		address, addressErr := netip.ParseAddr(strings.Trim(item[:max(colon, 0)], " []"))
		limit, limitErr := strconv.ParseUint(Trim(item[colon+1:]), 10, 31)
		if addressErr != nil || limitErr != nil {
			return Value{}, v.invalid("Expected IP_ADDRESS:LIMIT pairs; host names are not supported")
		}
		items[i] = fmt.Sprintf("%s:%d", address.Unmap().WithZone(""), limit)
	}

	v.text = strings.Join(items, ",")
	return v, nil
}

// AddressLimit returns the maximum number of connections from an address. The setting function
// returns the effective value of a broker setting.
func AddressLimit(setting func(name string) Value, from netip.Addr) int {
	limit := int(setting(perAddressLimit).Int())
	overrides := setting(perAddressOverrides).text
	if limit == 0 && overrides == "" {
		// Concurrent or cluster-wide changes can bypass CheckAddressLimits. Do not block every client.
		return math.MaxInt32
	}

	prefix := from.Unmap().WithZone("").String() + ":"
	for item := range strings.SplitSeq(overrides, ",") {
		if rest, ok := strings.CutPrefix(item, prefix); ok {
			if n, err := strconv.Atoi(rest); err == nil { // Otherwise the item is a longer IPv6 address.
				limit = n
			}
		}
	}
	return limit
}

// CheckAddressLimits rejects a per-address limit of 0 without overrides, as Kafka does. The text
// function returns the canonical text of a broker setting.
func CheckAddressLimits(text func(name string) string) *protocol.Error {
	if text(perAddressLimit) == "0" && text(perAddressOverrides) == "" {
		return protocol.Errorf(kerr.InvalidRequest, "%s can be 0 only if %s is set",
			perAddressLimit, perAddressOverrides)
	}
	return nil
}
