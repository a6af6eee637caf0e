// Package authz decides whether a principal may perform an operation on a resource, using Kafka's
// ACL operations, resource types and protocol codes. It is independent of connections and request
// handling.
package authz

import (
	"net/netip"
	"strings"
)

// Operation is a Kafka ACL operation code.
type Operation int8

// ACL operations.
const (
	All             Operation = 2 // matches every operation; valid only in ACLs
	Read            Operation = 3
	Write           Operation = 4
	Create          Operation = 5
	Delete          Operation = 6
	Alter           Operation = 7
	Describe        Operation = 8
	ClusterAction   Operation = 9
	DescribeConfigs Operation = 10
	AlterConfigs    Operation = 11
	IdempotentWrite Operation = 12
	CreateTokens    Operation = 13
	DescribeTokens  Operation = 14
	TwoPhaseCommit  Operation = 15
)

var operationNames = map[Operation]string{
	Read:            "Read",
	Write:           "Write",
	Create:          "Create",
	Delete:          "Delete",
	Alter:           "Alter",
	Describe:        "Describe",
	ClusterAction:   "ClusterAction",
	DescribeConfigs: "DescribeConfigs",
	AlterConfigs:    "AlterConfigs",
	IdempotentWrite: "IdempotentWrite",
	All:             "All",
	CreateTokens:    "CreateTokens",
	DescribeTokens:  "DescribeTokens",
	TwoPhaseCommit:  "TwoPhaseCommit",
}

// String returns Kafka's name.
func (o Operation) String() string { return operationNames[o] }

// ParseOperation looks up an operation by case-insensitive name and reports whether it exists.
func ParseOperation(name string) (Operation, bool) {
	for o, n := range operationNames {
		if strings.EqualFold(n, name) {
			return o, true
		}
	}
	return 0, false
}

// Kind is a Kafka ACL resource type code.
type Kind int8

// Resource types.
const (
	Topic           Kind = 2
	Group           Kind = 3
	Cluster         Kind = 4
	TransactionalID Kind = 5
	DelegationToken Kind = 6
	User            Kind = 7

	numKinds = 8 // exclusive upper bound of the codes
)

var kindNames = map[Kind]string{
	Topic:           "Topic",
	Group:           "Group",
	Cluster:         "Cluster",
	TransactionalID: "TransactionalId",
	DelegationToken: "DelegationToken",
	User:            "User",
}

// String returns Kafka's name.
func (k Kind) String() string { return kindNames[k] }

// supportedOperations lists each resource type's operations in order, like Kafka's
// AclEntry.supportedOperations.
var supportedOperations = map[Kind][]Operation{
	Topic:           {Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs},
	Group:           {Read, Delete, Describe, DescribeConfigs, AlterConfigs},
	Cluster:         {Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite},
	TransactionalID: {Write, Describe},
}

// Kafka's pattern type and permission type codes.
const (
	Literal  = 3 // exact match; Wildcard matches every name
	Prefixed = 4 // prefix match

	Deny  = 2
	Allow = 3

	Wildcard = "*"
)

// Resource identifies the target of an operation.
type Resource struct {
	Kind Kind
	Name string
}

// ClusterResource is the only resource of type Cluster.
var ClusterResource = Resource{Kind: Cluster, Name: "kafka-cluster"}

// Principal is a client identity, such as User:alice.
type Principal struct{ Type, Name string }

// wildcardPrincipal matches principals of every type in an ACL.
var wildcardPrincipal = Principal{Type: "User", Name: Wildcard}

// Anonymous is the principal of unauthenticated clients.
var Anonymous = Principal{Type: "User", Name: "ANONYMOUS"}

// String returns the principal as Type:name.
func (p Principal) String() string { return p.Type + ":" + p.Name }

// Client is the principal, source address and groups of a request.
type Client struct {
	Principal Principal
	Host      netip.Addr
	Groups    Groups
}

// Authorizer makes access decisions. Its methods run for every request, so they must be safe for
// concurrent use and must not block.
type Authorizer interface {
	// Allows reports whether c may perform o on r.
	Allows(c Client, o Operation, r Resource) bool
	// AllowsAny reports whether c may perform o on at least one possible resource of type k.
	AllowsAny(c Client, o Operation, k Kind) bool
}

// AllowAll permits every operation, like a Kafka broker without an authorizer.
type AllowAll struct{}

// Allows implements Authorizer.
func (AllowAll) Allows(Client, Operation, Resource) bool { return true }

// AllowsAny implements Authorizer.
func (AllowAll) AllowsAny(Client, Operation, Kind) bool { return true }

// AuthorizedOperations returns the operations that c may perform on r as a KIP-430 bit set, in
// which bit n represents operation n.
func AuthorizedOperations(a Authorizer, c Client, r Resource) (bits int32) {
	for _, o := range supportedOperations[r.Kind] {
		if a.Allows(c, o, r) {
			bits |= 1 << o
		}
	}
	return bits
}
