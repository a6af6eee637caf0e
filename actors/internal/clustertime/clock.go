package clustertime

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// majorityTime returns the lower median of the reported clocks, including the local clock, in Unix
// milliseconds. ok is false unless a majority of the nodes reported. A three-node cluster tolerates
// one wrong clock.
func majorityTime(clocks []int64, nodes int) (ms int64, ok bool) {
	if len(clocks) <= nodes/2 {
		return 0, false
	}
	slices.Sort(clocks)
	return clocks[(len(clocks)-1)/2], true
}

// isMajorityNear reports whether a majority of the nodes' clocks is within toleranceMS of ms.
func isMajorityNear(clocks []int64, nodes int, ms, toleranceMS int64) bool {
	near := 0
	for _, c := range clocks {
		if c-ms <= toleranceMS && ms-c <= toleranceMS {
			near++
		}
	}
	return near > nodes/2
}

const (
	// clockSkewWarnThreshold is the offset from cluster time above which a warning is logged.
	clockSkewWarnThreshold = time.Minute
	// maxMajoritySkew is the maximum skew within a majority at which cluster time may be written to
	// logs. A timestamp far in the past would later make active producers look idle and records
	// without timestamps look expired.
	maxMajoritySkew = time.Hour
)

// Time is the time derived from a majority of the node clocks.
type Time struct {
	MS        int64 // Unix milliseconds; the reference for expiration; 0 unless OK
	OK        bool  // a majority responded; if false, no data expires
	Confirmed bool  // a majority is within maxMajoritySkew, so MS may be written to logs
}

// combine returns the cluster time, given the reported clocks and the number of nodes.
func combine(clocks []int64, nodes int) (t Time) {
	t.MS, t.OK = majorityTime(clocks, nodes)
	t.Confirmed = t.OK && isMajorityNear(clocks, nodes, t.MS, maxMajoritySkew.Milliseconds())
	return t
}

// clockRPC returns the receiver's time in Unix milliseconds.
var clockRPC = rpc.Method[rpc.Empty, int64]{Name: "clock"}

// clockTimeout is the timeout of clockRPC. It also bounds the error that a slow response causes.
const clockTimeout = 2 * time.Second

// maxMeasurementError is the difference from cluster time below which Now trusts the local clock.
const maxMeasurementError = 2 * clockTimeout

// Clock measures the cluster time. It is safe for concurrent use.
type Clock struct {
	node     *nodectx.Node
	skewed   atomic.Bool                 // the last measured offset exceeded clockSkewWarnThreshold
	offsetMS atomic.Pointer[int64]       // local time minus cluster time; nil if unknown
	last     atomic.Pointer[measurement] // the last successful measurement; nil before the first
}

// measurement is the cluster time at a local instant.
type measurement struct {
	clusterMS int64
	at        time.Time
}

// New returns the Clock of a node.
func New(node *nodectx.Node) *Clock { return &Clock{node: node} }

// RegisterRPCs registers the handler that reports the local time.
func (c *Clock) RegisterRPCs(t *rpc.Registry) {
	clockRPC.Handle(t, func(metadata.NodeID, rpc.Empty) (int64, error) { return c.node.Now().UnixMilli(), nil })
}

// Measure queries the peers' clocks, stores the local offset and returns the cluster time. It
// blocks on the responses.
func (c *Clock) Measure() Time {
	start := c.node.Now()
	peers, local := c.node.Peers(), start.UnixMilli()
	ctx, cancel := c.node.Timeout(c.node.Context, clockTimeout)
	defer cancel()
	clocks := nodectx.NewCollectorExpecting[int64](len(peers))
	for _, peer := range peers {
		query := func() {
			if ms, err := clockRPC.Call(ctx, c.node.Transport, peer, rpc.Empty{}); err == nil {
				clocks.Add(ms)
			} else {
				clocks.Add()
			}
		}
		if !c.node.Alive(peer) || !c.node.StartTask(query) {
			clocks.Add()
		}
	}
	t := combine(append(clocks.Wait(ctx, c.node), local), len(peers)+1)
	aheadMS := local - t.MS
	if t.OK {
		c.offsetMS.Store(&aheadMS)
	} else {
		c.offsetMS.Store(nil)
	}
	if t.OK && c.node.Now().Sub(start) < maxMeasurementError { // otherwise this node was paused
		c.last.Store(&measurement{t.MS, start})
	}
	skewed := t.OK && max(aheadMS, -aheadMS) > clockSkewWarnThreshold.Milliseconds()
	if c.skewed.Swap(skewed) != skewed && skewed {
		c.node.Log.Warn("local clock differs from cluster time; synchronize it. Retention and log compaction "+
			"use the time of the majority of nodes",
			"ahead", time.Duration(aheadMS)*time.Millisecond)
	}
	return t
}

// At converts a local time in Unix milliseconds using the last measured offset. ok is false if the
// offset is unknown. It does not block.
func (c *Clock) At(localMS int64) (ms int64, ok bool) {
	ahead := c.offsetMS.Load()
	if ahead == nil {
		return 0, false
	}
	return localMS - *ahead, true
}

// Now estimates the cluster time for decisions that cannot wait for a measurement. It advances the
// last measurement by the monotonic clock, so a jump of the wall clock has no effect. It returns the
// local time if that is within the measurement error, or if no measurement has succeeded yet.
func (c *Clock) Now() time.Time {
	now := c.node.Now()
	if m := c.last.Load(); m != nil {
		estimate := time.UnixMilli(m.clusterMS).Add(now.Sub(m.at))
		if estimate.Sub(now).Abs() > maxMeasurementError {
			return estimate
		}
	}
	return now
}
