//go:build kafka

package differential

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Isolation levels.
const (
	readUncommitted int8 = iota
	readCommitted
)

// Special timestamps of ListOffsets.
const (
	latest int64 = -1 - iota
	earliest
	maxTimestamp
	earliestLocal
	latestTiered
)

// offsetResult is a response that contains an offset. The offset is 0 on error.
type offsetResult struct {
	code   errorCode
	offset int64
}

func newOffsetResult(code errorCode, offset int64) offsetResult {
	if code != 0 {
		return offsetResult{code: code}
	}
	return offsetResult{offset: offset}
}

func (r offsetResult) String() string { return fmt.Sprintf("%v, offset %d", r.code, r.offset) }

// producer is the state of an idempotent producer, which can retry without adding duplicates.
type producer struct {
	transactionalID *string
	id              int64
	epoch           int16
	sequence        int32
}

func (p *topic) initProducer(state *producer) errorCode {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = state.transactionalID
	req.TransactionTimeoutMillis = 900_000
	return send(p, req, func(r *kmsg.InitProducerIDResponse) int16 {
		*state = producer{transactionalID: req.TransactionalID, id: r.ProducerID, epoch: r.ProducerEpoch}
		return r.ErrorCode
	})
}

// produce appends b and returns its base offset. On success, it advances the producer's sequence.
func (p *topic) produce(from *producer, b batch.Batch) offsetResult {
	b.SetProducer(from.id, from.epoch, from.sequence)
	b.SetTransaction(from.transactionalID != nil, false)
	b.SetCRC()
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks = from.transactionalID, -1
	req.Topics = []kmsg.ProduceRequestTopic{
		{Topic: p.name, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}},
	}
	var offset int64
	code := send(p, req, func(r *kmsg.ProduceResponse) int16 {
		offset = r.Topics[0].Partitions[0].BaseOffset
		return r.Topics[0].Partitions[0].ErrorCode
	})
	if code == 0 {
		from.sequence += b.Count()
	}
	return newOffsetResult(code, offset)
}

// endTransaction commits or aborts, and waits for the markers so that later offsets are predictable.
func (p *topic) endTransaction(commit bool) errorCode {
	req := &kmsg.EndTxnRequest{
		TransactionalID: p.name, ProducerID: p.transactional.id, ProducerEpoch: p.transactional.epoch, Commit: commit,
	}
	code := send(p, req, func(r *kmsg.EndTxnResponse) int16 {
		if r.ErrorCode == 0 {
			p.transactional = producer{transactionalID: &p.name, id: r.ProducerID, epoch: r.ProducerEpoch}
		}
		return r.ErrorCode
	})
	describe := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{p.name}}
	p.require(send(p, describe, func(r *kmsg.DescribeTransactionsResponse) int16 {
		if strings.HasPrefix(r.TransactionStates[0].State, "Prepare") {
			return kerr.ConcurrentTransactions.Code
		}
		return r.TransactionStates[0].ErrorCode
	}))
	return code
}

func (p *topic) fetch(offset int64, isolation int8) (result kmsg.FetchResponseTopicPartition) {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset, partition.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel = isolation
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.name, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	send(p, req, func(r *kmsg.FetchResponse) int16 {
		result.ErrorCode = r.ErrorCode
		if r.ErrorCode == 0 {
			result = r.Topics[0].Partitions[0]
		}
		return result.ErrorCode
	})
	return result
}

// view contains the records that a consumer read, by offset. The consumer stopped at end.
type view struct {
	start, end int64
	records    map[int64]*kgo.Record
}

var decompressor = kgo.DefaultDecompressor()

// read consumes the whole log.
func (p *topic) read(isolation int8) view {
	v := view{start: p.offset(earliest), end: p.listOffset(latest, isolation).offset, records: map[int64]*kgo.Record{}}
	options := kgo.ProcessFetchPartitionOpts{Offset: v.start}
	if isolation == readCommitted {
		options.IsolationLevel = kgo.ReadCommitted()
	}
	p.await("read the log", func(context.Context) error {
		for options.Offset < v.end {
			resp := p.fetch(options.Offset, isolation)
			fetched, next := kgo.ProcessFetchPartition(options, &resp, decompressor, nil)
			if errors.Is(fetched.Err, kerr.OffsetOutOfRange) {
				next = p.offset(earliest)
			}
			if next <= options.Offset {
				return fmt.Errorf("no progress at offset %d of %d, error %v", options.Offset, v.end, fetched.Err)
			}
			for _, r := range fetched.Records {
				v.records[r.Offset] = r
			}
			options.Offset = next
		}
		return nil
	})
	return v
}

func (p *topic) listOffset(timestamp int64, isolation int8) offsetResult {
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	req.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic:      p.name,
		Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}
	var offset int64
	code := send(p, req, func(r *kmsg.ListOffsetsResponse) int16 {
		offset = r.Topics[0].Partitions[0].Offset
		return r.Topics[0].Partitions[0].ErrorCode
	})
	return newOffsetResult(code, offset)
}

// offset is like listOffset for a lookup that must succeed.
func (p *topic) offset(timestamp int64) int64 {
	result := p.listOffset(timestamp, readUncommitted)
	p.require(result.code)
	return result.offset
}

func (p *topic) deleteRecords(offset int64) errorCode {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.Topics = []kmsg.DeleteRecordsRequestTopic{
		{Topic: p.name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: offset}}},
	}
	return send(p, req, func(r *kmsg.DeleteRecordsResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

func (p *topic) commitOffset(offset int64, metadata string) errorCode {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = p.name
	req.Topics = []kmsg.OffsetCommitRequestTopic{{
		Topic:      p.name,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1, Metadata: &metadata}},
	}}
	return send(p, req, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

func (p *topic) commitOffsetInTransaction(offset int64) errorCode {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Group, req.TransactionalID = p.name, p.name
	req.ProducerID, req.ProducerEpoch = p.transactional.id, p.transactional.epoch
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: p.name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}},
	}
	return send(p, req, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

func (p *topic) committedOffset(requireStable bool) offsetResult {
	req := &kmsg.OffsetFetchRequest{RequireStable: requireStable, Groups: []kmsg.OffsetFetchRequestGroup{{
		Group: p.name, MemberEpoch: -1,
		Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: p.name, Partitions: []int32{0}}},
	}}}
	var offset int64
	code := send(p, req, func(r *kmsg.OffsetFetchResponse) int16 {
		group := r.Groups[0]
		if group.ErrorCode != 0 {
			return group.ErrorCode
		}
		offset = group.Topics[0].Partitions[0].Offset
		return group.Topics[0].Partitions[0].ErrorCode
	})
	return newOffsetResult(code, offset)
}

func (p *topic) deleteOffset() errorCode {
	req := &kmsg.OffsetDeleteRequest{Group: p.name, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: p.name, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
	}}
	return send(p, req, func(r *kmsg.OffsetDeleteResponse) int16 {
		if r.ErrorCode == kerr.NotCoordinator.Code {
			p.committedOffset(false) // franz-go does not refresh its coordinator after OffsetDelete.
		}
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	})
}

func (p *topic) deleteGroup() errorCode {
	req := &kmsg.DeleteGroupsRequest{Groups: []string{p.name}}
	return send(p, req, func(r *kmsg.DeleteGroupsResponse) int16 { return r.Groups[0].ErrorCode })
}
