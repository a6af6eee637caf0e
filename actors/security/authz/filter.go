package authz

import (
	"net/netip"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Numbers that only filters have: what stands for every kind, pattern, operation and permission,
// and for every pattern that a name matches.
const (
	anything = 1
	matches  = 2
)

// the largest numbers of Kafka's protocol
const (
	lastKind      = int8(User)
	lastOperation = int8(TwoPhaseCommit)
)

// Filter is what ACLs are asked for by: each field narrows them. nil is everything.
type Filter struct {
	Kind, Pattern         int8
	Name, Principal, Host *string
	Operation, Permission int8
}

// Check tells why Kafka would not take the filter; nil if it would.
func (f Filter) Check() *protocol.Error {
	if !within(f.Kind, anything, lastKind) || !within(f.Pattern, anything, Prefixed) || !within(f.Operation, anything, lastOperation) || !within(f.Permission, anything, Allow) {
		return protocol.Errorf(kerr.InvalidRequest, "Filters contain UNKNOWN elements")
	}
	return nil
}

func within(n, low, high int8) bool { return n >= low && n <= high }

// Matches reports whether an ACL is among those.
func (f Filter) Matches(a metadata.ACL) bool {
	return (f.Kind == anything || f.Kind == a.Kind) && f.matchesName(a) &&
		(f.Principal == nil || *f.Principal == a.Principal) && (f.Host == nil || *f.Host == a.Host) &&
		(f.Operation == anything || f.Operation == a.Operation) && (f.Permission == anything || f.Permission == a.Permission)
}

func (f Filter) matchesName(a metadata.ACL) bool {
	switch {
	case f.Pattern != anything && f.Pattern != matches && f.Pattern != a.Pattern:
		return false
	case f.Name == nil || *f.Name == a.Name:
		return true
	case f.Pattern != matches:
		return false
	case a.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, a.Name)
	}
	return a.Name == Wildcard
}

// Among returns the ACLs that match, in order.
func (f Filter) Among(acls []metadata.ACL) (found []metadata.ACL) {
	for _, a := range acls {
		if f.Matches(a) {
			found = append(found, a)
		}
	}
	return found
}

// CheckACL tells why an ACL cannot be created, in Kafka's words; nil if it can.
func CheckACL(a metadata.ACL) *protocol.Error {
	switch {
	case Kind(a.Kind) == Cluster && a.Name != TheCluster.Name:
		return protocol.Errorf(kerr.InvalidRequest, "The only valid name for the CLUSTER resource is %s", TheCluster.Name)
	case a.Name == "":
		return protocol.Errorf(kerr.InvalidRequest, "Invalid empty resource name")
	case !within(a.Kind, int8(Topic), lastKind):
		return protocol.Errorf(kerr.InvalidRequest, "Invalid resourceType %d", a.Kind)
	case a.Pattern != Literal && a.Pattern != Prefixed:
		return protocol.Errorf(kerr.InvalidRequest, "Invalid patternType %d", a.Pattern)
	case !within(a.Operation, int8(All), lastOperation):
		return protocol.Errorf(kerr.InvalidRequest, "Invalid operation %d", a.Operation)
	case a.Permission != Deny && a.Permission != Allow:
		return protocol.Errorf(kerr.InvalidRequest, "Invalid permissionType %d", a.Permission)
	case a.Host == "":
		return protocol.Errorf(kerr.InvalidRequest, "Host pattern cannot be null or empty")
	}
	if _, err := ParsePrincipal(a.Principal); err != nil {
		return err
	}
	if strings.Contains(a.Host, "/") {
		net, err := netip.ParsePrefix(a.Host)
		if err != nil {
			return protocol.Errorf(kerr.InvalidRequest, "Invalid CIDR notation '%s': %v", a.Host, err)
		}
		if net.Addr().Is4In6() { // clients are known by their IPv4 addresses
			return protocol.Errorf(kerr.InvalidRequest, "Invalid CIDR notation '%s': write the network as one of IPv4", a.Host)
		}
	}
	return a.CheckSize()
}
