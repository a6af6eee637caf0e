package clients

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
)

const copiesPartitions = 3

var CopiesPlan = TopicPlan{Name: copiesTopic, Partitions: copiesPartitions, Dedicated: true}

// RunReadCommittedConsumer consumes the transactional output with isolation.level=read_committed.
func RunReadCommittedConsumer(c *Client) {
	w := c.World
	position := make(map[Partition]int64)
	for !w.Stopping {
		p := Partition{Topic: copiesTopic, Number: int32(w.RandIntN(copiesPartitions))}
		if seen, next, ok := c.fetchCommitted(p, position[p]); ok {
			position[p] = next
			w.committed = append(w.committed, seen...)
		}
		if w.OneIn(20) {
			position[p] = 0
		}
		c.SleepUpTo(w.ThinkTime())
	}
}

// fetchCommitted returns committed records starting at offset, and the next fetch offset.
func (c *Client) fetchCommitted(p Partition, offset int64) (seen []history.ConsumedRecord, next int64, ok bool) {
	leader, ok := c.findLeader(p)
	if !ok {
		return nil, offset, false
	}

	r := kmsg.NewPtrFetchRequest()
	r.Version = c.World.randomVersion(4, 18)
	r.MaxWaitMillis = 300
	r.MinBytes = 1
	r.MaxBytes = 16 << 10
	r.SessionEpoch = -1
	r.IsolationLevel = 1
	t := kmsg.NewFetchRequestTopic()
	t.Topic = p.Topic
	t.TopicID = c.TopicIDs[p.Topic]
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = p.Number
	part.FetchOffset = offset
	part.PartitionMaxBytes = int32(200 + c.World.RandIntN(8<<10))
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)

	resp, err := c.Request(leader, r)
	if err != nil {
		delete(c.Leaders, p)
		return nil, offset, false
	}

	fetched := resp.(*kmsg.FetchResponse)
	if fetched.ErrorCode != 0 || len(fetched.Topics) == 0 {
		return nil, offset, false
	}

	got := fetched.Topics[0].Partitions[0]
	if got.ErrorCode != 0 {
		delete(c.Leaders, p)
		return nil, offset, false
	}

	seen, next = c.filterAborted(p, offset, got)
	return seen, next, true
}

// filterAborted removes control batches and the aborted transactions listed in the Fetch response.
func (c *Client) filterAborted(
	p Partition, offset int64, got kmsg.FetchResponseTopicPartition,
) (seen []history.ConsumedRecord, next int64) {
	aborted := slices.Clone(got.AbortedTransactions)
	slices.SortFunc(aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return int(a.FirstOffset - b.FirstOffset)
	})

	abortedProducers := make(map[int64]bool) // producers whose current transaction is aborted
	next = offset
	for b, rest, ok := batch.Next(got.RecordBatches); ok; b, rest, ok = batch.Next(rest) {
		if b.NextOffset() > got.LastStableOffset {
			c.World.ReportViolation(world.MonotonicOffsets,
				"%s-%d: read_committed fetch returned offset %d, but the last stable offset is %d",
				p.Topic, p.Number, b.LastOffset(), got.LastStableOffset)
		}

		for len(aborted) > 0 && aborted[0].FirstOffset <= b.LastOffset() {
			abortedProducers[aborted[0].ProducerID] = true
			aborted = aborted[1:]
		}
		next = max(next, b.NextOffset())
		if m, ok := b.Marker(); ok && !m.Commit {
			delete(abortedProducers, m.ProducerID)
		}

		isAborted := b.Transactional() && abortedProducers[b.ProducerID()]
		if b.Control() || isAborted {
			continue
		}

		records, err := b.Records()
		if err != nil {
			c.World.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch at offset %d cannot be read: %v",
				p.Topic, p.Number, b.BaseOffset(), err)
			return seen, next
		}
		for _, r := range records {
			if r.Offset >= offset {
				c.checkCommitRequested(p, r.Offset, string(r.Value))
				seen = append(seen, history.ConsumedRecord{
					Partition: p.History(), Offset: r.Offset, Value: string(r.Value),
				})
			}
		}
	}
	return seen, next
}

// recordCommitRequested records that a client is about to request the commit of t.
func (ld *Load) recordCommitRequested(t history.Transaction) {
	for _, values := range t.Records {
		for _, v := range values {
			ld.commitRequested[v] = true
		}
	}
}

// checkCommitRequested verifies that a consumed record's transaction could have committed.
func (c *Client) checkCommitRequested(p Partition, offset int64, value string) {
	if p.Topic == copiesTopic && !c.World.commitRequested[value] {
		c.World.ReportViolation(world.AtomicTransactions,
			"%s-%d: read_committed fetch returned %q at offset %d before its commit was requested",
			p.Topic, p.Number, value, offset)
	}
}

