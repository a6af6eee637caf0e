package clustertime

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// clockSkewWarnThreshold is the offset from cluster time above which a warning is logged.
	clockSkewWarnThreshold = time.Minute
	// maxMajoritySkew is the maximum skew within a majority at which cluster time may be written to
	// logs. A timestamp far in the past would later make active producers look idle and records
	// without timestamps look expired.
	maxMajoritySkew = time.Hour
)

// Time is the time derived from a majority of the responding nodes' clocks.
type Time struct {
	MS        int64 // Unix milliseconds; the reference for expiration; 0 unless OK
	OK        bool  // a cluster quorum responded; if false, no data expires
	Confirmed bool  // a cluster quorum is within maxMajoritySkew, so MS may be written to logs
}

// reading is the time of one node's clock, in Unix milliseconds.
type reading struct {
	node metadata.NodeID
	ms   int64
}

// combine returns the lower median of the readings, provided that they come from a cluster quorum.
// One wrong clock therefore cannot advance the time of a cluster with several nodes.
func combine(readings []reading, clusterSize int, meta *metadata.Partition) Time {
	slices.SortFunc(readings, func(a, b reading) int { return cmp.Compare(a.ms, b.ms) })
	median := readings[(len(readings)-1)/2].ms

	var responding, agreeing []metadata.NodeID
	for _, r := range readings {
		responding = append(responding, r.node)
		skewMS := max(r.ms-median, median-r.ms)
		if skewMS <= maxMajoritySkew.Milliseconds() {
			agreeing = append(agreeing, r.node)
		}
	}

	if !metadata.IsClusterQuorum(responding, clusterSize, meta) {
		return Time{}
	}
	majorityAgrees := 2*len(agreeing) > len(responding)
	confirmed := majorityAgrees && metadata.IsClusterQuorum(agreeing, clusterSize, meta)
	return Time{MS: median, OK: true, Confirmed: confirmed}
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
	local := start.UnixMilli()
	peers := c.node.Peers()
	ctx, cancel := c.node.Timeout(c.node.Context, clockTimeout)
	defer cancel()

	// Every peer adds a response, even if it is down or fails. Otherwise each measurement during an
	// outage would wait for the whole timeout.
	clocks := nodectx.NewCollectorExpecting[reading](len(peers))
	for _, peer := range peers {
		query := func() {
			if ms, err := clockRPC.Call(ctx, c.node.Transport, peer, rpc.Empty{}); err == nil {
				clocks.Add(reading{node: peer, ms: ms})
			} else {
				clocks.Add()
			}
		}
		started := false
		if c.node.Alive(peer) {
			started = c.node.StartTask(query)
		}
		if !started {
			clocks.Add()
		}
	}

	readings := append(clocks.Wait(ctx, c.node), reading{node: c.node.ID, ms: local})
	clusterTime := combine(readings, len(peers)+1, c.node.Image().Meta)

	aheadMS := local - clusterTime.MS
	if clusterTime.OK {
		c.offsetMS.Store(&aheadMS)
	} else {
		c.offsetMS.Store(nil)
	}
	if clusterTime.OK && c.node.Now().Sub(start) < maxMeasurementError { // otherwise this node was paused
		c.last.Store(&measurement{clusterMS: clusterTime.MS, at: start})
	}

	skewed := clusterTime.OK && max(aheadMS, -aheadMS) > clockSkewWarnThreshold.Milliseconds()
	wasSkewed := c.skewed.Swap(skewed)
	if skewed && !wasSkewed {
		c.node.Log.Warn("local clock differs from cluster time; synchronize it. Retention and log compaction "+
			"use the time of the majority of nodes",
			"ahead", time.Duration(aheadMS)*time.Millisecond)
	}
	return clusterTime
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
