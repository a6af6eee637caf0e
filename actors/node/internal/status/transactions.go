package status

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// TxnManager provides the state of locally coordinated transactions.
type TxnManager interface {
	Stats() txnmgr.Stats
	Read(context.Context) txnmgr.OpenStats
	// ProducersWithOpenTxns returns the given producers that have an incomplete transaction. It
	// fails unless all coordinators respond.
	ProducersWithOpenTxns(context.Context, []int64) ([]int64, error)
}

// longTxnThreshold is the age at which an open transaction is reported as blocking read_committed
// consumers.
const longTxnThreshold = 30 * time.Second

// blockingTxns returns the locally coordinated transactions that have blocked consumers for a long
// time.
func (o *Observer) blockingTxns(ctx context.Context) (all []clusterhealth.Blocker) {
	now := o.nodeCtx.Now().UnixMilli()
	for _, t := range o.Transactions.Read(ctx).Oldest {
		ms := now - t.StartTime

		// A decided transaction waits only for its markers, so it is reported earlier than one that
		// its producer may still be using.
		isUndecided := t.Deadline != 0
		isRecent := ms < clusterhealth.StallThresholdMS || (isUndecided && ms < longTxnThreshold.Milliseconds())
		if isRecent || len(t.Topics) == 0 {
			continue
		}

		blocker := clusterhealth.Blocker{
			MS:         ms,
			Reason:     blockingTxnReason(t, now),
			RaftGroups: raftGroupsOf(o.nodeCtx.Image(), t.Topics),
		}
		if len(blocker.RaftGroups) > 0 {
			blocker.RaftGroup = blocker.RaftGroups[0]
		}
		all = append(all, blocker)
	}
	return all
}

// maxListedPartitions is the number of a transaction's partitions that are listed and checked for
// blocked groups.
const maxListedPartitions = 10

// raftGroupsOf returns the Raft groups of up to maxListedPartitions existing partitions of a
// transaction.
func raftGroupsOf(image *metadata.Image, topics []txn.Topic) (all []storage.RaftGroupID) {
	for _, t := range topics {
		for _, n := range t.Partitions {
			if p := image.Partition(t.Name, n); p != nil && len(all) < maxListedPartitions {
				all = append(all, p.RaftGroup)
			}
		}
	}
	return all
}

// formatPartitions returns a truncated list of a transaction's partition names.
func formatPartitions(topics []txn.Topic) string {
	var names []string
	more := 0
	for _, t := range topics {
		for _, n := range t.Partitions {
			if len(names) < maxListedPartitions {
				names = append(names, fmt.Sprintf("%s-%d", t.Name, n))
			} else {
				more++
			}
		}
	}

	if more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
	}
	return strings.Join(names, ", ")
}

// blockingTxnReason describes a blocking transaction and the ways in which it can end.
func blockingTxnReason(t txn.OpenTransaction, now int64) string {
	subject := fmt.Sprintf("transaction of %q (producer %d, epoch %d) in %s",
		t.TransactionalID, t.ProducerID, t.ProducerEpoch, formatPartitions(t.Topics))
	if t.Deadline == 0 {
		return subject + " is decided (" + t.State +
			"), but a partition leader has not committed its marker yet; retrying"
	}

	remaining := time.Duration(max(t.Deadline-now, 0)) * time.Millisecond
	return fmt.Sprintf("%s is open and blocks read_committed consumers until its producer ends it, it times "+
		"out in %s, or you run `troupe txn abort`", subject, remaining.Round(time.Second))
}
