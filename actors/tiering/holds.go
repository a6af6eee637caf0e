package tiering

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Hold prevents the deletion of the tiered objects whose keys start with Prefix and that overlap
// the offsets [From, To). All clusters that share a bucket honor it.
//
// A hold is effective for objects that a partition or another hold still references after PutHold
// returns.
//
// Holds are stored in the bucket instead of the metadata, because a restored topic or a copy of a
// cluster references objects that another cluster deletes. Two ordering rules replace a lock. A
// backup writes its hold before it captures a manifest, and a sweep captures its state before it
// loads the holds. Either the sweep sees the hold, or the manifest is newer than the sweep's state
// and does not need the objects that it deletes.
type Hold struct {
	Prefix string `json:"prefix"`
	From   int64  `json:"from"`
	To     int64  `json:"to"`
}

// Holds is a list of holds.
type Holds []Hold

// Under returns the holds that can apply to keys with the given prefix.
func (holds Holds) Under(prefix string) (matching Holds) {
	for _, h := range holds {
		if strings.HasPrefix(prefix, h.Prefix) || strings.HasPrefix(h.Prefix, prefix) {
			matching = append(matching, h)
		}
	}
	return matching
}

// Protect reports whether a hold applies to the object with the given key and offsets [start, end).
func (holds Holds) Protect(key string, start, end int64) bool {
	return slices.ContainsFunc(holds, func(h Hold) bool {
		return h.From < end && start < h.To && strings.HasPrefix(key, h.Prefix)
	})
}

const (
	holdsDir        = "holds/"
	topicHoldPrefix = "topic-"
)

// HoldsDir returns the key prefix of a cluster's holds. The rest of each key is the hold's name.
func HoldsDir(ownerID string) string { return holdsDir + ownerID + "/" }

func holdKey(ownerID, name string) string { return HoldsDir(ownerID) + name }

// TopicHoldName returns the name of a hold that its cluster deletes after it has deleted the topic.
func TopicHoldName(topicID [16]byte) string { return fmt.Sprintf("%s%x", topicHoldPrefix, topicID) }

// heldTopic returns the topic for which the hold with the given key exists, or nil.
func heldTopic(image *metadata.Image, key string) *metadata.Topic {
	text, isTopic := strings.CutPrefix(path.Base(key), topicHoldPrefix)
	decoded, err := hex.DecodeString(text)

	var id metadata.TopicID
	if !isTopic || err != nil || len(decoded) < len(id) {
		return nil
	}
	copy(id[:], decoded)
	return image.ByID[id]
}

// PutHold creates or replaces a named list of holds on behalf of a cluster.
func PutHold(ctx context.Context, b objstore.Bucket, ownerID, name string, holds []Hold) error {
	return putJSON(ctx, b, holdKey(ownerID, name), holds)
}

// DeleteHold releases a named list of holds.
func DeleteHold(ctx context.Context, b objstore.Bucket, ownerID, name string) error {
	return b.Delete(ctx, holdKey(ownerID, name))
}

func listKeys(ctx context.Context, b objstore.Bucket, prefix string) (keys []string, err error) {
	err = b.List(ctx, prefix, func(o objstore.Object) bool {
		keys = append(keys, o.Key)
		return true
	})
	return keys, err
}

// LoadHolds returns the holds of all clusters. The caller must determine which objects are
// unreferenced before the call, and must not delete any if it fails.
func LoadHolds(ctx context.Context, b objstore.Bucket) (Holds, error) {
	var all Holds
	objects, err := loadHoldObjects(ctx, b, holdsDir, "")
	for _, o := range objects {
		all = append(all, o.holds...)
	}
	return all, err
}

// holdObject is a named list of holds.
type holdObject struct {
	key   string
	holds Holds
}

// loadHoldObjects returns the holds in dir, except those of the given cluster, which may be empty.
func loadHoldObjects(ctx context.Context, b objstore.Bucket, dir, except string) (all []holdObject, err error) {
	for range maxHoldLoads {
		all, err = loadHoldsOnce(ctx, b, dir, except)
		if !errors.Is(err, errHoldsChanged) && !errors.Is(err, objstore.ErrNotFound) {
			break
		}
	}
	return all, err
}

// maxHoldLoads outlasts the changes that one concurrent backup makes.
const maxHoldLoads = 5

var errHoldsChanged = errors.New("holds changed while they were being read")

func readHold(ctx context.Context, b objstore.Bucket, key string) (Holds, error) {
	var holds Holds
	object, err := b.Get(ctx, key, 0, -1)
	if err == nil && !decodeJSON(object, &holds) {
		return nil, fmt.Errorf("hold %s is corrupt or has an unsupported version: restore or delete it", key)
	}
	return holds, err
}

func loadHoldsOnce(ctx context.Context, b objstore.Bucket, dir, except string) ([]holdObject, error) {
	keys, err := listKeys(ctx, b, dir)
	if err != nil || len(keys) == 0 {
		return nil, err
	}

	var all []holdObject
	for _, key := range keys {
		if strings.HasPrefix(key, HoldsDir(except)) {
			continue
		}
		holds, err := readHold(ctx, b, key)
		if err != nil {
			return nil, err
		}
		all = append(all, holdObject{key: key, holds: holds})
	}

	// A restore may have added its hold after the listing, just before the backup's hold was
	// narrowed.
	again, err := listKeys(ctx, b, dir)
	if err == nil && !slices.Equal(keys, again) {
		err = errHoldsChanged
	}
	return all, err
}

// HoldsFor returns holds for all objects that m references from offset from onward. A log that was
// restored spans several directories, each with a contiguous range of segments, so only the pages
// along the boundaries are loaded.
func HoldsFor(ctx context.Context, b objstore.Bucket, m remotelog.Manifest, from int64) ([]Hold, error) {
	var holds []Hold
	load := PageLoader(ctx, b)
	hold := func(r remotelog.Ref) {
		h := Hold{Prefix: path.Dir(r.Key) + "/", From: from, To: m.End()}
		if !slices.Contains(holds, h) {
			holds = append(holds, h)
		}
	}

	for queue := slices.Clone(m.From(from)); len(queue) > 0; queue = queue[1:] {
		r := queue[0]
		hold(r)

		first, _, err := remotelog.Manifest{r}.Find(max(from, r.Start), 0, load)
		if err != nil {
			return nil, err
		}
		if path.Dir(first.Key) == path.Dir(r.Key) {
			continue // Adopted objects precede the objects of the page's writer.
		}

		children, err := load(r)
		if err != nil {
			return nil, err
		}
		queue = append(queue, children.From(from)...)
	}
	return holds, nil
}
