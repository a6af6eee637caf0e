package handler

import (
	"log/slog"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// topicDeletingCluster returns an empty image after a given number of Image calls.
type topicDeletingCluster struct {
	*stubCluster
	remaining int
}

func (c *topicDeletingCluster) Image() *metadata.Image {
	if c.remaining--; c.remaining < 0 {
		return metadata.NewMachine().Image()
	}
	return c.stubCluster.Image()
}

// A listing of all topics is a consistent snapshot. A concurrently deleted topic is either listed
// or omitted, but never reported as unknown.
func TestTopicListingUsesSingleImage(t *testing.T) {
	for _, request := range []kmsg.Request{
		&kmsg.MetadataRequest{Version: 12},
		&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 10},
	} {
		for imageCalls := range 6 {
			c := &topicDeletingCluster{
				&stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 4), 1000}}, imageCalls,
			}
			p := server.NewPending()
			NewTable(c, nil, nil, nil, slog.New(slog.DiscardHandler)).Handle(&server.Request{
				Body: request, Connection: &server.Connection{},
			}, p)
			<-p.Ready()
			for _, code := range errorCodes(reflect.ValueOf(p.Response())) {
				if code != 0 && code != 5 { // 5 is LEADER_NOT_AVAILABLE, a partition error.
					t.Errorf("%T, deleted after %d Image calls: unexpected error code %d", request, imageCalls, code)
				}
			}
		}
	}
}

// If several topics are deleted atomically, a Produce or Fetch request finds all of them or none.
func TestProduceAndFetchUseSingleImage(t *testing.T) {
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version, fetch.MaxBytes, fetch.SessionEpoch = 12, 1<<20, -1
	produce := kmsg.NewPtrProduceRequest()
	produce.Version, produce.Acks, produce.TimeoutMillis = 9, -1, hangTimeoutMillis
	for _, name := range []string{"t", "u"} {
		fetchTopic, produceTopic := kmsg.NewFetchRequestTopic(), kmsg.NewProduceRequestTopic()
		fetchTopic.Topic, produceTopic.Topic = name, name
		part := kmsg.NewFetchRequestTopicPartition()
		part.PartitionMaxBytes = 1 << 20
		fetchTopic.Partitions = append(fetchTopic.Partitions, part)
		produceTopic.Partitions = append(produceTopic.Partitions, kmsg.NewProduceRequestTopicPartition())
		fetch.Topics, produce.Topics = append(fetch.Topics, fetchTopic), append(produce.Topics, produceTopic)
	}
	for _, request := range []kmsg.Request{fetch, produce} {
		seen := map[int16]bool{}
		for imageCalls := range 12 {
			o := newFakeCluster(t, 4)
			if _, err := o.Submit(t.Context(), metadata.Command{
				CreateTopic: &metadata.CreateTopic{
					Name: "u", ID: metadata.TopicID{2}, Placement: [][]metadata.NodeID{{1, 2, 3}},
				},
			}); err != nil {
				t.Fatal(err)
			}
			c := &topicDeletingCluster{&stubCluster{limitedCluster: &limitedCluster{o, 1000}}, imageCalls}
			p := server.NewPending()
			NewTable(c, nil, nil, nil, slog.New(slog.DiscardHandler)).Handle(&server.Request{
				Body: request, Connection: &server.Connection{Values: map[string]any{}},
			}, p)
			<-p.Ready()
			first := int16(0)
			for _, code := range errorCodes(reflect.ValueOf(p.Response())) {
				seen[code] = true
				if first == 0 {
					first = code
				}
				if code != 0 && code != first {
					t.Errorf("%T, deleted after %d Image calls: inconsistent error codes %d and %d",
						request, imageCalls, first, code)
				}
			}
		}
		if !seen[kerr.UnknownTopicOrPartition.Code] || len(seen) < 2 {
			t.Errorf("%T: got codes %v, want results for both existing and deleted topics", request, seen)
		}
	}
}
