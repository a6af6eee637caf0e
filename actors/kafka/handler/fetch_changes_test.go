package handler

import (
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// soleVoterNode hosts Raft groups that have one replica.
type soleVoterNode struct{ *groupcommit.Writer }

func (soleVoterNode) Send(metadata.NodeID, transport.RaftMessage) bool                  { return true }
func (soleVoterNode) RequestChunks(metadata.NodeID, *raft.ChunkRequest)                 {}
func (soleVoterNode) Flush()                                                            {}
func (soleVoterNode) OnViewChanged(*replica.View)                                       {}
func (soleVoterNode) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}
func (soleVoterNode) RefreshMembers(*replica.Ref, uint64)                               {}
func (soleVoterNode) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, err error)  { panic(err) }

const idleSessionPartitions = 100

// idleSession is a cluster with a fetch session that has reached the end of all partitions of the topic "wide".
// The clock of its session cache is stopped.
type idleSession struct {
	*limitedCluster
	authz.AllowAll
	t         *testing.T
	sessions  *fetchSessions
	store     *memory.Store
	replicas  map[storage.RaftGroupID]*replica.Ref
	now       time.Time
	id, epoch int32
	denied    bool
	lookups   atomic.Int64
}

func (s *idleSession) Replica(g storage.RaftGroupID) *replica.Ref {
	s.lookups.Add(1)
	return s.replicas[g]
}

func (s *idleSession) Authorizer() authz.Authorizer { return s }

func (s *idleSession) Allows(authz.Client, authz.Operation, authz.Resource) bool { return !s.denied }

func newIdleSession(t *testing.T) *idleSession {
	s := &idleSession{
		limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000},
		t:              t,
		store:          memory.New(),
		replicas:       map[storage.RaftGroupID]*replica.Ref{},
		now:            time.Now(),
	}
	s.sessions = newFetchSessions(func() int { return 10 }, s.SessionBytes, func() time.Time { return s.now },
		s.InFlight())
	s.mustSubmit(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: "wide", ID: metadata.TopicID{2},
		Placement: slices.Repeat([][]metadata.NodeID{{1}}, idleSessionPartitions),
	}})
	writer := groupcommit.New(s.store, groupcommit.Options{Fatal: func(err error) { panic(err) }})
	system := actors.NewSystem(actors.Options{
		Logger: slog.New(slog.DiscardHandler),
		Fatal:  func(_ string, cause any, _ []byte) { panic(cause) },
	})
	t.Cleanup(func() {
		system.Shutdown()
		writer.Close()
	})
	for _, p := range s.Image().Topics["wide"].Partitions {
		id := p.Replicas[0].ID
		initial := raft.Bootstrap(p.RaftGroup, id, []storage.ReplicaID{id}, nil)
		if err := s.store.Write([]storage.Append{initial}); err != nil {
			t.Fatal(err)
		}
		ref, err := replica.OpenPartition(replica.Options{
			RaftGroup: p.RaftGroup, Replica: id, Self: 1, Members: replica.Members{{Replica: id, Node: 1}},
			State: initial.State, Store: s.store, Node: soleVoterNode{writer},
			Now: func() int64 { return time.Now().UnixMilli() },
		}, func(a *replica.Actor) (replica.Mailbox, error) {
			address, err := system.Spawn(a.Name(), a)
			return func(m any) { address.Send(m) }, err
		})
		if err != nil {
			t.Fatal(err)
		}
		s.replicas[p.RaftGroup] = ref
	}
	for _, ref := range s.replicas {
		polltest.Until(t, "the replica leads", func() bool { return ref.View().Role == replica.Leader })
	}
	s.fetch(newSessionFetchRequest("wide", 0, idleSessionPartitions))
	s.poll() // starts the watches
	s.poll() // marks the partitions as idle
	return s
}

// fetch sends r as the session's next request, and returns the partitions of the response.
func (s *idleSession) fetch(r *kmsg.FetchRequest) []kmsg.FetchResponseTopicPartition {
	s.t.Helper()
	r.SessionID, r.SessionEpoch = s.id, s.epoch
	response := callHandler[*kmsg.FetchResponse](s.t, s, s.sessions.fetch, r)
	if response.ErrorCode != 0 {
		s.t.Fatal(kerr.ErrorForCode(response.ErrorCode))
	}
	s.id = response.SessionID
	s.epoch++
	if len(response.Topics) == 0 {
		return nil
	}
	return response.Topics[0].Partitions
}

func (s *idleSession) poll() []kmsg.FetchResponseTopicPartition {
	return s.fetch(newSessionFetchRequest("wide", 0, 0))
}

