package sim

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// reconnectingMember is a group member that, like the Java client, retains its ID and generation
// across coordinator changes.
type reconnectingMember struct {
	*clients.Client
	id          string
	generation  int32 // -1 if the member must rejoin
	coordinator metadata.NodeID
	commits     int // acknowledged
}

func (rm *reconnectingMember) runLoop() {
	rm.generation = -1
	for !rm.World.Stopping {
		if rm.findCoordinator() && (rm.generation >= 0 || rm.join()) {
			for rm.commit() && rm.heartbeat() {
				rm.Wait(500 * time.Millisecond)
			}
		}
		rm.Wait(100 * time.Millisecond)
	}
}

func (rm *reconnectingMember) findCoordinator() bool {
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.Version, r.CoordinatorKey = 3, "patients"
	resp, err := rm.Request(rm.RandomNode(), r)
	if err != nil || resp.(*kmsg.FindCoordinatorResponse).ErrorCode != 0 {
		return false
	}
	rm.coordinator = metadata.NodeID(resp.(*kmsg.FindCoordinatorResponse).NodeID)
	return true
}

// handleErrorCode resets the member state as code requires, and reports whether the request
// succeeded.
func (rm *reconnectingMember) handleErrorCode(code int16) bool {
	switch kerr.ErrorForCode(code) {
	case nil:
		return true
	case kerr.UnknownMemberID:
		rm.id, rm.generation = "", -1
	case kerr.IllegalGeneration, kerr.RebalanceInProgress:
		rm.generation = -1
	}
	return false
}

func (rm *reconnectingMember) join() bool {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis =
		5, "patients", rm.id, "consumer", 45_000, 300_000
	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name = "range"
	r.Protocols = append(r.Protocols, protocol)
	resp, err := rm.Await(rm.Send(rm.coordinator, r), 305*time.Second)
	if err != nil {
		return false
	}
	a := resp.(*kmsg.JoinGroupResponse)
	if a.ErrorCode == kerr.MemberIDRequired.Code {
		rm.id = a.MemberID
		return rm.join()
	}
	if !rm.handleErrorCode(a.ErrorCode) {
		return false
	}
	rm.id = a.MemberID
	s := kmsg.NewPtrSyncGroupRequest()
	s.Version, s.Group, s.MemberID, s.Generation = 3, "patients", rm.id, a.Generation
	for _, m := range a.Members {
		assignment := kmsg.NewSyncGroupRequestGroupAssignment()
		assignment.MemberID, assignment.MemberAssignment = m.MemberID, []byte("all")
		s.GroupAssignment = append(s.GroupAssignment, assignment)
	}
	resp, err = rm.Await(rm.Send(rm.coordinator, s), 305*time.Second)
	if err != nil || !rm.handleErrorCode(resp.(*kmsg.SyncGroupResponse).ErrorCode) {
		return false
	}
	rm.generation = a.Generation
	return true
}

func (rm *reconnectingMember) commit() bool {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation, r.MemberID = 7, "patients", rm.generation, rm.id
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic, t.Partitions =
		clients.MainTopic, []kmsg.OffsetCommitRequestTopicPartition{kmsg.NewOffsetCommitRequestTopicPartition()}
	r.Topics = append(r.Topics, t)
	resp, err := rm.Request(rm.coordinator, r)
	if err != nil || !rm.handleErrorCode(resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode) {
		return false
	}
	rm.commits++
	return true
}

func (rm *reconnectingMember) heartbeat() bool {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version, r.Group, r.Generation, r.MemberID = 3, "patients", rm.generation, rm.id
	resp, err := rm.Request(rm.coordinator, r)
	return err == nil && rm.handleErrorCode(resp.(*kmsg.HeartbeatResponse).ErrorCode)
}

// A node is killed every three seconds, so coordinators are short-lived. All members, including a
// late joiner, must still join and commit.
func TestGroupProgressDuringRepeatedFailover(t *testing.T) {
	longtest.Require(t)
	for seed := range uint64(3) {
		r := run(world.Options{Seed: seed, Scenario: "basic", Exclude: allClientIndexes()},
			func(w *simulation) []Fault {
				w.Settings = map[string]string{"group.initial.rebalance.delay.ms": "3000"}
				w.TimeScale = 1
				w.startCluster()
				w.Run(world.Instant(15 * time.Second))
				members := make([]*reconnectingMember, 3)
				addMember := func(i int) {
					w.Spawn("patient", func(c *clients.Client) {
						members[i] = &reconnectingMember{Client: c}
						members[i].runLoop()
					})
				}
				addMember(0)
				addMember(1)
				for i := range 100 {
					if i == 40 {
						addMember(2)
					}
					m := w.Machines[w.NodeIDs[i%len(w.NodeIDs)]]
					w.Crash(m, world.KeepUnsyncedPrefix, "killed")
					w.After(time.Second, func() { w.Start(m) })
					w.Run(w.Now.Plus(3 * time.Second))
				}
				for i, p := range members {
					if p.commits < 100 {
						t.Errorf("seed %d: member %d made %d commits in five minutes, want at least 100",
							seed, i, p.commits)
					}
				}
				return nil
			})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}

// The first request to a long-established coordinator must not be treated as a failover.
func TestInitialRebalanceDelayOnIdleCoordinator(t *testing.T) {
	r := run(world.Options{Seed: 1, Scenario: "basic", Exclude: allClientIndexes()}, func(w *simulation) []Fault {
		w.Settings = map[string]string{
			"group.initial.rebalance.delay.ms":    "3000",
			"offsets.retention.check.interval.ms": "600000", // retention also loads coordinators
		}
		w.TimeScale = 1
		w.startCluster()
		w.Run(world.Instant(15 * time.Second))
		var joined, delayed bool
		w.Spawn("member", func(c *clients.Client) {
			m := &reconnectingMember{Client: c}
			for !m.findCoordinator() { // creates the offsets topic
				m.Wait(100 * time.Millisecond)
			}
			m.Wait(15 * time.Second)
			earliest := w.Now.Plus(2500 * time.Millisecond)
			joined = m.findCoordinator() && m.join()
			delayed = w.Now >= earliest
		})
		w.RunInProcess(w.Clients, func() {}) // start the member
		w.Run(w.Now.Plus(25 * time.Second))
		if !joined || !delayed {
			t.Errorf("got joined=%t and delayed=%t, want both", joined, delayed)
		}
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}
