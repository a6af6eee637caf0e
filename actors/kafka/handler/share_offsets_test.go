package handler

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Deleting offsets that do not exist returns Kafka's messages, which kafka-share-groups prints.
func TestDeleteShareGroupOffsetsErrorMessages(t *testing.T) {
	c, groups := &remoteLeaderCluster{
		stubCluster: &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}},
	}, &fakeGroups{coord: group.New(group.Config{}, nil)}
	read := []sharegroup.InitializedTopic{{ID: [16]byte{99}, Name: "deleted", Partitions: []int32{0}}}
	groups.coord.Share.UpdateInitializedTopics(1, "g", read, nil, func(*kerr.Error) {})
	groups.coord.Committed(1, len(groups.coord.TakeWrites()))
	r, p := kmsg.NewPtrDeleteShareGroupOffsetsRequest(), server.NewPending()
	r.GroupID, r.Topics = "g", []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}, {Topic: "nothing"}}
	NewTable(c, groups, nil, c, slog.New(slog.DiscardHandler)).Handle(&server.Request{
		Body: r, Client: fakeAddr("10.0.0.1:1"), Connection: &server.Connection{},
	}, p)
	polltest.Receive(t, "waiting for the response", p.Ready())
	got := p.Response().(*kmsg.DeleteShareGroupOffsetsResponse).Topics
	for i, want := range []string{
		"There is no offset information to delete.", "This server does not host this topic-partition.",
	} {
		if got[i].ErrorCode != kerr.UnknownTopicOrPartition.Code || *got[i].ErrorMessage != want {
			t.Errorf("%s: %d, %q, want %q", got[i].Topic, got[i].ErrorCode, *got[i].ErrorMessage, want)
		}
	}
}
