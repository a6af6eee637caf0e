package handler

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// batchingCluster commits only when maxRequestConcurrency commands are pending, so sequential
// submissions time out. Barriers commit immediately.
type batchingCluster struct {
	*limitedCluster
	mu        sync.Mutex
	submitted int
	full      chan struct{}
}

func (b *batchingCluster) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return b.placeAndSubmit(ctx, b, r)
}

func (b *batchingCluster) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if c.AllocateProducerIDs != nil {
		return b.limitedCluster.Submit(ctx, c)
	}
	b.mu.Lock()
	b.submitted++
	full := b.full
	if b.submitted%maxRequestConcurrency == 0 {
		close(full)
		b.full = make(chan struct{})
	}
	b.mu.Unlock()
	select {
	case <-full:
	case <-ctx.Done():
		return metadata.Result{}, protocol.Errorf(kerr.RequestTimedOut, "alone")
	}
	return b.limitedCluster.Submit(ctx, c)
}

// Reassignments are submitted concurrently so that large requests finish in time. A retried request
// skips those already committed.
func TestReassignmentsRunConcurrentlyAndSkipNoops(t *testing.T) {
	const parts = 5
	c := &batchingCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}, full: make(chan struct{})}
	c.limitedCluster.mustSubmit(t, metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name:      "many",
			ID:        metadata.TopicID{2},
			Placement: singleNodePlacement(parts*maxRequestConcurrency, 1),
		},
	})
	r, topic := kmsg.NewPtrAlterPartitionAssignmentsRequest(), kmsg.NewAlterPartitionAssignmentsRequestTopic()
	r.TimeoutMillis, topic.Topic = hangTimeoutMillis, "many"
	for i := range int32(parts * maxRequestConcurrency) {
		p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		p.Partition, p.Replicas = i, []int32{2}
		topic.Partitions = append(topic.Partitions, p)
	}
	r.Topics = append(r.Topics, topic)
	for attempt, want := range []int{parts * maxRequestConcurrency, 0} {
		c.submitted = 0
		for _, p := range callHandler[*kmsg.AlterPartitionAssignmentsResponse](t, c, alterPartitionAssignments,
			r).Topics[0].Partitions {
			if p.ErrorCode != 0 {
				t.Fatalf("partition %d: %v", p.Partition, responseError(p.ErrorCode, p.ErrorMessage))
			}
		}
		if c.submitted != want {
			t.Errorf("submitted %d commands in attempt %d, want %d", c.submitted, attempt+1, want)
		}
	}
}

// singleNodePlacement assigns n partitions to one node.
func singleNodePlacement(n int, node metadata.NodeID) [][]metadata.NodeID {
	all := make([][]metadata.NodeID, n)
	for i := range all {
		all[i] = []metadata.NodeID{node}
	}
	return all
}

// stalledCluster never commits a command. It records each caller's deadline.
type stalledCluster struct {
	*limitedCluster
	mu        sync.Mutex
	deadlines map[time.Time]bool
}

func (s *stalledCluster) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return s.placeAndSubmit(ctx, s, r)
}

func (s *stalledCluster) Submit(ctx context.Context, _ metadata.Command) (metadata.Result, error) {
	deadline, _ := ctx.Deadline()
	s.mu.Lock()
	s.deadlines[deadline] = true
	s.mu.Unlock()
	<-ctx.Done()
	return metadata.Result{}, protocol.Errorf(kerr.RequestTimedOut, "stuck")
}

// The timeout applies to the entire request, not to each batch of topics.
func TestCreateTopicsUsesSingleDeadline(t *testing.T) {
	c := &stalledCluster{
		limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000},
		deadlines:      make(map[time.Time]bool),
	}
	names := make([]string, maxRequestConcurrency+1)
	for i := range names {
		names[i] = fmt.Sprint("n", i)
	}
	r := createTopicsRequest(names, 1, 1)
	r.ValidateOnly, r.TimeoutMillis = false, 200
	for _, topic := range callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics, r).Topics {
		if topic.ErrorCode != kerr.RequestTimedOut.Code {
			t.Fatalf("%s: %v", topic.Topic, kerr.ErrorForCode(topic.ErrorCode))
		}
	}
	if len(c.deadlines) != 1 {
		t.Errorf("got %d distinct deadlines, want 1", len(c.deadlines))
	}
}

