package quota

import (
	"math"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Part is one part of an entity as clients name it: its type (user, client-id, ip) and its name,
// nil for every other.
type Part struct {
	Type string
	Name *string
}

// Types of the parts of entities.
const (
	UserType     = "user"
	ClientIDType = "client-id"
	IPType       = "ip"
)

// Parts returns an entity as clients are told of it.
func Parts(e metadata.QuotaEntity) (all []Part) {
	for _, p := range []struct{ kind, name string }{{ClientIDType, e.ClientID}, {IPType, e.IP}, {UserType, e.User}} {
		switch p.name {
		case "":
		case metadata.DefaultEntity:
			all = append(all, Part{Type: p.kind})
		default:
			all = append(all, Part{p.kind, &p.name})
		}
	}
	return all
}

// Entity reads what clients name, in Kafka's words where it is wrong.
func Entity(parts []Part) (e metadata.QuotaEntity, err *protocol.Error) {
	for _, p := range parts {
		name := metadata.DefaultEntity
		if p.Name != nil {
			name = *p.Name
		}
		at := map[string]*string{UserType: &e.User, ClientIDType: &e.ClientID, IPType: &e.IP}[p.Type]
		switch {
		case at == nil:
			return e, protocol.Errorf(kerr.InvalidRequest, "Unhandled client quota entity type: %s", p.Type)
		case *at != "":
			return e, protocol.Errorf(kerr.InvalidRequest, "Invalid client quota entity, duplicate entity entry %s", p.Type)
		case name == "" || p.Name != nil && name == metadata.DefaultEntity:
			return e, protocol.Errorf(kerr.InvalidRequest, "Empty %s not supported", p.Type)
		}
		*at = name
	}
	switch {
	case e == metadata.QuotaEntity{}:
		return e, protocol.Errorf(kerr.InvalidRequest, "Invalid empty client quota entity")
	case e.IP != "" && (e.User != "" || e.ClientID != ""):
		return e, protocol.Errorf(kerr.InvalidRequest, "Invalid quota entity combination, IP entity should not be combined with User or ClientId")
	case e.IP != "" && e.IP != metadata.DefaultEntity:
		var valid bool
		if e.IP, valid = Address(e.IP); !valid {
			return e, protocol.Errorf(kerr.InvalidRequest, "%s is not a valid IP.", e.IP)
		}
	}
	return e, nil
}

// Address returns the one of its spellings that an IP address has in entities, as limitOf looks for
// it. What is no address stays as it is.
func Address(ip string) (_ string, valid bool) {
	a, err := netip.ParseAddr(ip)
	if err != nil {
		return ip, false
	}
	return a.Unmap().WithZone("").String(), true
}

// CheckLimit tells why an entity cannot have a quota, in Kafka's words; nil if it can.
func CheckLimit(e metadata.QuotaEntity, name string, value float64) *protocol.Error {
	for k := range kinds {
		if names[k] != name || (k == Connected) != (e.IP != "") {
			continue
		}
		most, integral := whole[k]
		switch {
		case !(value > 0) || math.IsInf(value, 1):
			return protocol.Errorf(kerr.InvalidRequest, "Quota %s must be greater than 0", name)
		case integral && value > most:
			return protocol.Errorf(kerr.InvalidRequest, "Proposed value for %s is too large.", name)
		case integral && math.Mod(value, 1) > 1e-6:
			return protocol.Errorf(kerr.InvalidRequest, "%s cannot be a fractional value.", name)
		}
		return nil
	}
	return protocol.Errorf(kerr.InvalidRequest, "Invalid configuration key %s", name)
}
