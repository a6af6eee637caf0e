package host

import (
	"context"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// Config enables the registry on a node.
type Config struct {
	URL string // advertised address of the REST API
	New func(Node) Service
}

// Node holds the dependencies of a Service.
type Node struct {
	*nodectx.Node
	Schemas *Log
	Meters  *Meters
	Ready   <-chan struct{} // closed when the node may serve clients
	// MaxBytes is the capacity of the registry's state.
	MaxBytes int64
}

// Service is a node's registry. Its methods are safe for concurrent use.
type Service interface {
	RegisterRPCs(*rpc.Registry)
	// Run follows the log until the node stops.
	Run()
	// Levels measures the memory of the state, of compilation and of validation.
	Levels() []fairshare.Level
	// Overdue returns the oldest overdue job of each work pool.
	Overdue() []OverdueJob
	// Merge adds the missing schemas of another registry with their IDs, and can be repeated. After
	// an error, the report describes the completed part.
	Merge(context.Context, MergeRequest) (MergeReport, error)
	// Knows reports, without blocking, whether the node has the schema of a record. subject is the
	// default subject of the record's topic.
	Knows(id recordcodec.Identifier, subject string) bool
	// Review reports the inherited versions and settings that the registry cannot use. If ctx ends
	// first, it reports that the review is incomplete.
	Review(ctx context.Context, report func(subject, detail string))
	// NumVersions counts the versions of all subjects, including the soft-deleted versions.
	NumVersions() int
	// NewValidator returns the validator for one Produce request. Its verdicts omit the details of
	// schemas that the client may not read.
	NewValidator(fairshare.Tenant, authz.Authorizer, authz.Client) Validator
}
