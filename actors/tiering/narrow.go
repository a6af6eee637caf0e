package tiering

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// cutWaitSeconds bounds the wait for a backup of this cluster to write its holds.
const cutWaitSeconds = 30

// References returns holds for the objects that a topic of this cluster references now.
type References func(context.Context, *metadata.Topic) (Holds, error)

// NarrowHolds releases the inherited objects that the cluster's topics no longer reference, so that
// their owners can delete them. It skips a topic whose references are unavailable.
func (o *Owner) NarrowHolds(ctx context.Context, references References) error {
	narrowed, err := o.narrowedHolds(ctx, references, "")
	if err != nil {
		return err
	}
	return o.replaceHolds(ctx, narrowed)
}

// narrowedHolds returns replacements, by key, for the topic holds that apply to the given prefix and
// exceed their topic's references.
func (o *Owner) narrowedHolds(ctx context.Context, references References, prefix string) (map[string]Holds, error) {
	image := o.cluster.Image()
	narrowed := make(map[string]Holds)
	objects, err := loadHoldObjects(ctx, o, HoldsDir(image.BucketOwnerID()), "")
	if err != nil || image.Bucket.Inheriting {
		return nil, err
	}

	for _, object := range objects {
		t := heldTopic(image, object.key)
		if t == nil || t.Restoring || object.holds.Under(prefix) == nil {
			continue
		}

		needed, err := references(ctx, t)
		if err != nil {
			continue // The existing hold remains in effect.
		}
		if holds := object.holds.narrowTo(needed); !slices.Equal(holds, object.holds) {
			narrowed[object.key] = holds
		}
	}

	if len(narrowed) == 0 {
		return nil, nil
	}
	return narrowed, o.awaitCut(ctx, image.BucketOwnerID())
}

// narrowTo removes the directories that needed lacks, and the offsets before the first needed one.
// Both lists must contain partition directories.
func (holds Holds) narrowTo(needed Holds) (narrowed Holds) {
	starts := make(map[string]int64)
	for _, h := range needed {
		if start, ok := starts[h.Prefix]; !ok || h.From < start {
			starts[h.Prefix] = h.From
		}
	}

	for _, h := range holds {
		if start, ok := starts[h.Prefix]; ok && start < h.To {
			narrowed = append(narrowed, Hold{Prefix: h.Prefix, From: max(h.From, start), To: h.To})
		}
	}
	return narrowed
}

// awaitCut waits until no backup of this cluster is between its cut and its holds. Such a backup may
// have captured references that the topics no longer have, and relies on the topics' holds.
func (o *Owner) awaitCut(ctx context.Context, ownID string) error {
	isCut := func(object holdObject) bool {
		return slices.ContainsFunc(object.holds, func(h Hold) bool { return h.Prefix == remotelog.ClusterDir(ownID) })
	}

	for range cutWaitSeconds {
		objects, err := loadHoldObjects(ctx, o, HoldsDir(ownID), "")
		if err != nil || !slices.ContainsFunc(objects, isCut) {
			return err
		}
		if o.cluster.Wait(time.Second, ctx.Done()) == 0 {
			return ctx.Err()
		}
	}
	return errors.New("a backup of this cluster is starting or was interrupted: run `troupe backup create` and retry")
}

func (o *Owner) replaceHolds(ctx context.Context, byKey map[string]Holds) (err error) {
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		if len(byKey[key]) == 0 || heldTopic(o.cluster.Image(), key) == nil {
			err = o.Delete(ctx, key)
		} else {
			err = putJSON(ctx, o, key, byKey[key])
		}
		if err != nil {
			return err
		}
	}
	return nil
}
