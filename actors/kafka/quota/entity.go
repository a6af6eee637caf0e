package quota

import (
	"math"
	"net/netip"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Part is a component of a quota entity in the Kafka protocol. Type is user, client-id or ip, and a
// nil Name denotes the default entity.
type Part struct {
	Type string
	Name *string
}

// Entity component types.
const (
	UserType     = "user"
	ClientIDType = "client-id"
	IPType       = "ip"
)

// Parts converts an entity to its protocol components.
func Parts(e metadata.QuotaEntity) (all []Part) {
	for _, p := range []struct{ kind, name string }{{ClientIDType, e.ClientID}, {IPType, e.IP}, {UserType, e.User}} {
		switch p.name {
		case "":
			// The entity has no component of this type.
		case metadata.DefaultEntity:
			all = append(all, Part{Type: p.kind})
		default:
			all = append(all, Part{Type: p.kind, Name: &p.name})
		}
	}
	return all
}

// ParseEntity converts protocol components to an entity, using Kafka's error messages.
func ParseEntity(parts []Part) (e metadata.QuotaEntity, err *protocol.Error) {
	for _, p := range parts {
		name := metadata.DefaultEntity
		if p.Name != nil {
			name = *p.Name
		}

		field := map[string]*string{UserType: &e.User, ClientIDType: &e.ClientID, IPType: &e.IP}[p.Type]
		namesDefault := p.Name != nil && name == metadata.DefaultEntity
		switch {
		case field == nil:
			return e, protocol.Errorf(kerr.InvalidRequest, "Unhandled client quota entity type: %s", p.Type)
		case *field != "":
			return e, protocol.Errorf(kerr.InvalidRequest, "Invalid client quota entity, duplicate entity entry %s",
				p.Type)
		case name == "" || namesDefault:
			return e, protocol.Errorf(kerr.InvalidRequest, "Empty %s not supported", p.Type)
		}
		*field = name
	}

	switch {
	case e == metadata.QuotaEntity{}:
		return e, protocol.Errorf(kerr.InvalidRequest, "Invalid empty client quota entity")
	case e.IP != "" && (e.User != "" || e.ClientID != ""):
		return e, protocol.Errorf(kerr.InvalidRequest,
			"Invalid quota entity combination, IP entity should not be combined with User or ClientId")
	case e.IP != "" && e.IP != metadata.DefaultEntity:
		var valid bool
		e.IP, valid = NormalizeIP(e.IP)
		if !valid {
			return e, protocol.Errorf(kerr.InvalidRequest, "%s is not a valid IP.", e.IP)
		}
	}
	return e, nil
}

// NormalizeIP returns the canonical form of ip that connectionLimit looks up. Invalid input is
// returned unchanged.
func NormalizeIP(ip string) (normalized string, valid bool) {
	a, err := netip.ParseAddr(ip)
	if err != nil {
		return ip, false
	}
	return a.Unmap().WithZone("").String(), true
}

// CheckLimit validates a quota name and value for an entity, using Kafka's error messages.
func CheckLimit(e metadata.QuotaEntity, name string, value float64) *protocol.Error {
	for k := range numKinds {
		// IP entities have only the connection rate quota, and no other entity has it.
		appliesToEntity := (k == Connections) == (e.IP != "")
		if kindNames[k] != name || !appliesToEntity {
			continue
		}

		maxValue, integral := maxIntegerLimits[k]
		switch {
		case !(value > 0) || math.IsInf(value, 1): // the negation also rejects NaN
			return protocol.Errorf(kerr.InvalidRequest, "Quota %s must be greater than 0", name)
		case integral && value > maxValue:
			return protocol.Errorf(kerr.InvalidRequest, "Proposed value for %s is too large.", name)
		case integral && math.Mod(value, 1) > 1e-6:
			return protocol.Errorf(kerr.InvalidRequest, "%s cannot be a fractional value.", name)
		}
		return nil
	}
	return protocol.Errorf(kerr.InvalidRequest, "Invalid configuration key %s", name)
}
