package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ErrUnusableBatch is matched by errors for stored data that cannot be mirrored.
var ErrUnusableBatch = errors.New("unusable record batch")

// ErrThrottled reports that a quota delayed a fetch. The client waits before it sends the next
// request.
var ErrThrottled = errors.New("the fetch exceeded a quota")

// Position is a fetch offset in a partition.
type Position struct {
	Partition
	Offset int64
}

// FetchOptions limits a fetch.
type FetchOptions struct {
	MaxBytes      int // the first batch may exceed it
	MaxBatchBytes int
	MaxWait       time.Duration
	Committed     bool // read up to the last stable offset and return aborted transactions
}

// Fetched is the result of a fetch for one partition.
type Fetched struct {
	Err                                 error
	Batches                             []byte // complete, validated and in offset order
	Next                                int64  // offset of the next fetch
	LogStart, HighWatermark, LastStable int64
	Aborted                             []kmsg.FetchResponseTopicPartitionAbortedTransaction
}

const (
	// partitionOverheadBytes limits the response fields of one partition, including its topic name.
	partitionOverheadBytes = 512
	lastFetchVersionByName = 12
)

// checkedFetch is a Fetch request whose response is validated before it is decoded.
type checkedFetch struct {
	*kmsg.FetchRequest
	maxVersion  int16
	maxOverhead int
}

func (r checkedFetch) MaxVersion() int16 { return r.maxVersion }

func (r checkedFetch) ResponseKind() kmsg.Response {
	return checkedResponse{&kmsg.FetchResponse{Version: r.Version}, r.maxOverhead}
}

type checkedResponse struct {
	*kmsg.FetchResponse
	maxOverhead int
}

func (r checkedResponse) ReadFrom(body []byte) error {
	if err := protocol.CheckFetchResponse(r.Version, body, r.maxOverhead); err != nil {
		return fmt.Errorf("invalid Fetch response: %w", err)
	}
	return r.FetchResponse.ReadFrom(body)
}

func newFetch(positions []Position, o FetchOptions) checkedFetch {
	req := checkedFetch{
		kmsg.NewPtrFetchRequest(), protocol.MaxCheckedFetchVersion, (len(positions) + 1) * partitionOverheadBytes,
	}
	req.MinBytes, req.MaxBytes, req.MaxWaitMillis = 1, int32(o.MaxBytes), int32(o.MaxWait.Milliseconds())
	if o.Committed {
		req.IsolationLevel, req.maxOverhead = 1, protocol.MaxControlBytes
	}
	for i, at := range positions {
		if at.TopicID == (metadata.TopicID{}) {
			req.maxVersion = lastFetchVersionByName
		}
		if i == 0 || at.Topic != positions[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: at.Topic, TopicID: at.TopicID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset = at.Index, at.Epoch, at.Offset
		p.PartitionMaxBytes = req.MaxBytes / int32(min(len(positions), 4)) // A backlog must not starve the others.
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// Fetch reads stored batches from the leader of all positions, and returns one result per position.
// Earlier positions have priority.
func Fetch(ctx context.Context, leader kmsg.Requestor, positions []Position, o FetchOptions) []Fetched {
	raw, err := leader.Request(ctx, newFetch(positions, o))
	resp, _ := raw.(checkedResponse)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err == nil && resp.ThrottleMillis > 0 && len(resp.Topics) == 0 {
		err = ErrThrottled
	}
	results := make([]Fetched, len(positions))
	indexes, names := make(map[Key]int, len(positions)), make(map[metadata.TopicID]string)
	for i, at := range positions {
		indexes[at.Key], names[at.TopicID] = i, at.Topic
		if results[i].Err = err; err == nil {
			results[i].Err = ErrOmitted
		}
	}
	if err != nil {
		return results
	}
	first := true
	for _, t := range resp.Topics {
		if resp.Version > lastFetchVersionByName {
			t.Topic = names[t.TopicID]
		}
		for _, p := range t.Partitions {
			if i, ok := indexes[Key{t.Topic, p.Partition}]; ok {
				results[i] = parseFetched(p, positions[i].Offset, o.MaxBatchBytes, first)
				first = first && len(p.RecordBatches) == 0
			}
		}
	}
	return results
}

// parseFetched returns the valid prefix of a partition's batches, or an error if the first batch is
// invalid. Brokers may cut off any batch except the first of the entire response.
func parseFetched(p kmsg.FetchResponseTopicPartition, offset int64, maxBatchBytes int, first bool) Fetched {
	f := Fetched{
		Err: kerr.ErrorForCode(p.ErrorCode), Next: offset, Aborted: p.AbortedTransactions,
		LogStart: p.LogStartOffset, HighWatermark: p.HighWatermark, LastStable: p.LastStableOffset,
	}
	if f.Err == nil && (f.HighWatermark < 0 || f.HighWatermark > batch.MaxOffset) {
		f.Err = fmt.Errorf("the broker returned the invalid high watermark %d", f.HighWatermark)
	}
	if f.Err != nil {
		return f
	}
	data, size := p.RecordBatches, 0
	var problem error
	var aboveWatermark bool
	for b, rest, ok := batch.Next(data); ok; b, rest, ok = batch.Next(rest) {
		if problem = checkBatch(b, maxBatchBytes); problem != nil || size > 0 && b.BaseOffset() < f.Next {
			break
		}
		if b.NextOffset() <= offset {
			data = rest
			continue
		}
		// The checksum does not cover the base offset.
		if aboveWatermark = b.NextOffset() > f.HighWatermark; aboveWatermark {
			break
		}
		size, f.Next = size+len(b), b.NextOffset()
	}
	switch f.Batches = data[:size]; {
	case size > 0:
	case aboveWatermark && offset >= f.HighWatermark: // Kafka reads the watermark before the batches.
	case aboveWatermark:
		f.Err = fmt.Errorf("the broker returned a batch above its high watermark %d", f.HighWatermark)
	case problem != nil:
		f.Err = fmt.Errorf("%w: %v", ErrUnusableBatch, problem)
	case batch.IsLegacy(data):
		f.Err = fmt.Errorf("%w: offset %d uses the message format from before Kafka 0.11", ErrUnusableBatch, offset)
	case first && len(p.RecordBatches) > 0:
		f.Err = fmt.Errorf("%w: no complete batch was returned for offset %d", ErrUnusableBatch, offset)
	}
	return f
}

func checkBatch(b batch.Batch, maxBytes int) error {
	if len(b) > maxBytes {
		return fmt.Errorf("%d bytes at offset %d exceed the limit of %d", len(b), b.BaseOffset(), maxBytes)
	}
	if err := b.CheckStored(); err != nil {
		return err
	}
	return nil
}
