package status

import (
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// maxLogsPerCopy bounds the response to one timesRPC.
const maxLogsPerCopy = 500

type peerTimes struct {
	Logs   arrivalsByLog      `json:"Logs"`
	Topics []traffic.Activity `json:"Topics"`
}

// timesRPC returns the arrival times of logs and the activity of all topics. For a request without
// logs, it returns only the recent activity.
var timesRPC = rpc.Method[[]storage.RaftGroupID, peerTimes]{Name: "times"}

func (o *Observer) handleTimes(_ metadata.NodeID, logs []storage.RaftGroupID) (peerTimes, error) {
	topics, _ := o.Traffic.Activities()
	if recent := o.nodeCtx.Now().Add(-3 * traffic.TickInterval); len(logs) == 0 {
		isOld := func(a traffic.Activity) bool { return a.LastWrite.Before(recent) && a.LastRead.Before(recent) }
		topics = slices.DeleteFunc(topics, isOld)
	}

	o.arrivals.mu.Lock()
	defer o.arrivals.mu.Unlock()
	times := peerTimes{Logs: arrivalsByLog{}, Topics: topics}
	for _, id := range logs {
		times.Logs[id] = slices.Clone(o.arrivals.logs[id])
	}
	return times, nil
}

// CopyPeerTimes copies the times of all peers until the node stops. A topic's activity thus
// outlives the node that served it, and a new leader learns when the records arrived that it
// received late. The copy is best effort.
func (o *Observer) CopyPeerTimes() {
	copied := map[storage.RaftGroupID]int32{} // leader epoch of the last copy
	var next time.Time
	o.nodeCtx.Every(arrivalInterval, func(now time.Time) {
		var logs []storage.RaftGroupID
		o.Replicas.Each(func(ref *replica.Ref) {
			v := ref.View()
			isNewLeader := v.Role == replica.Leader && copied[v.RaftGroup] != v.Epoch
			if isNewLeader && v.HighWatermark > 0 && len(logs) < maxLogsPerCopy {
				logs = append(logs, v.RaftGroup)
				copied[v.RaftGroup] = v.Epoch
			}
		})
		if len(logs) == 0 && now.Before(next) {
			return
		}

		image := o.nodeCtx.Image()
		next = now.Add(traffic.TickInterval)
		maps.DeleteFunc(copied, func(id storage.RaftGroupID, _ int32) bool { return image.RaftGroup(id) == nil })
		for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
			if id != o.nodeCtx.ID && o.nodeCtx.Alive(id) {
				ctx, cancel := o.nodeCtx.Timeout(o.nodeCtx.Context, traffic.TickInterval/2)
				times, _ := timesRPC.Call(ctx, o.nodeCtx.Transport, id, logs)
				cancel()
				o.Traffic.AddActivities(time.Time{}, times.Topics...)
				o.arrivals.merge(times.Logs, now)
			}
		}
	})
}
