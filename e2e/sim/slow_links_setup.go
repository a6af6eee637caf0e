package sim

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	pollStep        = 50 * time.Millisecond
	fillRecordBytes = 64 << 10
)

// recovery is an episode of the slow-links scenario. Its methods do nothing after a violation.
type recovery struct {
	*simulation
	limitedAt         world.Instant
	writtenSinceLimit int64 // by startWriter
	pendingWrites     int
}

// await runs the simulation until done returns true, and reports a violation after the timeout.
func (r *recovery) await(description string, timeout time.Duration, done func() bool) {
	for deadline := r.Now.Plus(timeout); !r.Stopped && !done(); r.Run(r.Now.Plus(pollStep)) {
		if r.Now > deadline {
			r.ReportViolation(world.SlowIsNotLost, "timed out after %s waiting until %s; %s",
				timeout, description, r.describeTraffic())
		}
	}
}

// limitLinks gives all links a random rate between the bounds, in Mbit/s, and a round trip of up to
// 70 ms. The measurements of the episode start here.
func (r *recovery) limitLinks(minMbit, maxMbit float64) {
	mbit := minMbit + r.Random.Float64()*(maxMbit-minMbit)
	r.Network.BytesPerSecond = int64(mbit * 1e6 / 8)
	r.Network.Latency = r.RandDuration(35 * time.Millisecond)
	r.Tracef(r.Clients, "links have %.1f Mbit/s and a round trip of %s", mbit, 2*r.Network.Latency)

	r.limitedAt = r.Now
	*r.traffic() = world.Traffic{}
	r.Machines[sourceNode].Disk.ReadBytes = 0
}

// traffic returns the counters of the link through which slowNode recovers.
func (r *recovery) traffic() *world.Traffic { return r.Traffic(sourceNode, slowNode) }

// linkTime returns the time that a link needs for the given bytes.
func (r *recovery) linkTime(bytes int64) time.Duration {
	return time.Duration(bytes * int64(time.Second) / r.Network.BytesPerSecond)
}

// createTopic creates partitions that all have the given replicas, and waits until they are in
// sync.
func (r *recovery) createTopic(name string, count int, nodes ...metadata.NodeID) (partitions []*metadata.Partition) {
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = name
	topic.NumPartitions = -1
	topic.ReplicationFactor = -1
	for i := range count {
		assignment := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i)}
		for _, n := range nodes {
			assignment.Replicas = append(assignment.Replicas, int32(n))
		}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	}

	request := kmsg.NewPtrCreateTopicsRequest()
	request.Version = 7
	request.TimeoutMillis = 5000
	request.Topics = append(request.Topics, topic)
	r.startClient("creator", func(c *clients.Client) {
		for r.LatestImage().Topics[name] == nil {
			_, _ = c.Request(sourceNode, request) // repeated until it takes effect
			c.SleepUpTo(time.Second)
		}
	})

	r.await("topic "+name+" is in sync", time.Minute, func() bool {
		created := r.LatestImage().Topics[name]
		if created != nil {
			partitions = created.Partitions
		}
		return created != nil && r.isInSync(partitions)
	})
	return partitions
}

// reassign starts to move the partitions to the given nodes.
func (r *recovery) reassign(partitions []*metadata.Partition, nodes ...metadata.NodeID) {
	var replicas []int
	for _, n := range nodes {
		replicas = append(replicas, int(n))
	}

	r.startClient("operator", func(c *clients.Client) {
		o := &operator{Client: c, world: r.simulation, retryTimeout: longRetryTimeout}
		for _, p := range partitions {
			for o.reassignTo(p.Topic, opsplan.Operation{Partition: p.Index, Replicas: replicas}) != nil {
				c.SleepUpTo(pollStep)
			}
		}
	})
}

// view returns a node's view of a partition, or nil if it runs no replica.
func (r *recovery) view(n metadata.NodeID, p *metadata.Partition) *replica.View {
	process := r.Machines[n].Process
	if process == nil || process.Node == nil || process.Node.Replica(p.RaftGroup) == nil {
		return nil
	}
	return process.Node.Replica(p.RaftGroup).View()
}

