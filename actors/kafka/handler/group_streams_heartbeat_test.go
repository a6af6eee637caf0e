package handler

import (
	"log/slog"
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/member"
	sharegroup "github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/group/streams"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// application is a cluster with one group, whose members are of several users.
type application struct {
	*guarded
	t     *testing.T
	table *Table
	// denied is what users may not do; all else they may
	denied func(by authz.Client, o authz.Operation, to authz.Resource) bool
}

func (a *application) Authorizer() authz.Authorizer { return a }

func (a *application) Allows(by authz.Client, o authz.Operation, to authz.Resource) bool {
	return !a.denied(by, o, to)
}

func (a *application) AllowsAny(authz.Client, authz.Operation, authz.Kind) bool { return true }

func newApplication(t *testing.T) *application {
	a := &application{guarded: &guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}, t: t}
	config := group.Config{Streams: streams.Config{MaxSize: 9}, Share: sharegroup.Config{MaxSize: 9, AssignmentInterval: member.FixedInterval(1000)}}
	coord := group.New(config, func() string { return "" })
	a.table = NewTable(a, &turns{coordinated: coordinated{core: coord}}, nil, unshared{}, slog.New(slog.DiscardHandler))
	return a
}

func (a *application) ask(from authz.Client, r kmsg.Request) kmsg.Response {
	p, by := server.NewPending(), &server.Connection{Closed: a.t.Context().Done(), Values: map[string]any{}}
	a.table.Handle(&server.Request{Body: r, Client: sender(from.Host.String() + ":1"), From: from, Connection: by}, p)
	<-p.Ready()
	return p.Response()
}

// instance is a member of the application. As Kafka Streams it says its topology when it joins
// only, and joins again when it is fenced.
type instance struct {
	of    *application
	from  authz.Client
	id    string
	does  *topology.Topology
	epoch int32
	where int32 // the epoch of the endpoints that it knows
}

func (a *application) instance(from authz.Client, id string, epoch int32, source string, changelogs ...string) *instance {
	s := topology.Subtopology{SubtopologyID: "0", SourceTopics: []string{source}}
	for _, name := range changelogs {
		s.StateChangelogTopics = append(s.StateChangelogTopics, kmsg.TopicInfo{Topic: name})
	}
	return &instance{of: a, from: from, id: id, does: &topology.Topology{Epoch: epoch, Subtopologies: []topology.Subtopology{s}}}
}

func (i *instance) beat() *kmsg.StreamsGroupHeartbeatResponse {
	i.of.t.Helper()
	r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if r.Group, r.MemberID, r.MemberEpoch = "g", i.id, i.epoch; i.epoch == 0 {
		r.Topology, r.RebalanceTimeoutMillis, r.ProcessID = i.does, 60_000, &i.id
		r.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: i.id, Port: 1}
	}
	r.EndpointInformationEpoch = i.where
	out := i.of.ask(i.from, r).(*kmsg.StreamsGroupHeartbeatResponse)
	i.where = out.EndpointInformationEpoch
	if i.epoch = out.MemberEpoch; out.ErrorCode != 0 && out.ErrorCode != kerr.FencedMemberEpoch.Code {
		i.of.t.Fatalf("%s is answered by %v", i.id, kerr.ErrorForCode(out.ErrorCode))
	}
	return out
}

func userAt(name, host string) authz.Client {
	return authz.Client{Principal: authz.Principal{Type: "User", Name: name}, Host: netip.MustParseAddr(host)}
}

var owner, intruder = userAt("owner", "10.0.0.1"), userAt("intruder", "10.0.0.1")

// Who may create no topic has none created by another member's heartbeat. Members' ids are no
// secret, and ACLs may tell the clients of one user apart by their hosts.
func TestTopicsAreCreatedByWhoSentTheirTopology(t *testing.T) {
	for name, by := range map[string]struct {
		from  authz.Client
		id    string
		epoch int32
	}{
		"a newer topology":               {intruder, "other", 1},
		"under the owner's id":           {intruder, "own", 1},
		"under its id, and of its epoch": {intruder, "own", 0},
		"as its user, from elsewhere":    {userAt("owner", "10.0.0.2"), "own", 1},
	} {
		t.Run(name, func(t *testing.T) {
			a := newApplication(t)
			a.denied = func(c authz.Client, o authz.Operation, _ authz.Resource) bool {
				return o == authz.Create && c != owner
			}
			own := a.instance(owner, "own", 0, "t")
			own.beat()
			a.instance(by.from, by.id, by.epoch, "t", "payments").beat()
			for range 3 {
				own.beat()
			}
			if a.Image().Topics["payments"] != nil {
				t.Error("the owner's heartbeat has created a topic that it never named")
			}
			if own.epoch == 0 {
				t.Error("the owner is fenced again and again")
			}
		})
	}
}

// What could not be created when a member joined is created later, and the member stays.
func TestACreationIsTriedAgain(t *testing.T) {
	a, may := newApplication(t), false
	a.denied = func(_ authz.Client, o authz.Operation, _ authz.Resource) bool { return o == authz.Create && !may }
	own := a.instance(owner, "own", 0, "t", "counts")
	if own.beat(); a.Image().Topics["counts"] != nil {
		t.Fatal("a topic is created by who may not")
	}
	may = true
	if out := own.beat(); out.ErrorCode != 0 || a.Image().Topics["counts"] == nil {
		t.Errorf("the topic is not created, and its member is told %+v", out)
	}
}
