package authz

import (
	"net/netip"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Codes valid only in filters: ANY matches every value of a field, and MATCH selects every pattern
// that applies to a name.
const (
	filterAny    = 1
	patternMatch = 2
)

// Highest codes in the Kafka protocol.
const (
	maxKind      = int8(User)
	maxOperation = int8(TwoPhaseCommit)
)

// Filter selects the ACLs that match all of its fields. A nil field matches any value.
type Filter struct {
	Kind, Pattern         int8
	Name, Principal, Host *string
	Operation, Permission int8
}

// Check returns Kafka's error if the filter contains an unknown code.
func (f Filter) Check() *protocol.Error {
	if !inRange(f.Kind, filterAny, maxKind) || !inRange(f.Pattern, filterAny, Prefixed) ||
		!inRange(f.Operation, filterAny, maxOperation) || !inRange(f.Permission, filterAny, Allow) {
		return protocol.Errorf(kerr.InvalidRequest, "Filters contain UNKNOWN elements")
	}
	return nil
}

func inRange(n, low, high int8) bool { return n >= low && n <= high }

// Matches reports whether a satisfies the filter.
func (f Filter) Matches(a metadata.ACL) bool {
	matchesKind := f.Kind == filterAny || f.Kind == a.Kind
	if !matchesKind || !f.matchesName(a) {
		return false
	}

	matchesPrincipal := f.Principal == nil || *f.Principal == a.Principal
	matchesHost := f.Host == nil || *f.Host == a.Host
	matchesOperation := f.Operation == filterAny || f.Operation == a.Operation
	matchesPermission := f.Permission == filterAny || f.Permission == a.Permission
	return matchesPrincipal && matchesHost && matchesOperation && matchesPermission
}

func (f Filter) matchesName(a metadata.ACL) bool {
	switch {
	case f.Pattern != filterAny && f.Pattern != patternMatch && f.Pattern != a.Pattern:
		return false
	case f.Name == nil || *f.Name == a.Name:
		return true
	case f.Pattern != patternMatch:
		return false
	case a.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, a.Name)
	}
	return a.Name == Wildcard
}

// Select returns the matching ACLs in order.
func (f Filter) Select(acls []metadata.ACL) (found []metadata.ACL) {
	for _, a := range acls {
		if f.Matches(a) {
			found = append(found, a)
		}
	}
	return found
}

// CheckACL validates a new ACL, using Kafka's error messages.
func CheckACL(a metadata.ACL) *protocol.Error {
	switch {
	case Kind(a.Kind) == Cluster && a.Name != ClusterResource.Name:
		return protocol.Errorf(kerr.InvalidRequest, "The only valid name for the CLUSTER resource is %s",
			ClusterResource.Name)
	case a.Name == "":
		return protocol.Errorf(kerr.InvalidRequest, "Invalid empty resource name")
	case !inRange(a.Kind, int8(Topic), maxKind):
		return protocol.Errorf(kerr.InvalidRequest, "Invalid resourceType %d", a.Kind)
	case a.Pattern != Literal && a.Pattern != Prefixed:
		return protocol.Errorf(kerr.InvalidRequest, "Invalid patternType %d", a.Pattern)
	case !inRange(a.Operation, int8(All), maxOperation):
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
		if net.Addr().Is4In6() { // client addresses are unmapped before matching
			return protocol.Errorf(kerr.InvalidRequest,
				"Invalid CIDR notation '%s': use IPv4 notation instead of an IPv4-mapped address", a.Host)
		}
	}

	return a.CheckSize()
}
