package replicamgr

import (
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// WriteMarkersRPC writes transaction markers to partitions led by the receiver. The response lists
// the markers that were not committed.
var WriteMarkersRPC = rpc.Method[[]txnmarker.Request, []txnmarker.Failure]{Name: "markers"}

// EndTransactions writes markers to the partitions that this node leads; see txnmarker.Writer.
func (mgr *Manager) EndTransactions(all []txnmarker.Request, done func([]txnmarker.Failure)) {
	mgr.markerWriter().WriteMarkers(all, done)
}

func (mgr *Manager) markerWriter() txnmarker.Writer {
	return txnmarker.Writer{
		Image:              mgr.nodeCtx.Image,
		Replica:            mgr.replicas.Get,
		HasOtherLeader:     mgr.hasOtherLeader,
		WriteOffsetsMarker: mgr.Coordinators.EndTransaction,
		After:              mgr.nodeCtx.After,
	}
}

func (mgr *Manager) hasOtherLeader(group storage.RaftGroupID) bool {
	return mgr.LeaderOf(group) != mgr.nodeCtx.ID
}

func (mgr *Manager) handleWriteMarkers(
	_ metadata.NodeID, all []txnmarker.Request, reply func([]txnmarker.Failure, error),
) {
	mgr.markerWriter().WriteCoordinatorMarkers(all, func(failed []txnmarker.Failure) { reply(failed, nil) })
}
