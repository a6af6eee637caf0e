package status

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Transactions are those that this node coordinates.
type Transactions interface {
	Read(context.Context) txnmgr.Reading
	// Known returns those producers that have a transaction which is not over, or an error if not all
	// coordinators could say.
	Known(context.Context, []int64) ([]int64, error)
}

// heldAfter is how long a transaction may be open before it is named: consumers that read what is
// committed wait behind it.
const heldAfter = 30 * time.Second

// held tells which transactions of this node's hold partitions back for long.
func (o *Observer) held(ctx context.Context) (all []health.Blocker) {
	now := o.nodeCtx.Now().UnixMilli()
	for _, t := range o.Transactions.Read(ctx).Oldest {
		ms := now - t.Began
		if ms < health.StallThresholdMS || t.Until != 0 && ms < heldAfter.Milliseconds() || len(t.Topics) == 0 {
			continue
		}
		h := health.Blocker{MS: ms, Reason: holds(t, now), RaftGroups: raftGroupsOf(o.nodeCtx.Image(), t.Topics)}
		if len(h.RaftGroups) > 0 {
			h.RaftGroup = h.RaftGroups[0]
		}
		all = append(all, h)
	}
	return all
}

// namedMost is how many partitions of a transaction are named, and looked at for groups that wait.
const namedMost = 10

// shardsOf are the first partitions of a transaction that are there.
func raftGroupsOf(image *metadata.Image, topics []txn.Topic) (all []storage.RaftGroupID) {
	for _, t := range topics {
		for _, n := range t.Partitions {
			if p := image.Partition(t.Name, n); p != nil && len(all) < namedMost {
				all = append(all, p.RaftGroup)
			}
		}
	}
	return all
}

// placesOf names the partitions of a transaction.
func placesOf(topics []txn.Topic) string {
	var names []string
	more := 0
	for _, t := range topics {
		for _, n := range t.Partitions {
			if len(names) < namedMost {
				names = append(names, fmt.Sprintf("%s-%d", t.Name, n))
			} else {
				more++
			}
		}
	}
	if more > 0 {
		return fmt.Sprintf("%s and %d others", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}

// holds says of a transaction who holds back what, and what ends that.
func holds(t txn.Open, now int64) string {
	what := fmt.Sprintf("transaction of %q (producer %d, epoch %d) in %s", t.TransactionalID, t.ProducerID, t.ProducerEpoch, placesOf(t.Topics))
	if t.Until == 0 {
		return what + " is decided (" + t.State + "), and a partition's leader has yet to take the marker: it is sent until one does"
	}
	remaining := time.Duration(max(t.Until-now, 0)) * time.Millisecond
	return fmt.Sprintf("%s is open, and read_committed consumers wait behind it: its producer ends it, or else its time-out in %s, or `troupe txn abort`", what, remaining.Round(time.Second))
}
