package clients

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// follower is a consumer that does what Java's does (KIP-320, KIP-392): it fetches with the leader
// epoch that it knows, has its position validated by OffsetForLeaderEpoch when the leader is
// another one, and reads from a replica in its rack if it is sent there. It does not reset its
// position by itself: to be told of a truncation, or that its position is out of range while the
// record at it is still there, is a violation.
type follower struct {
	*Client
	rack string
	at   map[Partition]*position
}

// position is how far a follower has read a partition.
type position struct {
	offset    int64
	epoch     int32 // of the last record that was read; -1 before the first, and after a reset
	validated int32 // the leader epoch that the position was last validated in
	near      metadata.NodeID
	preferred bool // fetch from near instead of the leader
}

// JavaConsumer reads a world's topics as Java's consumer does. It pauses now and then for longer
// than records are kept.
func JavaConsumer(c *Client) {
	w := c.World
	f := &follower{Client: c, rack: world.Rack(c.RandomNode()), at: map[Partition]*position{}}
	for !w.Quiet {
		p := w.anyPartition()
		if f.at[p] == nil {
			f.at[p] = &position{epoch: -1, validated: -1}
		}
		f.turn(p, f.at[p])
		if w.OneIn(40) {
			c.SleepUpTo(20 * w.Think())
		}
		c.SleepUpTo(w.Think())
	}
}

// turn brings the reader one step on in a partition.
func (f *follower) turn(p Partition, at *position) {
	leader, ok := f.findLeader(p)
	if !ok {
		return
	}
	epoch := f.epochs[p]
	// Java takes no metadata older than what it knows, from records too
	if epoch < max(at.epoch, at.validated) {
		delete(f.Leaders, p)
		return
	}
	if at.epoch >= 0 && at.validated != epoch {
		if !f.validate(p, at, leader, epoch) {
			return
		}
		at.validated, at.preferred = epoch, false
	}
	to := leader
	if at.preferred {
		to = at.near
	}
	got, ok := f.fetchFrom(to, p, f.asks(at, epoch))
	switch {
	case !ok:
		at.preferred = false
	case got.code == kerr.OffsetOutOfRange.Code && at.preferred:
		at.preferred = false // the leader is asked
	case got.code == kerr.OffsetOutOfRange.Code:
		f.outOfRange(p, at, epoch)
	case got.code != 0:
		at.preferred = false
	case got.near >= 0:
		at.near, at.preferred = got.near, true
	default:
		if got.any {
			at.epoch = got.epoch
		}
		at.offset = got.Next
	}
}

// asks is the next fetch of a position. In half of them the leader is to hold the epoch of the last
// record against its log, as followers have it do.
func (f *follower) asks(at *position, epoch int32) fetching {
	out := fetching{offset: at.offset, epoch: epoch, last: -1, rack: f.rack, wait: f.World.RandDuration(f.World.Think())}
	if f.World.OneIn(2) {
		out.last = at.epoch
	}
	return out
}

// validate asks where the epoch of the last record read ends, as Java does when the leader changed;
// true if the position is good. What was read was committed, so it was never truncated; if it was
// deleted since, its epoch ends where the next one begins.
func (f *follower) validate(p Partition, at *position, leader metadata.NodeID, epoch int32) bool {
	r := kmsg.NewPtrOffsetForLeaderEpochRequest()
	r.Version, r.ReplicaID = f.World.randomVersion(2, 4), -1
	t := kmsg.NewOffsetForLeaderEpochRequestTopic()
	t.Topic = p.Topic
	part := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	part.Partition, part.CurrentLeaderEpoch, part.LeaderEpoch = p.Number, epoch, at.epoch
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	resp, err := f.Request(leader, r)
	if err != nil {
		delete(f.Leaders, p)
		return false
	}
	got := resp.(*kmsg.OffsetForLeaderEpochResponse).Topics[0].Partitions[0]
	switch {
	case got.ErrorCode != 0:
		delete(f.Leaders, p)
		return false
	case got.LeaderEpoch < 0 || got.EndOffset < 0 || got.EndOffset < at.offset:
		f.World.ReportViolation(world.NoDataLoss, "%s is told that %s-%d was truncated: it read up to offset %d in epoch %d, and the answer is that epoch %d ends at %d", f.name,
			p.Topic, p.Number, at.offset, at.epoch, got.LeaderEpoch, got.EndOffset)
	}
	return true
}

// outOfRange goes on at the log's start when the position lies below it. Java then knows no
// epoch: that of the last record it read is not that of the record before the start.
func (f *follower) outOfRange(p Partition, at *position, epoch int32) {
	w := f.World
	if at.offset >= w.startOf(p) {
		w.ReportViolation(world.NoDataLoss, "%s is told in epoch %d that offset %d of %s-%d is out of range; the log never started above %d", f.name, epoch, at.offset, p.Topic, p.Number,
			w.startOf(p))
	}
	if start, ok := f.offsetOf(p, -2); ok && start > at.offset {
		at.offset, at.epoch = start, -1
	}
}

// startOf is the highest offset that a leader ever showed as the start of a partition's log.
func (w *Load) startOf(p Partition) int64 {
	part := w.AnImage().Partition(p.Topic, p.Number)
	if part == nil {
		return 0
	}
	return w.Checks.RaftGroup(part.RaftGroup).LogStart
}

// AnImage is the newest image that a running node has, or that one had when none runs.
func (w *Load) AnImage() *metadata.Image {
	newest := &metadata.Image{}
	if len(w.RunningMachines()) == 0 {
		newest = w.Checks.LatestImage
	}
	for _, m := range w.RunningMachines() {
		if n := m.Process.Node; n != nil && n.Image().Index >= newest.Index {
			newest = n.Image()
		}
	}
	return newest
}

// rack is the rack that a node stands in: one of its own, so that racks do not keep replicas from
// being spread evenly.