// Some clients retry LEADER_NOT_AVAILABLE but treat all other topic errors as fatal.
func TestAutoCreateFailureIsRetriable(t *testing.T) {
	for _, cause := range []*kerr.Error{
		kerr.RequestTimedOut, kerr.CoordinatorNotAvailable, kerr.ThrottlingQuotaExceeded,
	} {
		c := &rejectingCluster{&limitedCluster{newFakeCluster(t, 3), 1000}, cause}
		r, topic := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
		r.Version, r.AllowAutoTopicCreation, topic.Topic = 9, true, kmsg.StringPtr("new")
		r.Topics = append(r.Topics, topic)
		if got := callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata,
			r).Topics[0].ErrorCode; got != kerr.LeaderNotAvailable.Code {
			t.Errorf("%s: %v", cause.Message, kerr.ErrorForCode(got))
		}
	}
}

// rejectingCluster fails every command with err.
type rejectingCluster struct {
	*limitedCluster
	err *kerr.Error
}

func (r *rejectingCluster) Place(ctx context.Context, request supervisor.Request) (metadata.Result, error) {
	return r.placeAndSubmit(ctx, r, request)
}

func (r *rejectingCluster) Submit(context.Context, metadata.Command) (metadata.Result, error) {
	return metadata.Result{}, &protocol.Error{Kafka: r.err}
}

// A request's changes run concurrently, so two changes to one resource would race. Like Kafka, the
// broker rejects both.
func TestDuplicateResourcesRejected(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	deletes, more := kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewPtrCreatePartitionsRequest()
	set, change := kmsg.NewPtrAlterConfigsRequest(), kmsg.NewPtrIncrementalAlterConfigsRequest()
	deletes.Version, deletes.TimeoutMillis, more.TimeoutMillis = 6, hangTimeoutMillis, hangTimeoutMillis
	for n := range int32(2) {
		deletes.Topics = append(deletes.Topics, kmsg.DeleteTopicsRequestTopic{Topic: kmsg.StringPtr("t")})
		more.Topics = append(more.Topics, kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: n + 2})
		set.Resources = append(set.Resources, kmsg.AlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		})
		change.Resources = append(change.Resources, kmsg.IncrementalAlterConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
		})
	}
	before := c.Image()
	for name, code := range map[string]int16{
		"deletion": callHandler[*kmsg.DeleteTopicsResponse](t, c, deleteTopics,
			deletes).Topics[1].ErrorCode,
		"partitions": callHandler[*kmsg.CreatePartitionsResponse](t, c, createPartitions,
			more).Topics[1].ErrorCode,
		"settings": callHandler[*kmsg.AlterConfigsResponse](t, c, alterConfigs, set).Resources[1].ErrorCode,
		"incremental settings": callHandler[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs,
			change).Resources[1].ErrorCode,
	} {
		if code != kerr.InvalidRequest.Code {
			t.Errorf("%s: %v", name, kerr.ErrorForCode(code))
		}
	}
	if c.Image() != before {
		t.Error("rejected requests changed the metadata")
	}
}

// The partition limit applies to the sum over all topics of a request, although they are validated
// concurrently.
func TestCreatePartitionsLimitSpansTopics(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 100_000}
	c.mustSubmit(t, metadata.Command{
		CreateTopic: &metadata.CreateTopic{Name: "u", ID: metadata.TopicID{2}, Placement: singleNodePlacement(1, 1)},
	})
	r := kmsg.NewPtrCreatePartitionsRequest()
	r.TimeoutMillis, r.ValidateOnly = hangTimeoutMillis, true
	r.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 5002}, {Topic: "u", Count: 5002}}
	rejected := 0
	for _, topic := range callHandler[*kmsg.CreatePartitionsResponse](t, c, createPartitions, r).Topics {
		if topic.ErrorCode == kerr.PolicyViolation.Code {
			rejected++
		}
	}
	if rejected != 1 {
		t.Errorf("%d of 2 topics were rejected, want 1", rejected)
	}
}