// DescribeHangingTxn describes a partition with an open transaction, or returns "". After the
// clients stop, every transaction must end within its timeout.
func (ld *Load) DescribeHangingTxn() string {
	if !ld.transactional {
		return ""
	}

	image := ld.Image()
	for _, name := range SortedKeys(image.Topics) {
		for _, p := range image.Topics[name].Partitions {
			for _, m := range ld.Members() {
				ref := m.Process.Node.Replica(p.RaftGroup)
				if ref == nil {
					continue
				}
				if v := ref.View(); v.Role == replica.Leader && v.LastStable < v.HighWatermark {
					return fmt.Sprintf("a transaction is open in %s-%d at offset %d, the high watermark is %d",
						name, p.Index, v.LastStable, v.HighWatermark)
				}
			}
		}
	}
	return ""
}

// CheckTransactions verifies the transaction history after the cluster has stabilized.
func (ld *Load) CheckTransactions() {
	if !ld.transactional || !ld.TopicsCreated {
		return
	}

	var final []history.ConsumedRecord
	var offsets map[string]int64
	done := false
	unfinished := ""
	readFinalState := func(c *Client) {
		for n := range int32(copiesPartitions) {
			final = append(final, c.readAllCommitted(Partition{Topic: copiesTopic, Number: n})...)
		}
		offsets = c.finalOffsets()
		for unfinished = c.DescribeUnfinishedTxn(); unfinished != ""; unfinished = c.DescribeUnfinishedTxn() {
			c.SleepUpTo(time.Second)
		}
		done = true
	}

	ld.After(time.Millisecond, func() { ld.Spawn("judge", readFinalState) })
	for deadline := ld.Now.Plus(ConvergenceTimeout); !done && !ld.Stopped && ld.Now < deadline; {
		ld.Run(ld.Now.Plus(time.Second))
	}

	if !done {
		ld.ReportViolation(world.Converges, "final transaction state is unavailable %s after faults were healed; %s",
			ConvergenceTimeout, unfinished)
		return
	}

	found := history.CheckTransactions(ld.transactions, final, ld.committed, offsets)
	for _, v := range append(found, history.Anomalies(ld.transactions, final, false)...) {
		ld.ReportViolation(world.AtomicTransactions, "%v", v)
	}
}

// DescribeUnfinishedTxn describes an incomplete transaction or an unavailable coordinator, or
// returns "".
func (c *Client) DescribeUnfinishedTxn() string {
	for _, m := range c.World.Members() {
		r := kmsg.NewPtrListTransactionsRequest()
		resp, err := c.Request(m.ID, r)
		if err != nil {
			return fmt.Sprintf("ListTransactions failed on %s: %v", m.Name(), err)
		}

		listed := resp.(*kmsg.ListTransactionsResponse)
		if listed.ErrorCode != 0 {
			return fmt.Sprintf("ListTransactions failed on %s: %v", m.Name(), kerr.ErrorForCode(listed.ErrorCode))
		}

		for _, t := range listed.TransactionStates {
			if slices.Contains([]string{"Ongoing", "PrepareCommit", "PrepareAbort"}, t.TransactionState) {
				return fmt.Sprintf("the transaction of %s is in state %s at %s",
					t.TransactionalID, t.TransactionState, m.Name())
			}
		}
	}
	return ""
}

// readAllCommitted reads all committed records of a partition, retrying on errors.
func (c *Client) readAllCommitted(p Partition) (all []history.ConsumedRecord) {
	for at := int64(0); ; {
		end, ok := c.listOffset(p, latestTimestamp)
		for ok && at < end {
			seen, next, fetched := c.fetchCommitted(p, at)
			if !fetched {
				break
			}
			all = append(all, seen...)
			at = next
		}
		if ok && at >= end {
			return all
		}
		c.SleepUpTo(time.Second)
	}
}

// finalOffsets returns the committed offset of each transactional group, omitting offsets that may
// have expired.
func (c *Client) finalOffsets() map[string]int64 {
	offsets := make(map[string]int64)
	queried := make(map[string]bool)
	for _, t := range c.World.transactions {
		if queried[t.Producer] {
			continue
		}
		queried[t.Producer] = true
		if at := c.finalOffset(t.Producer); !c.World.mayOffsetHaveExpired(t.Producer, at) {
			offsets[t.Producer] = at
		}
	}
	return offsets
}

// finalOffset retries until it obtains the group's stable committed offset.
func (c *Client) finalOffset(group string) int64 {
	for {
		if at, ok := c.stableOffset(group); ok {
			return at
		}
		// Many attempts select an unused node ID, and all groups share one deadline.
		c.SleepUpTo(50 * time.Millisecond)
	}
}
