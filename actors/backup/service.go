package backup

import (
	"context"
	"errors"

	"github.com/troupe-mq/troupe/actors/tiering"
)

// ErrNoBucket is returned by a Service whose node has no object store.
var ErrNoBucket = errors.New("backups require an object store: set object.store.url on every node")

// ErrNoSource is returned for Selector.FromSource by a node that has no source bucket.
var ErrNoSource = errors.New("reading another bucket requires backup.source.url on every node")

// ErrEmptySource is returned for Selector.FromSource if no cluster has written to the source bucket.
var ErrEmptySource = errors.New("the source bucket is empty or does not exist: check backup.source.url and its mount")

// Service provides a cluster's backup operations on any node. Its methods block until the operation
// ends.
type Service interface {
	Status(context.Context) (Status, error)
	// List returns the restore points of all clusters that use the bucket.
	List(context.Context) ([]PointInfo, error)
	// ListSource is like List for the bucket of backup.source.url.
	ListSource(context.Context) ([]PointInfo, error)
	// Create creates a point that contains all records acknowledged and transactions committed
	// before the call. It continues on the metadata leader if the context is canceled. The
	// point lacks the topics in Report.Omitted.
	Create(context.Context, CreateRequest, *Tracker) (Report, error)
	// Delete deletes restore points of this cluster. It waits for a running backup.
	Delete(context.Context, DeleteRequest, *Tracker) (Report, error)
	Verify(context.Context, VerifyRequest, *Tracker) (Report, error)
	Restore(context.Context, RestoreRequest, *Tracker) (Report, error)
	// Cleanup deletes the objects of a cluster that no longer runs.
	Cleanup(context.Context, tiering.CleanupRequest, *Tracker) (Report, error)
}

// CreateRequest requests a new restore point.
type CreateRequest struct {
	Full   bool `json:"Full"` // see Writer.StartFull
	DryRun bool `json:"DryRun"`
	// RequireComplete reports a partial point as an error. The point is created nevertheless.
	RequireComplete bool `json:"RequireComplete,omitempty"`
}