// startAppend appends one record asynchronously.
func (s *idleSession) startAppend(partition int32) *replica.Ref {
	ref := s.replicas[s.Image().Partition("wide", partition).RaftGroup]
	ref.Send(&replica.AppendRequest{
		Batches: batch.Build([]batch.Record{{Value: []byte("v")}}), Epoch: -1, Done: func(replica.AppendResult) {},
	})
	return ref
}

// Each append races with a long poll, which must return it and must not visit the other partitions.
func TestIncrementalFetchReadsOnlyChangedPartitions(t *testing.T) {
	s := newIdleSession(t)
	r := newSessionFetchRequest("wide", 0, 0)
	for i := range int32(3 * idleSessionPartitions) {
		partition := i % idleSessionPartitions
		s.lookups.Store(0)
		s.startAppend(partition)
		r.MinBytes, r.MaxWaitMillis = 1, int32(time.Hour.Milliseconds())
		got := s.fetch(r)
		if len(got) != 1 || got[0].Partition != partition || len(got[0].RecordBatches) == 0 {
			t.Fatalf("got %+v, want the record of partition %d", got, partition)
		}
		if n := s.lookups.Load(); n > 20 {
			t.Fatalf("fetch %d looked up %d replicas, want at most 20", i, n)
		}
		r = newSessionFetchRequest("wide", partition, 1)
		r.Topics[0].Partitions[0].FetchOffset = got[0].HighWatermark
	}
}

func TestIdlePartitionsReportErrors(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*idleSession)
		want   *kerr.Error
	}{
		"revoked access": {func(s *idleSession) {
			s.denied = true
			s.register(s.t, 4) // Like an ACL change, this creates a new image.
		}, kerr.TopicAuthorizationFailed},
		"fenced node": {func(s *idleSession) {
			s.health = map[metadata.NodeID]nodehealth.Status{1: {State: nodehealth.Stale}}
		}, kerr.NotLeaderForPartition},
		"change without a notification": {func(s *idleSession) {
			clear(s.replicas)
			s.now = s.now.Add(idleRecheckInterval)
		}, kerr.NotLeaderForPartition},
	} {
		t.Run(name, func(t *testing.T) {
			s := newIdleSession(t)
			c.change(s)
			if got := s.poll(); len(got) != idleSessionPartitions || got[0].ErrorCode != c.want.Code {
				t.Errorf("got %+v, want %s for every partition", got, c.want.Message)
			}
		})
	}
}

// A client's groups can change on reauthentication, without a new metadata image.
func TestActivatedPartitionIsAuthorized(t *testing.T) {
	s := newIdleSession(t)
	s.denied = true
	s.startAppend(7)
	r := newSessionFetchRequest("wide", 0, 0)
	r.MinBytes, r.MaxWaitMillis = 1, int32(time.Hour.Milliseconds())
	if got := s.fetch(r); len(got) != 1 || got[0].ErrorCode != kerr.TopicAuthorizationFailed.Code {
		t.Errorf("got %+v, want TOPIC_AUTHORIZATION_FAILED", got)
	}
}

func TestRequestActivatesIdlePartition(t *testing.T) {
	s := newIdleSession(t)
	r := newSessionFetchRequest("wide", 7, 1)
	r.Topics[0].Partitions[0].FetchOffset = 1000
	if got := s.fetch(r); len(got) != 1 || got[0].ErrorCode != kerr.OffsetOutOfRange.Code {
		t.Errorf("got %+v, want OFFSET_OUT_OF_RANGE", got)
	}
}

func TestFetchSessionCancelsWatches(t *testing.T) {
	s := newIdleSession(t)
	session := s.sessions.byID[s.id].Value.(*fetchSession)
	forgotten := session.partitions[fetchKey{topic: "wide", partition: 7}]
	ref := s.startAppend(7)
	polltest.Until(t, "the record is committed", func() bool { return ref.View().HighWatermark == 1 })
	r := newSessionFetchRequest("wide", 0, 0)
	r.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "wide", Partitions: []int32{7}}}
	if got := s.fetch(r); len(got) != 0 || forgotten.watched != nil {
		t.Errorf("a forgotten partition is still read or watched: %+v", got)
	}
	if got := callHandler[*kmsg.FetchResponse](t, s, s.sessions.fetch, r); got.ErrorCode == 0 {
		t.Error("a repeated session epoch was accepted")
	}
	s.sessions.close(s.id)
	for key, p := range session.partitions {
		if p.watched != nil {
			t.Fatalf("a closed session watches partition %d", key.partition)
		}
	}
}
