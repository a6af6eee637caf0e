package handler

import (
	"log/slog"
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	sharegroup "github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// multiUserCluster is a fake cluster with one group whose members have different principals.
type multiUserCluster struct {
	*stubCluster
	t     *testing.T
	table *Table
	// denied selects the operations to deny. All other operations are allowed.
	denied func(by authz.Client, o authz.Operation, to authz.Resource) bool
}

func (c *multiUserCluster) Authorizer() authz.Authorizer { return c }

func (c *multiUserCluster) Allows(by authz.Client, o authz.Operation, to authz.Resource) bool {
	return !c.denied(by, o, to)
}

func (c *multiUserCluster) AllowsAny(authz.Client, authz.Operation, authz.Kind) bool { return true }

func newMultiUserCluster(t *testing.T) *multiUserCluster {
	a := &multiUserCluster{stubCluster: &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}}, t: t}
	config := group.Config{
		Streams: streams.Config{MaxSize: 9},
		Share:   sharegroup.Config{MaxSize: 9, AssignmentInterval: member.FixedInterval(1000)},
	}
	coord := group.New(config, func() string { return "" })
	a.table = NewTable(a, &serialCoordinator{fakeGroups: fakeGroups{coord: coord}}, nil, noopShares{},
		slog.New(slog.DiscardHandler))
	return a
}

func (c *multiUserCluster) sendAs(from authz.Client, r kmsg.Request) kmsg.Response {
	p, by := server.NewPending(), &server.Connection{Closed: c.t.Context().Done(), Values: map[string]any{}}
	c.table.Handle(&server.Request{Body: r, Client: fakeAddr(from.Host.String() + ":1"), From: from, Connection: by}, p)
	<-p.Ready()
	return p.Response()
}

// streamsMember simulates a Kafka Streams client. It sends its topology only when joining, and
// rejoins after being fenced.
type streamsMember struct {
	cluster       *multiUserCluster
	from          authz.Client
	id            string
	topology      *topology.Topology
	epoch         int32
	endpointEpoch int32 // last received EndpointInformationEpoch
}

func (c *multiUserCluster) newStreamsMember(
	from authz.Client, id string, epoch int32, source string, changelogs ...string,
) *streamsMember {
	s := topology.Subtopology{SubtopologyID: "0", SourceTopics: []string{source}}
	for _, name := range changelogs {
		s.StateChangelogTopics = append(s.StateChangelogTopics, kmsg.TopicInfo{Topic: name})
	}
	return &streamsMember{
		cluster:  c,
		from:     from,
		id:       id,
		topology: &topology.Topology{Epoch: epoch, Subtopologies: []topology.Subtopology{s}},
	}
}

func (m *streamsMember) heartbeat() *kmsg.StreamsGroupHeartbeatResponse {
	m.cluster.t.Helper()
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if r.Group, r.MemberID, r.MemberEpoch = "g", m.id, m.epoch; m.epoch == 0 {
		r.Topology, r.RebalanceTimeoutMillis, r.ProcessID = m.topology, 60_000, &m.id
		r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: m.id, Port: 1}
	}
	r.EndpointInformationEpoch = m.endpointEpoch
	out := m.cluster.sendAs(m.from, r).(*kmsg.StreamsGroupHeartbeatResponse)
	m.endpointEpoch = out.EndpointInformationEpoch
	if m.epoch = out.MemberEpoch; out.ErrorCode != 0 && out.ErrorCode != kerr.FencedMemberEpoch.Code {
		m.cluster.t.Fatalf("heartbeat of %s failed: %v", m.id, kerr.ErrorForCode(out.ErrorCode))
	}
	return out
}

func userAt(name, host string) authz.Client {
	return authz.Client{Principal: authz.Principal{Type: "User", Name: name}, Host: netip.MustParseAddr(host)}
}

var owner, intruder = userAt("owner", "10.0.0.1"), userAt("intruder", "10.0.0.1")

// A client without Create permission must not be able to create topics through another member's
// heartbeat. Member IDs are not secret, and ACLs can distinguish one user's clients by host.
func TestStreamsTopicsCreatedOnlyByTopologySender(t *testing.T) {
	for name, by := range map[string]struct {
		from  authz.Client
		id    string
		epoch int32
	}{
		"a newer topology":                  {intruder, "other", 1},
		"same member ID":                    {intruder, "own", 1},
		"same member ID and topology epoch": {intruder, "own", 0},
		"same user on another host":         {userAt("owner", "10.0.0.2"), "own", 1},
	} {
		t.Run(name, func(t *testing.T) {
			a := newMultiUserCluster(t)
			a.denied = func(c authz.Client, o authz.Operation, _ authz.Resource) bool {
				return o == authz.Create && c != owner
			}
			ownerMember := a.newStreamsMember(owner, "own", 0, "t")
			ownerMember.heartbeat()
			a.newStreamsMember(by.from, by.id, by.epoch, "t", "payments").heartbeat()
			for range 3 {
				ownerMember.heartbeat()
			}
			if a.Image().Topics["payments"] != nil {
				t.Error("the owner's heartbeat created a topic from another client's topology")
			}
			if ownerMember.epoch == 0 {
				t.Error("the owner is fenced repeatedly")
			}
		})
	}
}

// If topic creation fails on join, a later heartbeat retries it and the member stays in the group.
func TestStreamsTopicCreationRetried(t *testing.T) {
	a, allowed := newMultiUserCluster(t), false
	a.denied = func(_ authz.Client, o authz.Operation, _ authz.Resource) bool { return o == authz.Create && !allowed }
	ownerMember := a.newStreamsMember(owner, "own", 0, "t", "counts")
	if ownerMember.heartbeat(); a.Image().Topics["counts"] != nil {
		t.Fatal("topic was created without Create permission")
	}
	allowed = true
	if out := ownerMember.heartbeat(); out.ErrorCode != 0 || a.Image().Topics["counts"] == nil {
		t.Errorf("topic creation was not retried successfully: response %+v", out)
	}
}
