package handler

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/storage"
)

// afar is a cluster that has no replica here of what a share group reads.
type afar struct {
	*guarded
	unshared
	ends map[storage.RaftGroupID]int64 // what leaders say
}

func (a *afar) HighWatermarks(context.Context, []storage.RaftGroupID) map[storage.RaftGroupID]int64 {
	return a.ends
}

func (a *afar) ExecuteStateCommand(_ sharestate.Command, done sharestate.Outcome) {
	done(sharestate.State{Saved: sharedelivery.Saved{Start: 3, Done: 2}}, nil)
}

// The lag of a share group is known wherever its coordinator is, if the partition's leader tells.
func TestLagOfShareGroupsFromAfar(t *testing.T) {
	for _, one := range []struct {
		version int16
		known   bool
		lag     int64
	}{{1, true, 5}, {1, false, -1}, {0, true, -1}} {
		c, groups := &afar{guarded: &guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}}, &coordinated{core: group.New(group.Config{}, nil)}
		topic := c.Image().Topics["t"]
		if one.known {
			c.ends = map[storage.RaftGroupID]int64{topic.Partitions[0].RaftGroup: 10}
		}
		read := []sharegroup.InitializedTopic{{ID: [16]byte{99}, Name: "deleted", Partitions: []int32{0}}, {ID: topic.ID, Name: "t", Partitions: []int32{0}}}
		groups.core.Share.UpdateInitializedTopics(1, "g", read, nil, func(*kerr.Error) {})
		groups.core.Committed(1, len(groups.core.TakeWrites()))
		r, p := kmsg.NewPtrDescribeShareGroupOffsetsRequest(), server.NewPending()
		r.Version, r.Groups = one.version, []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "g"}}
		NewTable(c, groups, nil, c, slog.New(slog.DiscardHandler)).Handle(&server.Request{Body: r, Client: sender("10.0.0.1:1"), Connection: &server.Connection{}}, p)
		select {
		case <-p.Ready():
		case <-time.After(time.Minute):
			t.Fatal("no answer within a minute")
		}
		topics := p.Response().(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics
		if len(topics) != 1 {
			t.Fatalf("it tells of %+v, and one of two topics is there", topics)
		}
		is := topics[0].Partitions[0]
		if is.StartOffset != 3 || is.Lag != one.lag {
			t.Errorf("%+v: it begins at %d, and its lag is %d", one, is.StartOffset, is.Lag)
		}
	}
}
