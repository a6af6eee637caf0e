package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/protocol"
)

// ErrThrottled reports that a quota delayed a fetch. The client waits before it sends the next
// request.
var ErrThrottled = errors.New("the fetch was throttled because it exceeded a quota: try again later")

// FetchPosition is a fetch offset in a partition.
type FetchPosition struct {
	Topic       string
	TopicID     [16]byte // zero if the cluster has no topic IDs
	Partition   int32
	LeaderEpoch int32 // -1 if unknown
	Offset      int64
}

// FetchRequest is a sessionless fetch from the leader of all positions.
type FetchRequest struct {
	Positions []FetchPosition // earlier positions have priority
	MinBytes  int32           // if 0, the leader does not wait for new records
	MaxBytes  int32           // the first batch may exceed it
	MaxWait   time.Duration
	Committed bool // read up to the last stable offset and return aborted transactions
	// PartitionMaxBytes limits each partition. 0 divides MaxBytes into at most MaxFetchShares
	// parts.
	PartitionMaxBytes int32
	// IsProbe marks a fetch for monitoring or browsing, which does not count as a read of the topic.
	IsProbe bool
}

// MaxFetchShares is the number of partitions that share a full response, so that one backlog does
// not starve the other partitions.
const MaxFetchShares = 4

// FetchedPartition is the response for one position.
type FetchedPartition struct {
	Index int // in FetchRequest.Positions
	kmsg.FetchResponseTopicPartition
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

func (f checkedFetch) MaxVersion() int16 { return f.maxVersion }

func (f checkedFetch) ResponseKind() kmsg.Response {
	return checkedResponse{FetchResponse: &kmsg.FetchResponse{Version: f.Version}, maxOverhead: f.maxOverhead}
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

func (r FetchRequest) build() checkedFetch {
	req := checkedFetch{
		FetchRequest: kmsg.NewPtrFetchRequest(),
		maxVersion:   protocol.MaxCheckedFetchVersion,
		maxOverhead:  (len(r.Positions) + 1) * partitionOverheadBytes,
	}
	req.MinBytes, req.MaxBytes = r.MinBytes, r.MaxBytes
	req.MaxWaitMillis = int32(r.MaxWait.Milliseconds())
	if r.IsProbe {
		req.UnknownTags.Set(clusterinfo.DiagnosisTag, nil)
	}
	if r.Committed {
		req.IsolationLevel = 1
		req.maxOverhead = protocol.MaxControlBytes // The response also lists the aborted transactions.
	}

	for i, at := range r.Positions {
		if at.TopicID == [16]byte{} {
			req.maxVersion = lastFetchVersionByName
		}
		if i == 0 || at.Topic != r.Positions[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: at.Topic, TopicID: at.TopicID})
		}

		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = at.Partition
		p.CurrentLeaderEpoch = at.LeaderEpoch
		p.FetchOffset = at.Offset
		p.PartitionMaxBytes = cmp.Or(r.PartitionMaxBytes, r.MaxBytes/int32(min(len(r.Positions), MaxFetchShares)))
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// Fetch sends one Fetch request, and returns the requested partitions in the order of the response,
// which may omit some. It bounds the memory for decoding, but does not validate the batches.
func Fetch(ctx context.Context, leader kmsg.Requestor, r FetchRequest) ([]FetchedPartition, error) {
	raw, err := leader.Request(ctx, r.build())
	if err != nil {
		return nil, err
	}

	resp := raw.(checkedResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	if resp.ThrottleMillis > 0 && len(resp.Topics) == 0 {
		return nil, ErrThrottled
	}

	type key struct {
		topic     string
		partition int32
	}
	indexes := make(map[key]int, len(r.Positions))
	names := make(map[[16]byte]string)
	for i, at := range r.Positions {
		indexes[key{topic: at.Topic, partition: at.Partition}] = i
		names[at.TopicID] = at.Topic
	}

	var all []FetchedPartition
	for _, t := range resp.Topics {
		if resp.Version > lastFetchVersionByName {
			t.Topic = names[t.TopicID]
		}
		for _, p := range t.Partitions {
			if i, ok := indexes[key{topic: t.Topic, partition: p.Partition}]; ok {
				all = append(all, FetchedPartition{Index: i, FetchResponseTopicPartition: p})
			}
		}
	}
	return all, nil
}
