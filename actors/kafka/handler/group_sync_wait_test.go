package handler

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// syncGroupHandler serves SyncGroup requests, and returns an empty response to all other requests.
type syncGroupHandler struct {
	server.Handler
	mu      sync.Mutex
	groups  singleCoordinator
	handled int
}

func (*syncGroupHandler) Supports(int16, int16) bool { return true }
func (*syncGroupHandler) IsLongPoll(int16) bool      { return false }

func (s *syncGroupHandler) Handle(r *server.Request, p *server.Pending) {
	if _, ok := r.Body.(*kmsg.SyncGroupRequest); !ok {
		p.Resolve(r.Body.ResponseKind())
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	syncGroup(&Call{Request: r, Cluster: &fakeCluster{}, groups: s.groups, pending: p})
	s.handled++
}

func (s *syncGroupHandler) handledCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.handled
}

// newFollowerSyncRequest creates a group with two members and returns the non-leader's SyncGroup
// request.
func newFollowerSyncRequest(coord *group.Coordinator, id string) *kmsg.SyncGroupRequest {
	join := func(memberID string) *kmsg.JoinGroupResponse {
		r, out := kmsg.NewPtrJoinGroupRequest(), &kmsg.JoinGroupResponse{}
		r.Version, r.Group, r.MemberID, r.SessionTimeoutMillis, r.ProtocolType = 3, id, memberID, 60_000, "consumer"
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		coord.Classic.Join(1, member.Client{}, r, func(r kmsg.Response) { *out = *r.(*kmsg.JoinGroupResponse) })
		return out
	}
	leader, other := join(""), join("")
	join(leader.MemberID)
	r := kmsg.NewPtrSyncGroupRequest()
	r.Group, r.MemberID, r.Generation = id, other.MemberID, other.Generation
	return r
}

// Large SyncGroup requests that wait for the group leader must not block other requests.
func TestWaitingSyncGroupReleasesRequestMemory(t *testing.T) {
	const memoryLimit = 1 << 20
	ids := 0
	coord := group.New(group.Config{Classic: classic.Config{MaxSessionTimeoutMS: 60_000, MaxSize: 10}}, func() string {
		ids++
		return fmt.Sprint(ids)
	})
	members := &syncGroupHandler{groups: singleCoordinator{coord: coord}}
	s, err := server.Listen(server.Options{
		Listeners: []server.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}}, Handler: members,
		Logger: slog.New(slog.DiscardHandler), InFlightBytes: memoryLimit, CloseGrace: time.Millisecond,
		StallTimeout: time.Hour, // must not be what releases the memory
	})
	if err != nil {
		t.Fatal(err)
	}
	requests := []kmsg.Request{newFollowerSyncRequest(coord, "a"), newFollowerSyncRequest(coord, "b")}
	s.Start()
	defer s.Close()
	send := func(r kmsg.Request, version int16) net.Conn {
		c, err := net.Dial("tcp", s.Addresses()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(polltest.Deadline())
		r.SetVersion(version)
		if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, r, 1)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	for i, r := range requests {
		r.(*kmsg.SyncGroupRequest).GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{
			{MemberAssignment: make([]byte, memoryLimit)},
		}
		send(r, 2)
		polltest.Until(t, "the SyncGroup request is handled", func() bool { return members.handledCount() > i })
	}
	produce, topic, partition :=
		kmsg.NewPtrProduceRequest(), kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	partition.Records = make([]byte, memoryLimit)
	topic.Partitions = append(topic.Partitions, partition)
	produce.Topics = append(produce.Topics, topic)
	if _, err := io.ReadFull(send(produce, 9), make([]byte, 8)); err != nil {
		t.Errorf("Produce failed while SyncGroup requests were waiting: %v", err)
	}
}
