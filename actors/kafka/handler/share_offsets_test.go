package handler

import (
	"log/slog"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/group/share"
)

// Who has a share group forget topics that it has not read is told so in Kafka's words, which
// kafka-share-groups prints.
func TestWhyNoShareOffsetsAreDeleted(t *testing.T) {
	c, groups := &afar{guarded: &guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}}, &coordinated{core: group.New(group.Config{}, nil)}
	read := []sharegroup.InitializedTopic{{ID: [16]byte{99}, Name: "deleted", Partitions: []int32{0}}}
	groups.core.Share.UpdateInitializedTopics(1, "g", read, nil, func(*kerr.Error) {})
	groups.core.Committed(1, len(groups.core.TakeWrites()))
	r, p := kmsg.NewPtrDeleteShareGroupOffsetsRequest(), server.NewPending()
	r.GroupID, r.Topics = "g", []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}, {Topic: "nothing"}}
	NewTable(c, groups, nil, c, slog.New(slog.DiscardHandler)).Handle(&server.Request{Body: r, Client: sender("10.0.0.1:1"), Connection: &server.Connection{}}, p)
	select {
	case <-p.Ready():
	case <-time.After(time.Minute):
		t.Fatal("no answer within a minute")
	}
	got := p.Response().(*kmsg.DeleteShareGroupOffsetsResponse).Topics
	for i, want := range []string{"There is no offset information to delete.", "This server does not host this topic-partition."} {
		if got[i].ErrorCode != kerr.UnknownTopicOrPartition.Code || *got[i].ErrorMessage != want {
			t.Errorf("%s: %d, %q, want %q", got[i].Topic, got[i].ErrorCode, *got[i].ErrorMessage, want)
		}
	}
}
