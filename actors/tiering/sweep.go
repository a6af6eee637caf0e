package tiering

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// CopiedEpoch is the epoch in the names of objects that a restore copies into a partition's
// directory. No leader treats them as orphans.
const CopiedEpoch = math.MaxInt32

// Sweep describes the objects that a partition needs, according to a committed state of its leader.
// The state may be arbitrarily old, because Sweep deletes only objects that no later state can
// reference.
//
// A sweep needs no replicated queue of pending deletions. It lists the directory and compares each
// object's name with the state, so it can be repeated after a crash, and a deposed leader can
// safely finish it. Apart from the exceptions in isGarbage, an object is garbage if it ends at or
// before the log start, or if the manifest lacks it and its upload is decided. An undecided upload
// must remain, because the leader may be about to record it.
type Sweep struct {
	Dir      string
	Manifest remotelog.Manifest
	LogStart int64
	// Orphans extends the sweep from the objects below LogStart to the whole directory. Such a
	// sweep also reads the manifest pages, and each new leader runs one in the background.
	Orphans bool
	// Epoch is the leader's epoch. Its uploads with a nonce below Decided are in Manifest or will
	// never be. It is 0 for a deleted topic.
	Epoch   int32
	Decided uint64
}

// Run deletes the unneeded objects and reports whether a hold protected any. holds must have been
// loaded after the state was captured. Keys that Troupe did not generate are ignored.
func (s Sweep) Run(ctx context.Context, b BatchDeleter, holds Holds) (held bool, err error) {
	holds = holds.Under(s.Dir)
	load := PageLoader(ctx, b)

	var batch []string
	flush := func() error {
		defer func() { batch = batch[:0] }()
		return b.DeleteBatch(ctx, batch)
	}

	listErr := b.List(ctx, s.Dir, func(o objstore.Object) bool {
		name, ok := remotelog.ParseName(o.Key)
		if !ok {
			return true
		}

		var garbage bool
		switch garbage, err = s.isGarbage(o.Key, name, load); {
		case err != nil || !garbage: // The object remains.
		case holds.Protect(o.Key, name.Start, name.End):
			held = true
		default:
			batch = append(batch, o.Key)
			if len(batch) == deleteBatchSize {
				err = flush()
			}
		}

		// Only orphans can be garbage at or after the log start. Names sort by start offset, so
		// other sweeps can end the listing there.
		return err == nil && (s.Orphans || name.Start < s.LogStart)
	})
	return held, errors.Join(err, listErr, flush())
}

func (s Sweep) isGarbage(key string, name remotelog.Name, load remotelog.PageLoader) (bool, error) {
	// A later leader can have a lower log start, if the partition was replaced or recovered by force.
	if name.Epoch > s.Epoch && name.Epoch != CopiedEpoch {
		return false, nil
	}
	if name.End <= s.LogStart {
		return true, nil
	}

	decided := name.Epoch < s.Epoch || (name.Epoch == s.Epoch && name.Nonce < s.Decided)
	// An object from before a forced recovery may be the only copy of records that the recovery
	// lost.
	beforeRecovery := s.Epoch-name.Epoch >= storage.RecoveryTermGap/2
	if !s.Orphans || !decided || beforeRecovery {
		return false, nil
	}

	ref, _, err := s.Manifest.Find(name.End-1, name.Level, load)
	return ref.Key != key, err
}

// SweepDeletedTopics deletes the objects and holds of the topics whose deletion the cluster has
// committed. It returns the topics that have protected objects, and the holds that were in effect.
func SweepDeletedTopics(
	ctx context.Context, b BatchDeleter, ownerID string, deleted []metadata.TopicID,
) (held []metadata.TopicID, holds Holds, err error) {
	dirs, err := b.ListDirs(ctx, remotelog.ClusterDir(ownerID))
	if err != nil {
		return nil, nil, err
	}

	holdKeys, err := listKeys(ctx, b, HoldsDir(ownerID))
	if err != nil || len(dirs)+len(holdKeys) == 0 {
		return nil, nil, err
	}

	// Release the topics' own holds first, so that the holds loaded below do not include them.
	for _, id := range deleted {
		key := holdKey(ownerID, TopicHoldName(id))
		if _, exists := slices.BinarySearch(holdKeys, key); exists {
			if err := b.Delete(ctx, key); err != nil {
				return nil, nil, err
			}
		}
	}

	// The caller read the list of deleted topics before this load, as LoadHolds requires.
	holds, err = LoadHolds(ctx, b)
	if err != nil {
		return nil, nil, err
	}

	for _, id := range deleted {
		dir := remotelog.TopicDir(ownerID, id)
		if _, exists := slices.BinarySearch(dirs, dir); !exists {
			continue
		}
		isHeld, sweepErr := Sweep{Dir: dir, LogStart: math.MaxInt64, Epoch: math.MaxInt32}.Run(ctx, b, holds)
		err = errors.Join(err, sweepErr)
		if isHeld {
			held = append(held, id)
		}
	}
	return held, holds, err
}
