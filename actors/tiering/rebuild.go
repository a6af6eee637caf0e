package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// RemoteLog is the part of a lost partition's log that remains in the bucket.
type RemoteLog struct {
	Manifest remotelog.Manifest // empty if no segment remains
	Start    int64              // first offset whose segment exists
	dir      string             // directory for new objects of the partition
}

// RebuildRemoteLog reconstructs the manifest of a partition that lost all replicas. The result is the
// contiguous range of segments that ends with the latest upload. Any uploaded segment is usable, even
// if no leader recorded it, because uploads contain only committed records.
//
// The log start offset is lost too, so the result can contain deleted records whose segments remain.
func (o *Owner) RebuildRemoteLog(ctx context.Context, p *metadata.Partition, now time.Time) (RemoteLog, error) {
	ownerID, err := o.Acquire(ctx)
	if err != nil {
		return RemoteLog{}, err
	}

	// The objects under former owner IDs are found through the topic's holds.
	if o.cluster.Image().Bucket.Inheriting {
		if err := o.HoldInherited(ctx); err != nil {
			return RemoteLog{}, err
		}
	}

	objects, err := o.listPartitionObjects(ctx, ownerID, p)
	if err != nil {
		return RemoteLog{}, err
	}

	log := RemoteLog{dir: remotelog.PartitionDir(ownerID, p.TopicID, p.Index)}
	var chain []storedObject
	chain, log.Start = selectChain(objects)
	if len(chain) >= remotelog.MaxRefs {
		return RemoteLog{}, fmt.Errorf("%d objects exceed the limit of a manifest: restore the missing .man "+
			"objects under %s", len(chain), log.dir)
	}

	for _, object := range chain {
		ref, err := remotelog.ReadRef(object.Key, object.Size, func(offset, length int64) ([]byte, error) {
			return o.Get(ctx, object.Key, offset, length)
		})
		if err != nil {
			return RemoteLog{}, objstore.WrapError("verify", object.Key, err)
		}
		ref.Created = cmp.Or(ref.Created, now.UnixMilli())
		log.Manifest = append(log.Manifest, ref)
	}
	return log, nil
}

// PadRemoteLog uploads a segment without records, and returns the manifest of log extended to offset
// end. Readers skip that range as if it were compacted. epoch must exceed those of all other objects.
func (o *Owner) PadRemoteLog(
	ctx context.Context, log RemoteLog, end int64, epoch int32, now time.Time,
) (remotelog.Manifest, error) {
	object, ref := remotelog.NewBuilder(log.Manifest.End(), nil).Finish(end, nil)
	name := remotelog.Name{Start: ref.Start, End: ref.End, Epoch: epoch, Digest: ref.Digest}
	ref.Key = log.dir + name.String()
	ref.Created = now.UnixMilli()

	if err := o.Put(ctx, ref.Key, object); err != nil {
		return nil, err
	}
	return append(slices.Clip(log.Manifest), ref), nil
}

// storedObject is a segment or page that may belong to a partition's log.
type storedObject struct {
	objstore.Object
	remotelog.Name
	// age orders the uploads by leader epoch. It is -1 for the objects of a restore, whose epochs are
	// unrelated and which precede all uploads.
	age int32
}

// listPartitionObjects returns the objects in the partition's directory, and those that it has
// inherited from a former owner ID or adopted in a restore.
func (o *Owner) listPartitionObjects(
	ctx context.Context, ownerID string, p *metadata.Partition,
) (all []storedObject, err error) {
	holds, err := readHold(ctx, o, holdKey(ownerID, TopicHoldName(p.TopicID)))
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return nil, err
	}
	holds = append(holds, Hold{Prefix: remotelog.PartitionDir(ownerID, p.TopicID, p.Index), To: math.MaxInt64})

	// A mirror's recopy has discarded the records of earlier terms.
	var minEpoch int32
	if p.InitialState == nil {
		minEpoch = int32(p.FirstTerm)
	}

	for _, h := range holds {
		dir := h.Prefix[:strings.LastIndex(h.Prefix, "/")+1]
		topicID, index, ok := remotelog.ParsePartition(dir)
		if !ok || index != p.Index {
			continue
		}

		err := o.List(ctx, dir, func(object objstore.Object) bool {
			name, ok := remotelog.ParseName(object.Key)
			inRange := h.From < name.End && name.End <= h.To
			if !ok || !inRange || name.Epoch < minEpoch {
				return true
			}

			stored := storedObject{Object: object, Name: name, age: name.Epoch}
			if topicID != p.TopicID || name.Epoch == CopiedEpoch {
				stored.age = -1
			}
			all = append(all, stored)
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// selectChain returns contiguous objects in offset order, and the offset from which their segments
// exist. It walks backward from the latest segment, because every upload starts at the end of a
// recorded segment, whereas an abandoned upload can end anywhere.
func selectChain(objects []storedObject) (chain []storedObject, start int64) {
	slices.SortFunc(objects, func(a, b storedObject) int {
		return cmp.Or(cmp.Compare(a.age, b.age), cmp.Compare(a.End, b.End), cmp.Compare(a.Key, b.Key))
	})

	// Both maps are keyed by end offset, and later uploads take precedence.
	segments := make(map[int64]storedObject)
	widest := make(map[int64]storedObject)
	var end int64
	for _, object := range objects {
		if object.Start >= object.End {
			continue
		}
		if object.Level >= widest[object.End].Level {
			widest[object.End] = object
		}
		if object.Level == 0 {
			segments[object.End] = object
			end = object.End
		}
	}

	// A page can list segments that retention has deleted, so only segments determine the start.
	start = end
	for segments[start].Key != "" {
		start = segments[start].Start
	}

	for end > start && widest[end].Key != "" {
		chain = append(chain, widest[end])
		end = widest[end].Start
	}
	slices.Reverse(chain)
	return chain, max(start, end)
}
