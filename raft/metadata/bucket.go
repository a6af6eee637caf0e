package metadata

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol"
)

// BucketState records the cluster's writes to the object store. A comparison with the bucket
// reveals that the bucket was replaced or that the cluster was rolled back.
type BucketState struct {
	// Marked is set after the cluster's marker object was written (ADR 93).
	Marked bool `json:"Marked,omitempty"`
	// Points contains the IDs of the latest restore points, oldest first. An ID is recorded before
	// its point is written, so the point may not exist (ADR 89).
	Points []string `json:"Points,omitempty"`

	Unknown Unknown `json:"-"`
}

// maxRecordedPoints allows for failed attempts after the latest point.
const maxRecordedPoints = 16

// UpdateBucket adds its nonzero fields to Image.Bucket. It is idempotent and requires Level8.
type UpdateBucket struct {
	Marked bool   `json:"Marked,omitempty"`
	Point  string `json:"Point,omitempty"`
}

func (c *UpdateBucket) apply(i *Image, _ *Result) *protocol.Error {
	i.Bucket.Marked = i.Bucket.Marked || c.Marked
	if c.Point != "" && !slices.Contains(i.Bucket.Points, c.Point) {
		points := append(slices.Clone(i.Bucket.Points), c.Point)
		i.Bucket.Points = points[max(len(points)-maxRecordedPoints, 0):]
	}
	return nil
}
