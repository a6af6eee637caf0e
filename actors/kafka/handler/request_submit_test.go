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

// together is a cluster that commits changes only when mostAtOnce of them are there, as if the disk
// were slow: who brings them one by one brings none. Who only catches up does not wait.
type together struct {
	*bounded
	mu        sync.Mutex
	submitted int
	full      chan struct{}
}

func (o *together) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return o.placeAndSubmit(ctx, o, r)
}

func (o *together) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if c.AllocateProducerIDs != nil {
		return o.bounded.Submit(ctx, c)
	}
	o.mu.Lock()
	o.submitted++
	full := o.full
	if o.submitted%maxRequestConcurrency == 0 {
		close(full)
		o.full = make(chan struct{})
	}
	o.mu.Unlock()
	select {
	case <-full:
	case <-ctx.Done():
		return metadata.Result{}, protocol.Errorf(kerr.RequestTimedOut, "alone")
	}
	return o.bounded.Submit(ctx, c)
}

// Thousands of partitions are moved in the time of a request. Whoever asks once more, as the time
// was up, goes on where the first request ended.
func TestManyChangesAreMadeTogetherAndOnce(t *testing.T) {
	const parts = 5
	c := &together{bounded: &bounded{newFakeCluster(t, 3), 1000}, full: make(chan struct{})}
	c.bounded.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{Name: "many", ID: metadata.TopicID{2}, Placement: placements(parts*maxRequestConcurrency, 1)}})
	r, topic := kmsg.NewPtrAlterPartitionAssignmentsRequest(), kmsg.NewAlterPartitionAssignmentsRequestTopic()
	r.TimeoutMillis, topic.Topic = 20_000, "many"
	for i := range int32(parts * maxRequestConcurrency) {
		p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
		p.Partition, p.Replicas = i, []int32{2}
		topic.Partitions = append(topic.Partitions, p)
	}
	r.Topics = append(r.Topics, topic)
	for again, want := range []int{parts * maxRequestConcurrency, 0} {
		c.submitted = 0
		for _, p := range answer[*kmsg.AlterPartitionAssignmentsResponse](t, c, alterPartitionAssignments, r).Topics[0].Partitions {
			if p.ErrorCode != 0 {
				t.Fatalf("partition %d: %v", p.Partition, told(p.ErrorCode, p.ErrorMessage))
			}
		}
		if c.submitted != want {
			t.Errorf("%d changes are submitted when it is asked for the %d. time, want %d", c.submitted, again+1, want)
		}
	}
}

// placements puts so many partitions on one node.
func placements(n int, node metadata.NodeID) [][]metadata.NodeID {
	all := make([][]metadata.NodeID, n)
	for i := range all {
		all[i] = []metadata.NodeID{node}
	}
	return all
}

// stuck is a cluster that commits nothing. It notes until when its callers would wait.
type stuck struct {
	*bounded
	mu    sync.Mutex
	until map[time.Time]bool
}

func (s *stuck) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return s.placeAndSubmit(ctx, s, r)
}

func (s *stuck) Submit(ctx context.Context, _ metadata.Command) (metadata.Result, error) {
	until, _ := ctx.Deadline()
	s.mu.Lock()
	s.until[until] = true
	s.mu.Unlock()
	<-ctx.Done()
	return metadata.Result{}, protocol.Errorf(kerr.RequestTimedOut, "stuck")
}

// The time of a request is for all that it asks for, not for each 64 topics anew.
func TestARequestForManyTopicsHasOneTime(t *testing.T) {
	c := &stuck{bounded: &bounded{newFakeCluster(t, 3), 1000}, until: make(map[time.Time]bool)}
	names := make([]string, maxRequestConcurrency+1)
	for i := range names {
		names[i] = fmt.Sprint("n", i)
	}
	r := creation(names, 1, 1)
	r.ValidateOnly, r.TimeoutMillis = false, 200
	for _, topic := range answer[*kmsg.CreateTopicsResponse](t, c, createTopics, r).Topics {
		if topic.ErrorCode != kerr.RequestTimedOut.Code {
			t.Fatalf("%s: %v", topic.Topic, kerr.ErrorForCode(topic.ErrorCode))
		}
	}
	if len(c.until) != 1 {
		t.Errorf("it waits until %d moments", len(c.until))
	}
}

