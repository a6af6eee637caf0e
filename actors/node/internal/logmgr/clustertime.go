package logmgr

import (
	"slices"
	"time"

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

// clusterTime is the time derived from a majority of the node clocks.
type clusterTime struct {
	ms        int64 // Unix milliseconds; the reference for expiration
	ok        bool  // a majority responded; if false, no data expires
	confirmed bool  // a majority is within maxMajoritySkew, so ms may be written to logs
}

// computeClusterTime combines the local and peer clocks. A peer that reports 0 runs an older
// version that uses only its own clock, and is excluded from the majority.
func computeClusterTime(local int64, peerClocks map[metadata.NodeID]int64, peerCount int) (a clusterTime) {
	clocks, nodes := []int64{local}, peerCount+1
	for _, clock := range peerClocks {
		if clock > 0 {
			clocks = append(clocks, clock)
		} else {
			nodes--
		}
	}
	a.ms, a.ok = majorityTime(clocks, nodes)
	a.confirmed = a.ok && isMajorityNear(clocks, nodes, a.ms, maxMajoritySkew.Milliseconds())
	return a
}

// refreshClusterTime queries the peers' clocks, stores the local offset and returns the cluster
// time. It blocks on the responses.
func (u *Manager) refreshClusterTime() clusterTime {
	peers := u.nodeCtx.Peers()
	local := u.nodeCtx.Now().UnixMilli()
	a := computeClusterTime(local, u.PeerClocks(peers), len(peers))
	u.clockOffsetMS.Store(nil)
	if a.ok {
		ahead := local - a.ms
		u.clockOffsetMS.Store(&ahead)
	}
	skewed := a.ok &&
		(local-a.ms > clockSkewWarnThreshold.Milliseconds() || a.ms-local > clockSkewWarnThreshold.Milliseconds())
	if u.clockSkewed.Swap(skewed) != skewed && skewed {
		u.nodeCtx.Log.Warn("local clock differs from cluster time; synchronize it. Retention and log compaction "+
			"use the time of the majority of nodes",
			"ahead", time.Duration(local-a.ms)*time.Millisecond)
	}
	return a
}

// MeasureClusterTime returns the cluster time in Unix milliseconds, or 0 if no majority responds.
// It blocks.
func (u *Manager) MeasureClusterTime() int64 { return u.refreshClusterTime().ms }

// ToClusterTime converts a local Unix millisecond time using the last measured offset. ok is false
// if the offset is unknown. It does not block.
func (u *Manager) ToClusterTime(now int64) (ms int64, ok bool) {
	ahead := u.clockOffsetMS.Load()
	if ahead == nil {
		return 0, false
	}
	return now - *ahead, true
}
