package metadata

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/protocol"
)

// BucketState records the cluster's writes to the object store. A comparison with the bucket
// reveals that the bucket was replaced or that the cluster was copied or rolled back.
type BucketState struct {
	// Claim is the latest ownership claim. It is zero until the cluster first writes to the bucket.
	Claim BucketClaim `json:"Claim,omitzero"`
	// FormerOwnerIDs lists the owner IDs of earlier claims, oldest first.
	FormerOwnerIDs []string `json:"FormerOwnerIDs,omitempty"`
	// DeletedTopics lists the topics that were deleted after the first claim and may still have
	// objects, oldest first. Only this list authorizes the deletion of a topic's objects. It ignores
	// the topic's settings, which do not show whether the topic was ever tiered.
	DeletedTopics []TopicID `json:"DeletedTopics,omitempty"`
	// Points contains the IDs of the latest restore points, oldest first. An ID is recorded before
	// its point is written, so the point may not exist.
	Points []string `json:"Points,omitempty"`

	Unknown Unknown `json:"-"`
}

// BucketClaim is the cluster's claim to the objects under an owner ID. See tiering.Owner.
type BucketClaim struct {
	OwnerID  string `json:"OwnerID"`
	Sequence uint64 `json:"Sequence"` // one more than that of the preceding claim
	Token    string `json:"Token"`    // random; distinguishes the claims of two copies of a cluster
	// Term is the Raft term of the metadata group in which the claim was proposed.
	Term int32 `json:"Term"`
	// IntervalMS is the time after which the claim is renewed.
	IntervalMS int64 `json:"IntervalMS"`
	// Tentative marks the first claim after a restart. It authorizes no write or deletion.
	Tentative bool `json:"Tentative,omitempty"`

	Unknown Unknown `json:"-"`
}

// BucketOwnerID returns the first element of the keys that the cluster writes. It is the cluster ID
// unless the cluster was started from copied or restored disks.
func (i *Image) BucketOwnerID() string { return cmp.Or(i.Bucket.Claim.OwnerID, i.ClusterID) }

// maxRecordedPoints allows for failed attempts after the latest point.
const maxRecordedPoints = 16

// UpdateBucket applies its nonzero fields to Image.Bucket. It is idempotent.
type UpdateBucket struct {
	// Claim is ignored unless it directly follows the current claim.
	Claim BucketClaim `json:"Claim,omitzero"`
	Point string      `json:"Point,omitempty"`
	// SweptTopics are removed from BucketState.DeletedTopics.
	SweptTopics []TopicID `json:"SweptTopics,omitempty"`
}

func (u *UpdateBucket) apply(i *Image, _ *Result) *protocol.Error {
	b := &i.Bucket
	if u.Claim.Sequence == b.Claim.Sequence+1 {
		if former := i.BucketOwnerID(); former != u.Claim.OwnerID {
			b.FormerOwnerIDs = append(slices.Clip(b.FormerOwnerIDs), former)
		}
		b.Claim = u.Claim
	}
	if u.Point != "" && !slices.Contains(b.Points, u.Point) {
		points := append(slices.Clone(b.Points), u.Point)
		b.Points = points[max(len(points)-maxRecordedPoints, 0):]
	}
	if len(u.SweptTopics) > 0 {
		b.DeletedTopics = slices.DeleteFunc(slices.Clone(b.DeletedTopics), func(id TopicID) bool {
			return slices.Contains(u.SweptTopics, id)
		})
	}
	return nil
}