// Some clients ask again for a topic without a leader, and give up over any other error.
func TestATopicThatCannotBeMadeNowIsAskedForAgain(t *testing.T) {
	for _, why := range []*kerr.Error{kerr.RequestTimedOut, kerr.CoordinatorNotAvailable, kerr.ThrottlingQuotaExceeded} {
		c := &refusing{&bounded{newFakeCluster(t, 3), 1000}, why}
		r, topic := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
		r.Version, r.AllowAutoTopicCreation, topic.Topic = 9, true, kmsg.StringPtr("new")
		r.Topics = append(r.Topics, topic)
		if got := answer[*kmsg.MetadataResponse](t, c, clusterMetadata, r).Topics[0].ErrorCode; got != kerr.LeaderNotAvailable.Code {
			t.Errorf("%s: %v", why.Message, kerr.ErrorForCode(got))
		}
	}
}

// refusing is a cluster that takes no changes.
type refusing struct {
	*bounded
	why *kerr.Error
}

func (r *refusing) Place(ctx context.Context, request supervisor.Request) (metadata.Result, error) {
	return r.placeAndSubmit(ctx, r, request)
}

func (r *refusing) Submit(context.Context, metadata.Command) (metadata.Result, error) {
	return metadata.Result{}, &protocol.Error{Kafka: r.why}
}

// Changes of one request are made side by side: of two to the same thing nobody could say which one
// counts. Kafka refuses both.
func TestWhatARequestChangesTwiceIsRefused(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	deletes, more := kmsg.NewPtrDeleteTopicsRequest(), kmsg.NewPtrCreatePartitionsRequest()
	set, change := kmsg.NewPtrAlterConfigsRequest(), kmsg.NewPtrIncrementalAlterConfigsRequest()
	deletes.Version, deletes.TimeoutMillis, more.TimeoutMillis = 6, 1000, 1000
	for n := range int32(2) {
		deletes.Topics = append(deletes.Topics, kmsg.DeleteTopicsRequestTopic{Topic: kmsg.StringPtr("t")})
		more.Topics = append(more.Topics, kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: n + 2})
		set.Resources = append(set.Resources, kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"})
		change.Resources = append(change.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"})
	}
	before := c.Image()
	for what, code := range map[string]int16{
		"deletion":      answer[*kmsg.DeleteTopicsResponse](t, c, deleteTopics, deletes).Topics[1].ErrorCode,
		"partitions":    answer[*kmsg.CreatePartitionsResponse](t, c, createPartitions, more).Topics[1].ErrorCode,
		"settings":      answer[*kmsg.AlterConfigsResponse](t, c, alterConfigs, set).Resources[1].ErrorCode,
		"some settings": answer[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, change).Resources[1].ErrorCode,
	} {
		if code != kerr.InvalidRequest.Code {
			t.Errorf("%s: %v", what, kerr.ErrorForCode(code))
		}
	}
	if c.Image() != before {
		t.Error("something was changed")
	}
}

// Partitions are added to many topics side by side: what the cluster has room for is looked at
// before any of them are there.
func TestOneRequestAddsSoManyPartitions(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 100_000}
	c.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{Name: "u", ID: metadata.TopicID{2}, Placement: placements(1, 1)}})
	r := kmsg.NewPtrCreatePartitionsRequest()
	r.TimeoutMillis, r.ValidateOnly = 1000, true
	r.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 5002}, {Topic: "u", Count: 5002}}
	rejected := 0
	for _, topic := range answer[*kmsg.CreatePartitionsResponse](t, c, createPartitions, r).Topics {
		if topic.ErrorCode == kerr.PolicyViolation.Code {
			rejected++
		}
	}
	if rejected != 1 {
		t.Errorf("%d of two topics are refused", rejected)
	}
}
