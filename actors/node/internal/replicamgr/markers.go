package replicamgr

import (
	"time"

	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// EndQuestion has a node write the markers of transactions to the partitions that it leads. The
// answer is those whose marker is not committed; none if all are.
var EndQuestion = rpc.Method[[]txnmarker.Ending, []txnmarker.Failure]{Name: "markers"}

// markersWithin is how long a client waits for markers.
const markersWithin = 30 * time.Second

// EndTransactions writes markers to the partitions that this node leads; see txnmarker.Leaders.
func (hs *Hosting) EndTransactions(all []txnmarker.Ending, done func([]txnmarker.Failure)) {
	hs.leaders().End(all, markersWithin, done)
}

func (hs *Hosting) leaders() txnmarker.Leaders {
	return txnmarker.Leaders{Image: hs.here.Image, Replica: hs.replicas.Get, Offsets: hs.Groups.EndTransaction, After: hs.here.After}
}

func (hs *Hosting) endAsked(_ metadata.NodeID, all []txnmarker.Ending, reply func([]txnmarker.Failure, error)) {
	hs.leaders().End(all, txnmarker.Wait(all), func(failed []txnmarker.Failure) { reply(failed, nil) })
}
