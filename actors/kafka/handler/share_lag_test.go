package handler

import (
	"context"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// remoteLeaderCluster is a cluster in which the share group's partitions are on other nodes.
type remoteLeaderCluster struct {
	*stubCluster
	noopShares
	highWatermarks map[storage.RaftGroupID]int64 // as reported by the leaders
}

func (c *remoteLeaderCluster) HighWatermarks(context.Context, []storage.RaftGroupID) map[storage.RaftGroupID]int64 {
	return c.highWatermarks
}

func (c *remoteLeaderCluster) ExecuteStateCommand(_ sharestate.Command, done sharestate.Callback) {
	done(sharestate.State{Snapshot: sharedelivery.Snapshot{Start: 3, Done: 2}}, nil)
}

// The coordinator reports the lag of a remote partition if its leader responds.
func TestShareGroupLagWithRemoteLeader(t *testing.T) {
	for _, tc := range []struct {
		version int16
		known   bool
		lag     int64
	}{{1, true, 5}, {1, false, -1}, {0, true, -1}} {
		c, groups := &remoteLeaderCluster{
			stubCluster: &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}},
		}, &fakeGroups{coord: group.New(group.Config{}, nil)}
		topic := c.Image().Topics["t"]
		if tc.known {
			c.highWatermarks = map[storage.RaftGroupID]int64{topic.Partitions[0].RaftGroup: 10}
		}
		read := []sharegroup.InitializedTopic{
			{ID: [16]byte{99}, Name: "deleted", Partitions: []int32{0}},
			{ID: topic.ID, Name: "t", Partitions: []int32{0}},
		}
		groups.coord.Share.UpdateInitializedTopics(1, "g", read, nil, func(*kerr.Error) {})
		groups.coord.Committed(1, len(groups.coord.TakeWrites()))
		r, p := kmsg.NewPtrDescribeShareGroupOffsetsRequest(), server.NewPending()
		r.Version, r.Groups = tc.version, []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}
		NewTable(c, groups, nil, c, slog.New(slog.DiscardHandler)).Handle(&server.Request{
			Body: r, Client: fakeAddr("10.0.0.1:1"), Connection: &server.Connection{},
		}, p)
		polltest.Receive(t, "waiting for the response", p.Ready())
		topics := p.Response().(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics
		if len(topics) != 1 {
			t.Fatalf("got topics %+v, want only the existing topic", topics)
		}
		got := topics[0].Partitions[0]
		if got.StartOffset != 3 || got.Lag != tc.lag {
			t.Errorf("%+v: unexpected start offset %d or lag %d", tc, got.StartOffset, got.Lag)
		}
	}
}
