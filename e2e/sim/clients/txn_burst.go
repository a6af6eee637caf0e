package clients

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
)

// RunBurstTransactions is like RunTransactions, but all such clients start transactions
// simultaneously and write to all partitions in one request.
func RunBurstTransactions(c *Client) { runTxnClient(c, true) }

// waitForNextTxn sleeps until the next transaction should start.
func (t *txnClient) waitForNextTxn() {
	think := t.World.ThinkTime()
	if t.burst {
		t.Wait(think - time.Duration(t.World.Now)%think)
		return
	}
	t.SleepUpTo(think)
}

// writeAllPartitions writes a record to each partition if t is a burst client using transaction
// version 2. It sends one request to a random node, which may not be the leader, then resends each
// record individually.
func (t *txnClient) writeAllPartitions(records map[history.Partition][]string) bool {
	if !t.burst || !t.useV2 {
		return true
	}

	value := func(p Partition) string { return fmt.Sprintf("%s-%d-all-%d", t.name, t.count, p.Number) }
	var r *kmsg.ProduceRequest
	for n := range int32(copiesPartitions) {
		p := Partition{Topic: copiesTopic, Number: n}
		records[p.History()] = append(records[p.History()], value(p))
		if req := t.newProduceRequest(p, t.nextBatch(p, value(p))); r == nil {
			r = req
		} else {
			r.Topics[0].Partitions = append(r.Topics[0].Partitions, req.Topics[0].Partitions...)
		}
	}

	_, _ = t.requestWithFaults(t.RandomNode(), r) // accepted records are deduplicated by sequence number
	for n := range int32(copiesPartitions) {
		if p := (Partition{Topic: copiesTopic, Number: n}); !t.write(p, value(p)) {
			return false
		}
	}
	return true
}
