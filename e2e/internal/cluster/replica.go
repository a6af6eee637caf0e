package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// readReplica hashes every byte the node serves of a partition, from its first offset to its high
// watermark.
func (n *Node) readReplica(ctx context.Context, topic string, partition int32) (Replica, error) {
	p, err := n.Fetch(ctx, topic, partition, 0)
	if err == kerr.OffsetOutOfRange { // trimmed: retry at the log start offset
		p, err = n.Fetch(ctx, topic, partition, p.LogStartOffset)
	}
	if err != nil {
		return Replica{}, err
	}

	r := Replica{LogStart: p.LogStartOffset}
	sum := sha256.New()
	for next := p.LogStartOffset; next < p.HighWatermark; {
		complete, nextOffset := completeBatches(p.RecordBatches)
		if nextOffset <= next {
			return Replica{}, fmt.Errorf("node %d: %s/%d: no batch at offset %d, below high watermark %d",
				n.ID, topic, partition, next, p.HighWatermark)
		}

		sum.Write(complete)
		next = nextOffset
		if p, err = n.Fetch(ctx, topic, partition, next); err != nil {
			return Replica{}, err
		}
	}

	r.HighWatermark = p.HighWatermark
	r.Applied = uint64(p.HighWatermark)
	r.Hash = hex.EncodeToString(sum.Sum(nil))
	return r, nil
}

// Fetch sends one non-blocking Fetch request to this node, even if it is a follower. On a partition
// error it returns both the response and the error.
func (n *Node) Fetch(
	ctx context.Context, topic string, partition int32, offset int64,
) (kmsg.FetchResponseTopicPartition, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = 1 << 20

	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	t.Partitions = append(t.Partitions, p)

	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis = 0
	req.MinBytes = 0
	req.MaxBytes = 1 << 20
	req.SessionEpoch = -1 // no fetch session
	req.Topics = append(req.Topics, t)

	resp, err := req.RequestWith(ctx, n.Broker())
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return kmsg.FetchResponseTopicPartition{}, fmt.Errorf("node %d: fetch %s/%d: %w", n.ID, topic, partition, err)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return kmsg.FetchResponseTopicPartition{},
			fmt.Errorf("node %d: Fetch response for %s/%d has %d topics, want one topic with one partition",
				n.ID, topic, partition, len(resp.Topics))
	}

	got := resp.Topics[0].Partitions[0]
	return got, kerr.ErrorForCode(got.ErrorCode)
}

// A record batch begins
//
//	0        8           12            16    17   21          23               27
//	| base 8 | length 4 | leader epoch 4 | magic 1 | crc 4 | attributes 2 | last offset delta 4 | ...
const (
	batchLength    = 8
	batchPrefix    = 12 // base offset and length fields, which the length excludes
	batchLastDelta = 23
)

// completeBatches removes any partial trailing batch and returns the offset after the last complete
// batch.
func completeBatches(b []byte) (complete []byte, nextOffset int64) {
	at := 0
	for len(b)-at >= batchLastDelta+4 {
		size := batchPrefix + int(binary.BigEndian.Uint32(b[at+batchLength:]))
		if size > len(b)-at {
			break
		}

		baseOffset := int64(binary.BigEndian.Uint64(b[at:]))
		lastOffsetDelta := int64(binary.BigEndian.Uint32(b[at+batchLastDelta:]))
		nextOffset = baseOffset + lastOffsetDelta + 1
		at += size
	}
	return b[:at], nextOffset
}
