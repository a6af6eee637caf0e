package tiering

import (
	"bytes"
	"context"
	"maps"
	"path"
	"slices"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// HoldInherited protects the objects that the cluster's topics reference from before a change of its
// owner ID. The original cluster may continue to use a former ID, and would otherwise delete them.
// The holds cover only existing objects. The metadata leader calls it while
// metadata.BucketState.Inheriting is set.
func (o *Owner) HoldInherited(ctx context.Context) error {
	image := o.cluster.Image()
	inherited := make(map[metadata.TopicID]Holds)
	for _, former := range image.Bucket.FormerOwnerIDs {
		if err := o.addTieredObjects(ctx, former, image, inherited); err != nil {
			return err
		}
	}

	// A restored topic also has holds for the objects of its source.
	for _, id := range append(slices.Clip(image.Bucket.FormerOwnerIDs), image.BucketOwnerID()) {
		if err := o.addTopicHolds(ctx, id, image, inherited); err != nil {
			return err
		}
	}

	byID := func(a, b metadata.TopicID) int { return bytes.Compare(a[:], b[:]) }
	for _, id := range slices.SortedFunc(maps.Keys(inherited), byID) {
		if err := PutHold(ctx, o, image.BucketOwnerID(), TopicHoldName(id), inherited[id]); err != nil {
			return err
		}
	}
	return o.commit(ctx, metadata.UpdateBucket{InheritedBy: image.BucketOwnerID()})
}

// addTieredObjects adds a hold for each partition directory of the image's topics under an owner ID.
func (o *Owner) addTieredObjects(
	ctx context.Context, ownerID string, image *metadata.Image, to map[metadata.TopicID]Holds,
) error {
	return o.List(ctx, remotelog.ClusterDir(ownerID), func(object objstore.Object) bool {
		name, isObject := remotelog.ParseName(object.Key)
		id, _, inPartition := remotelog.ParsePartition(object.Key)
		if !isObject || !inPartition || image.ByID[id] == nil {
			return true
		}

		dir := path.Dir(object.Key) + "/"
		holds := to[id]
		if last := len(holds) - 1; last >= 0 && holds[last].Prefix == dir {
			holds[last].To = max(holds[last].To, name.End)
		} else {
			to[id] = append(holds, Hold{Prefix: dir, From: name.Start, To: name.End})
		}
		return true
	})
}

// addTopicHolds adds the holds of the image's topics under an owner ID.
func (o *Owner) addTopicHolds(
	ctx context.Context, ownerID string, image *metadata.Image, to map[metadata.TopicID]Holds,
) error {
	keys, err := listKeys(ctx, o, HoldsDir(ownerID))
	if err != nil {
		return err
	}

	for _, key := range keys {
		t := heldTopic(image, key)
		if t == nil {
			continue
		}

		holds, err := readHold(ctx, o, key)
		if err != nil {
			return err
		}
		for _, h := range holds {
			if !slices.Contains(to[t.ID], h) {
				to[t.ID] = append(to[t.ID], h)
			}
		}
	}
	return nil
}
