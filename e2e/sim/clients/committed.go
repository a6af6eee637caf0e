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

var CopiesPlan = TopicPlan{Name: copiesTopic, Partitions: copiesPartitions, Apart: true}

// CommittedReader reads what transactions wrote as clients do with isolation.level=read_committed.
func CommittedReader(c *Client) {
	w := c.World
	position := make(map[Partition]int64)
	for !w.Quiet {
		p := Partition{copiesTopic, int32(w.RandIntN(copiesPartitions))}
		if seen, next, ok := c.fetchCommitted(p, position[p]); ok {
			position[p] = next
			w.committed = append(w.committed, seen...)
		}
		if w.OneIn(20) {
			position[p] = 0
		}
		c.SleepUpTo(w.Think())
	}
}

// fetchCommitted returns the records of committed transactions from an offset on, and where to go
// on.
func (c *Client) fetchCommitted(p Partition, offset int64) (seen []history.ConsumedRecord, next int64, ok bool) {
	leader, ok := c.findLeader(p)
	if !ok {
		return nil, offset, false
	}
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.MaxWaitMillis, r.MinBytes, r.MaxBytes = c.World.randomVersion(4, 18), 300, 1, 16<<10
	r.SessionEpoch, r.IsolationLevel = -1, 1
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = p.Topic, c.TopicIDs[p.Topic]
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = p.Number, offset, int32(200+c.World.RandIntN(8<<10))
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	resp, err := c.Request(leader, r)
	if err != nil {
		delete(c.Leaders, p)
		return nil, offset, false
	}
	a := resp.(*kmsg.FetchResponse)
	if a.ErrorCode != 0 || len(a.Topics) == 0 {
		return nil, offset, false
	}
	got := a.Topics[0].Partitions[0]
	if got.ErrorCode != 0 {
		delete(c.Leaders, p)
		return nil, offset, false
	}
	seen, next = c.filter(p, offset, got)
	return seen, next, true
}

// filter leaves out of a fetch what was aborted, by the list that came with it.
func (c *Client) filter(p Partition, offset int64, got kmsg.FetchResponseTopicPartition) (seen []history.ConsumedRecord, next int64) {
	aborted := slices.Clone(got.AbortedTransactions)
	slices.SortFunc(aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return int(a.FirstOffset - b.FirstOffset)
	})
	gone := make(map[int64]bool) // producers whose open transaction is aborted
	next = offset
	for b, rest, ok := batch.Next(got.RecordBatches); ok; b, rest, ok = batch.Next(rest) {
		if b.NextOffset() > got.LastStableOffset {
			c.World.ReportViolation(world.MonotonicOffsets, "%s-%d: offset %d was given to a committed reader, the last stable offset is %d", p.Topic, p.Number, b.LastOffset(), got.LastStableOffset)
		}
		for len(aborted) > 0 && aborted[0].FirstOffset <= b.LastOffset() {
			gone[aborted[0].ProducerID], aborted = true, aborted[1:]
		}
		next = max(next, b.NextOffset())
		if m, ok := b.Marker(); ok && !m.Commit {
			delete(gone, m.ProducerID)
		}
		if b.Control() || b.Transactional() && gone[b.ProducerID()] {
			continue
		}
		records, err := b.Records()
		if err != nil {
			c.World.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch at offset %d cannot be read: %v", p.Topic, p.Number, b.BaseOffset(), err)
			return seen, next
		}
		for _, r := range records {
			if r.Offset >= offset {
				c.mayRead(p, r.Offset, string(r.Value))
				seen = append(seen, history.ConsumedRecord{Partition: p.History(), Offset: r.Offset, Value: string(r.Value)})
			}
		}
	}
	return seen, next
}

// decides notes that somebody is about to ask for a transaction's commit.
func (w *Load) decides(t history.Transaction) {
	for _, values := range t.Records {
		for _, v := range values {
			w.asked[v] = true
		}
	}
}

// mayRead holds what a committed reader is given against what can be committed by now.
func (c *Client) mayRead(p Partition, offset int64, value string) {
	if p.Topic == copiesTopic && !c.World.asked[value] {
		c.World.ReportViolation(world.AtomicTransactions, "%s-%d: a committed reader is given %q at offset %d, and nobody has asked for its commit", p.Topic, p.Number, value, offset)
	}
}

