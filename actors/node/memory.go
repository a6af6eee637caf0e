package node

import (
	"cmp"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/memshare"
	"github.com/troupe-mq/troupe/raft"
)

// maxProducers returns the maximum number of idempotent producers tracked across all local
// replicas, given the memory limit in bytes.
func maxProducers(memory int64) int64 {
	if memory == 0 {
		return 1 << 22
	}
	return memshare.Producers.Of(memory) / replica.ProducerBytes
}

// compactionKeyBytes is the approximate memory per key in the log compaction key map and sort buffer.
const compactionKeyBytes = 64

// maxCompactionKeys returns the capacity of the log compaction key map. Zero selects the
// partition's own limit.
func (c *Config) maxCompactionKeys() int {
	return int(memshare.Compaction.Of(c.Memory) / compactionKeyBytes)
}

// windowBytes returns the maximum in-flight bytes per peer. Zero selects the transport default.
func (svc *services) windowBytes() int {
	return int(memshare.SendWindow.Of(svc.config.Memory))
}

// raftLimits returns the flow control limits of a Raft group. In-flight bytes per follower default
// to 1/8 of the send window, so that one saturated partition leaves room for the new entries of the
// others.
func (svc *services) raftLimits() raft.Limits {
	limits := svc.config.Limits
	window := svc.windowBytes()
	if limits.InflightBytes == 0 && window > 0 {
		limits.InflightBytes = uint64(max(window/8, 1<<20))
	}
	return limits
}

// Bounds on a replica's tail cache. A larger cache has no benefit, and with a smaller one every
// consumer reads from disk.
const (
	maxCacheBytes = logreader.TailBytes
	minCacheBytes = 32 << 10
)

// replicaBytes is the memory assumed per replica in capacity checks: twice the usage of an idle
// replica.
const replicaBytes = 64 << 10

// maxReplicaLimit is the maximum number of replicas per node, and the limit when no memory limit is
// set.
const maxReplicaLimit = 1_000_000

// MaxReplicasPerNode implements topicadmin.Cluster. It assumes that all nodes have the same memory
// limit.
func (svc *services) MaxReplicasPerNode() int {
	if svc.config.Memory == 0 {
		return maxReplicaLimit
	}

	fitting := memshare.Replicas.Of(svc.config.Memory) / replicaBytes
	return int(min(max(fitting, minReplicaLimit), maxReplicaLimit))
}

// InFlight implements handler.LocalNode.
func (svc *services) InFlight() *inflight.Counters { return &svc.counters }

// SessionBytes implements handler.LocalNode.
func (svc *services) SessionBytes() int64 { return memshare.Sessions.Of(svc.config.Memory) }

// minReplicaLimit is the number of replicas that a node may host regardless of its memory limit.
const minReplicaLimit = 1000

// CacheBytes returns the tail cache size per replica, given the number of local replicas.
func (svc *services) CacheBytes(replicas int64) int {
	replicas = max(replicas, 1)
	if svc.config.Memory == 0 {
		return maxCacheBytes
	}

	perReplica := memshare.RecordCache.Of(svc.config.Memory) / replicas
	return int(min(max(perReplica, minCacheBytes), maxCacheBytes))
}

// requestBytes returns the maximum total size of in-flight requests. Zero selects the server
// default.
func (svc *services) requestBytes() int64 {
	if set := svc.nodeCtx.Settings().Number("queued.max.request.bytes"); set > 0 {
		return set
	}
	return memshare.Requests.Of(svc.config.Memory)
}

// IsWriteBacklogFull reports whether unwritten entries exceed their memory budget. While they do,
// remote leaders pause their appends and backlogs. Otherwise a node with a slower disk than the
// quorum would buffer entries without bound.
func (b *builder) IsWriteBacklogFull() bool {
	return b.config.Memory > 0 && b.writer.UnwrittenBytes() > memshare.PendingWrites.Of(b.config.Memory)
}

// maxUnwrittenBytes limits the entries that leaders acknowledge before their own disk has them.
// They count as pending writes, and leave half of that budget to the followers.
func (c *Config) maxUnwrittenBytes() int64 {
	const withoutMemoryLimit = 64 << 20
	return cmp.Or(memshare.PendingWrites.Of(c.Memory)/2, withoutMemoryLimit)
}

// IsWriteBacklogOverrun reports whether unwritten entries exceed their budget by half. That margin
// is for the data that was in transit when the leaders were notified to pause. Beyond it, appends
// are dropped.
func (b *builder) IsWriteBacklogOverrun() bool {
	budget := memshare.PendingWrites.Of(b.config.Memory)
	return budget > 0 && b.writer.UnwrittenBytes() > budget+budget/2
}

// shouldDelayRequests reports whether large requests must wait for the write backlog. An evacuated
// node admits them: they cannot add to the backlog, and the responses redirect the producers.
func (b *builder) shouldDelayRequests() bool { return b.IsWriteBacklogFull() && !b.leaders.Evacuated() }

// isDiskSaturated reports whether the unwritten entries fill the current bulk group commit and the
// next. A longer queue cannot increase throughput.
func (b *builder) isDiskSaturated() bool {
	return b.writer.UnwrittenBytes() >= 2*memshare.Bulk.Of(b.config.Memory)
}

// maxTrafficRows returns the size of the traffic table.
func maxTrafficRows(memory int64) int {
	const maxRowBytes, minRows = 1 << 10, 1024
	return int(max(memshare.Traffic.Of(memory)/maxRowBytes, minRows))
}
