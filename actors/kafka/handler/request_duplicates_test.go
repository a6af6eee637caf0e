package handler

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// lookupCountingCluster counts replica lookups and share state commands.
type lookupCountingCluster struct {
	*stubCluster
	noopShares
	replicas, states int
}

func (l *lookupCountingCluster) Replica(storage.RaftGroupID) *replica.Ref {
	l.replicas++
	return nil
}

func (l *lookupCountingCluster) ExecuteStateCommand(c sharestate.Command, done sharestate.Callback) {
	l.states++
	l.noopShares.ExecuteStateCommand(c, done)
}

// Querying a partition costs far more than the four bytes that request it. Duplicates are queried
// once, and nonexistent partitions never.
func TestDuplicatePartitionsQueriedOnce(t *testing.T) {
	partitions := append(slices.Repeat([]int32{0}, 1000), 1, 2, 3)
	producers, offsets, alter := kmsg.NewPtrDescribeProducersRequest(), kmsg.NewPtrDescribeShareGroupOffsetsRequest(),
		kmsg.NewPtrAlterShareGroupOffsetsRequest()
	list := kmsg.NewPtrListOffsetsRequest()
	alter.GroupID = "g"
	for range 3 {
		producers.Topics = append(producers.Topics,
			kmsg.DescribeProducersRequestTopic{Topic: "t", Partitions: partitions})
		list.Topics = append(list.Topics, kmsg.ListOffsetsRequestTopic{
			Topic: "t", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1000),
		})
		offsets.Groups = append(offsets.Groups, kmsg.DescribeShareGroupOffsetsRequestGroup{
			GroupID: "g",
			Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{
				{Topic: "t", Partitions: partitions}, {Topic: "t", Partitions: partitions},
			},
		})
		alter.Topics = append(alter.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{Topic: "t"},
			kmsg.AlterShareGroupOffsetsRequestTopic{
				Topic: "t", Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1000),
			})
	}
	for _, r := range []kmsg.Request{producers, list, offsets, alter} {
		c, groups := &lookupCountingCluster{
			stubCluster: &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}},
		}, &fakeGroups{coord: group.New(group.Config{}, nil)}
		c.mustSubmit(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
			Name:      metadata.ShareGroupState,
			ID:        metadata.TopicID{2},
			Internal:  true,
			Placement: [][]metadata.NodeID{{1}},
		}})
		if r != alter {
			groups.coord.Share.UpdateInitializedTopics(1, "g", []sharegroup.InitializedTopic{
				{ID: c.Image().Topics["t"].ID, Name: "t", Partitions: []int32{0}},
			}, nil, func(*kerr.Error) {})
			groups.coord.Committed(1, len(groups.coord.TakeWrites()))
		}
		p := server.NewPending()
		NewTable(c, groups, nil, c, slog.New(slog.DiscardHandler)).Handle(&server.Request{
			Body: r, Client: fakeAddr("10.0.0.1:1"), Connection: &server.Connection{},
		}, p)
		select {
		case <-p.Ready():
		case <-time.After(polltest.HangTimeout):
			t.Fatalf("%T: timed out waiting for the response", r)
		}
		if max(c.replicas, c.states) != 1 {
			t.Errorf("%T: got %d replica lookups and %d state commands, want a maximum of exactly 1",
				r, c.replicas, c.states)
		}
		if initialized, _ := groups.coord.Share.InitializedTopics("g"); r == alter && len(initialized) != 1 {
			t.Errorf("group has %d initialized topics, want 1", len(initialized))
		}
	}
}

// ListOffsets performs no lookups after the connection closes.
func TestListOffsetsStopsOnDisconnect(t *testing.T) {
	r, c := kmsg.NewPtrListOffsetsRequest(), &lookupCountingCluster{
		stubCluster: &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}},
	}
	r.Topics = []kmsg.ListOffsetsRequestTopic{
		{Topic: "t", Partitions: make([]kmsg.ListOffsetsRequestTopicPartition, 1)},
	}
	p, closed := server.NewPending(), make(chan struct{})
	close(closed)
	listOffsets(&Call{
		Request: &server.Request{Body: r, Connection: &server.Connection{Closed: closed}},
		Cluster: c,
		pending: p,
	})
	polltest.Receive(t, "waiting for the response", p.Ready())
	if c.replicas != 0 {
		t.Error("replica was queried after the connection closed")
	}
}