// Hanging tells which partition a transaction is still open in. Who began it is dead or quiet, so
// it ends by its timeout at the latest.
func (w *Load) Hanging() string {
	if !w.transacts {
		return ""
	}
	image := w.Image()
	for _, name := range SortedKeys(image.Topics) {
		for _, p := range image.Topics[name].Partitions {
			for _, m := range w.Members() {
				ref := m.Process.Node.Replica(p.RaftGroup)
				if ref == nil {
					continue
				}
				if v := ref.View(); v.Role == replica.Leader && v.LastStable < v.HighWatermark {
					return fmt.Sprintf("a transaction is open in %s-%d at offset %d, the high watermark is %d", name, p.Index, v.LastStable, v.HighWatermark)
				}
			}
		}
	}
	return ""
}

// Atomic checks all transactions, once everything is at rest.
func (w *Load) Atomic() {
	if !w.transacts || !w.Topic {
		return
	}
	var final []history.ConsumedRecord
	var offsets map[string]int64
	done, open := false, ""
	judge := func(c *Client) {
		for n := range int32(copiesPartitions) {
			final = append(final, c.allCommitted(Partition{copiesTopic, n})...)
		}
		offsets = c.finalOffsets()
		for open = c.Unfinished(); open != ""; open = c.Unfinished() {
			c.SleepUpTo(time.Second)
		}
		done = true
	}
	w.After(time.Millisecond, func() { w.Spawn("judge", judge) })
	for deadline := w.Now.Plus(Resting); !done && !w.Stopped && w.Now < deadline; {
		w.Run(w.Now.Plus(time.Second))
	}
	if !done {
		w.ReportViolation(world.Converges, "what transactions came to cannot be read for %s after everything is healed; %s", Resting, open)
		return
	}
	found := history.CheckTransactions(w.transactions, final, w.committed, offsets)
	for _, v := range append(found, history.Anomalies(w.transactions, final, false)...) {
		w.ReportViolation(world.AtomicTransactions, "%v", v)
	}
}

// Unfinished tells which transaction a coordinator has not ended yet, or that one cannot be asked.
func (c *Client) Unfinished() string {
	for _, m := range c.World.Members() {
		r := kmsg.NewPtrListTransactionsRequest()
		resp, err := c.Request(m.ID, r)
		if err != nil {
			return fmt.Sprintf("%s does not tell its transactions: %v", m.Name(), err)
		}
		a := resp.(*kmsg.ListTransactionsResponse)
		if a.ErrorCode != 0 {
			return fmt.Sprintf("%s does not tell its transactions: %v", m.Name(), kerr.ErrorForCode(a.ErrorCode))
		}
		for _, t := range a.TransactionStates {
			if slices.Contains([]string{"Ongoing", "PrepareCommit", "PrepareAbort"}, t.TransactionState) {
				return fmt.Sprintf("the transaction of %s is in state %s at %s", t.TransactionalID, t.TransactionState, m.Name())
			}
		}
	}
	return ""
}

// allCommitted reads a partition to its end.
func (c *Client) allCommitted(p Partition) (all []history.ConsumedRecord) {
	for at := int64(0); ; {
		end, ok := c.offsetOf(p, -1)
		for ok && at < end {
			seen, next, answered := c.fetchCommitted(p, at)
			if !answered {
				break
			}
			all, at = append(all, seen...), next
		}
		if ok && at >= end {
			return all
		}
		c.SleepUpTo(time.Second)
	}
}

// finalOffsets is how far the groups of transactors have got in the end, but for those that may
// have lost their offsets with time.
func (c *Client) finalOffsets() map[string]int64 {
	offsets, asked := make(map[string]int64), make(map[string]bool)
	for _, t := range c.World.transactions {
		if asked[t.Producer] {
			continue
		}
		asked[t.Producer] = true
		if at := c.finalOffset(t.Producer); !c.World.lapsed(t.Producer, at) {
			offsets[t.Producer] = at
		}
	}
	return offsets
}

// finalOffset is how far a transactor's group has got in the end.
func (c *Client) finalOffset(group string) int64 {
	for {
		if at, ok := c.stableOffset(group); ok {
			return at
		}
		c.SleepUpTo(time.Second)
	}
}
