package logmgr

import (
	"errors"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// Clean cleans the led logs of compacted topics until the node stops: those of the cluster's own
// topics one after the other, and those of users beside them. One log may take half an hour, and
// groups and transactions are loaded from theirs.
func (u *Upkeep) Clean() {
	rate := u.Settings("log.cleaner.io.max.bytes.per.second").Float()
	var pace *replica.RateLimiter
	if rate > 0 && rate < unlimited {
		pace = &replica.RateLimiter{BytesPerSecond: rate}
	}
	actors.RunConcurrently(u.here, u.cleaner(true, pace).run, u.cleaner(false, pace).run)
}

// unlimited is a rate that no disk has.
const unlimited = 1e15

// cleaner cleans one log after the other.
type cleaner struct {
	*Upkeep
	internal bool // those of the cluster's own topics, else all others
	pace     *replica.RateLimiter
	tight    map[storage.RaftGroupID]tight
}

// tight is a cleaning for which there was no space.
type tight struct {
	partition.Cleaning
	stays int64 // bytes that it would have written
}

func (u *Upkeep) cleaner(internal bool, pace *replica.RateLimiter) *cleaner {
	return &cleaner{u, internal, pace, map[storage.RaftGroupID]tight{}}
}

func (c *cleaner) run() {
	for c.awaitClean() {
		if now := c.refreshClusterTime(); now.ok && c.metadataCurrent("compaction") {
			c.cleanAll(now.ms)
		}
	}
}

// cleanAll goes through the logs once.
func (c *cleaner) cleanAll(now int64) {
	began := c.here.Now()
	c.led(func(p *metadata.Partition, ref *replica.Ref, t *metadata.Topic) {
		policy := t.Settings().Policy
		if policy.Compact && t.Internal == c.internal && !c.here.Stopped() {
			c.cleanOne(p, ref, policy, now+c.here.Now().Sub(began).Milliseconds())
		}
	})
}

const (
	// between two looks, however little a client sets: each asks all nodes and goes through all that
	// is led
	leastBackoff = 100 * time.Millisecond
	backoffAgain = 10 * time.Second // between two looks at the setting
)

// awaitClean waits until compacted topics are to be looked through again; false if the node
// stops. The setting may change meanwhile.
func (u *Upkeep) awaitClean() bool {
	for {
		left := actors.UntilDue(u.here.Now(), u.here.StartTime, max(u.Settings.Millis("log.cleaner.backoff.ms"), leastBackoff))
		if u.here.Wait(min(left, backoffAgain), u.here.Stopping) >= 0 {
			return false
		}
		if left <= backoffAgain {
			return true
		}
	}
}

func (c *cleaner) cleanOne(p *metadata.Partition, ref *replica.Ref, policy partition.Policy, now int64) {
	var t replica.MaintenanceResult
	done := make(chan struct{})
	ref.Send(&replica.Maintain{Policy: policy, Now: now, Done: func(got replica.MaintenanceResult) { t = got; close(done) }})
	if c.here.Wait(actors.Forever, done, c.here.Stopping) != 0 || t.Err != nil || !t.CompactionDue || c.hopeless(ref, t.Compaction) {
		return
	}
	if c.Keys > 0 {
		t.Compaction.Keys = min(t.Compaction.Keys, c.Keys)
	}
	begin := c.here.Now()
	read, kept, err := (&replica.Compactor{
		Runtime: c.here, Stop: c.here.Stopping, Limiter: c.pace, SyncMetadata: c.SyncMetadata,
		ShouldContinue: func() bool { return c.mayCompact(ref.RaftGroup, policy) },
		HasSpace:       func(left int64, begun bool) bool { return c.claim(ref, left, begun) },
	}).Compact(ref, t)
	c.giveUp(ref.RaftGroup)
	took := c.here.Now().Sub(begin)
	delete(c.tight, ref.RaftGroup)
	var none *replica.InsufficientSpaceError
	switch {
	case c.here.Stopped():
	case errors.As(err, &none):
		c.tight[ref.RaftGroup] = tight{t.Compaction, none.Bytes}
		c.here.Log.Warn("a log is not cleaned for want of space", "topic", p.Topic, "partition", p.Index, "bytes", none.Bytes)
	case err != nil:
		c.here.Log.Info("a log was not cleaned to the end and will be cleaned again", "topic", p.Topic, "partition", p.Index, "error", err)
	default:
		c.here.Log.Info("a log was cleaned", "topic", p.Topic, "partition", p.Index, "upto", t.Compaction.Upto, "bytes_read", read, "bytes_kept", kept, "took", took)
	}
}

// hopeless reports whether there was no space for a cleaning that is much like this one, and is
// none yet. To find out how much stays of a log is to read all of it.
func (c *cleaner) hopeless(ref *replica.Ref, now partition.Cleaning) bool {
	t, ok := c.tight[ref.RaftGroup]
	return ok && now.Bytes < t.Bytes+t.Bytes/4 && now.Tombstones == t.Tombstones && !c.fits(ref, t.stays, false)
}

// mayCompact reports whether a compaction that started under the given policy deletes only records
// that the topic's current policy also allows it to delete.
func (u *Upkeep) mayCompact(s storage.RaftGroupID, started partition.Policy) bool {
	image := u.here.Image()
	p := image.RaftGroup(s)
	if p == nil || image.Topics[p.Topic] == nil {
		return false
	}
	current := image.Topics[p.Topic].Settings().Policy
	return current.Compact && current.MinLagMS <= started.MinLagMS && current.TombstoneMS <= started.TombstoneMS
}