// isInSync reports whether sourceNode leads the partitions, and all their replicas have caught up.
func (r *recovery) isInSync(partitions []*metadata.Partition) bool {
	return !slices.ContainsFunc(partitions, func(p *metadata.Partition) bool {
		v := r.view(sourceNode, p)
		return v == nil || v.Role != replica.Leader || len(v.CaughtUp) < len(p.Replicas)
	})
}

// isCopied reports whether the replicas on slowNode are caught-up voters, and no write of writeAll
// is pending.
func (r *recovery) isCopied(partitions []*metadata.Partition) bool {
	return r.pendingWrites == 0 && !slices.ContainsFunc(partitions, func(p *metadata.Partition) bool {
		leader, follower := r.view(sourceNode, p), r.view(slowNode, p)
		return follower == nil || !slices.Contains(leader.CaughtUp, follower.Replica)
	})
}

// copiedBytes returns the size of the records of each partition that slowNode has applied.
func (r *recovery) copiedBytes(partitions []*metadata.Partition) (bytes []int64) {
	for _, p := range partitions {
		var records int64
		if v := r.view(slowNode, p); v != nil {
			records = v.HighWatermark
		}
		bytes = append(bytes, records*fillRecordBytes)
	}
	return bytes
}

// write appends one record of the given size on sourceNode, and calls done when it is committed.
func (r *recovery) write(p *metadata.Partition, bytes int, done func()) {
	process := r.Machines[sourceNode].Process
	r.RunInProcess(process, func() {
		process.Node.Replica(p.RaftGroup).Append(&replica.AppendRequest{
			Batches: batch.Build([]batch.Record{{Value: make([]byte, bytes), Timestamp: r.Now.Time().UnixMilli()}}),
			Epoch:   -1,
			Done: func(result replica.AppendResult) {
				if result.Err != nil {
					r.ReportViolation(world.StableLeaders, "a write to %s-%d failed: %v", p.Topic, p.Index, result.Err)
				}
				r.Acked++
				done()
			},
		})
	})
}

// writeAll starts to append the given bytes to each partition, and returns their sum.
func (r *recovery) writeAll(bytesPerPartition int, topics ...[]*metadata.Partition) (total int64) {
	for range bytesPerPartition / fillRecordBytes {
		for _, p := range slices.Concat(topics...) {
			r.pendingWrites++
			r.write(p, fillRecordBytes, func() { r.pendingWrites-- })
			total += fillRecordBytes
		}

		// Otherwise each leader would combine its records into a few large entries.
		r.Run(r.Now.Plus(5 * time.Millisecond))
	}
	return total
}

// fill is like writeAll, but waits for the acknowledgements.
func (r *recovery) fill(bytesPerPartition int, topics ...[]*metadata.Partition) int64 {
	total := r.writeAll(bytesPerPartition, topics...)
	r.await("the topics are filled", time.Minute, func() bool { return r.pendingWrites == 0 })
	return total
}

// writeDuringOutage crashes slowNode and fills the topics.
func (r *recovery) writeDuringOutage(bytesPerPartition int, topics ...[]*metadata.Partition) int64 {
	r.Crash(r.Machines[slowNode], world.LoseUnsynced, "outage")
	r.Run(r.Now.Plus(2 * time.Second))
	return r.fill(bytesPerPartition, topics...)
}

// startWriter writes a record to a random partition at every interval, and collects the latencies.
func (r *recovery) startWriter(partitions []*metadata.Partition, bytes int, interval time.Duration) *[]time.Duration {
	latencies := new([]time.Duration)

	var writeNext func()
	writeNext = func() {
		start := r.Now
		r.writtenSinceLimit += int64(bytes)
		r.write(partitions[r.RandIntN(len(partitions))], bytes, func() {
			*latencies = append(*latencies, time.Duration(r.Now-start))
		})
		r.After(interval, writeNext)
	}
	r.After(interval, writeNext)
	return latencies
}

// startClient runs f as a client. The scenario has no workloads whose events would start it.
func (r *recovery) startClient(name string, f func(*clients.Client)) {
	r.After(0, func() { r.Spawn(name, f) })
}
