package host

import (
	"context"
	"errors"
)

// MergeRequest selects the schemas of another registry's log that a recovery needs. Merging
// the whole log would undo permanent deletions, so a restore selects the subjects of its topics,
// and a failover the versions after the cutover.
type MergeRequest struct {
	// Read passes the record batches of the log to load, in order, and returns the first error.
	Read func(load func(batches []byte) error) error
	// Subjects selects the versions. If it is nil, the records from offset From onward select them.
	Subjects []MergedSubject
	From     int64
	// Related is set if one of the two logs is a copy of the other.
	Related bool
	// Restore also recovers the selected subjects that the local registry has deleted.
	Restore bool
}

// MergedSubject selects a subject, or a prefix that ends with an asterisk.
type MergedSubject struct {
	Name    string
	NewName string // empty retains the name
}

// MergeReport describes the versions that the local registry lacked.
type MergeReport struct {
	Added, Conflicts []string
	// Missing counts the versions of the log whose IDs are still unknown, selected or not.
	Missing int
}

// Provider returns the node's Service, or nil if the node does not run the registry.
type Provider func() Service

// Merge calls Service.Merge. It fails if the node does not run the registry.
func (p Provider) Merge(ctx context.Context, r MergeRequest) (MergeReport, error) {
	if s := p(); s != nil {
		return s.Merge(ctx, r)
	}
	return MergeReport{}, errors.New("this node does not run the schema registry: " +
		"set schema.registry.listen on every node")
}
