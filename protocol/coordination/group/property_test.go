package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// TestClassicGroupInvariants runs random member and admin operations with slow writes, failed
// writes and failovers. It checks that:
//   - every request receives exactly one response;
//   - each generation has one leader and one assignment per member;
//   - each instance ID has one member;
//   - acknowledged commits survive until deletion or expiration, and acknowledged deletions are
//     permanent;
//   - replay always reproduces the live state, and memory accounting is exact.
func TestClassicGroupInvariants(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		w := &classicModel{
			t:        t,
			script:   newScript(),
			leaders:  map[int32]string{},
			assigned: map[string]string{},
			offsets:  map[string]*ackedCommit{},
		}
		w.config.Offsets.RetentionMS = fixedMillis(30_000)
		w.config.Classic.InitialRebalanceDelayMS = rapid.SampledFrom([]int64{0, 1000}).Draw(t, "delay")
		w.coordinator = New(w.config, w.newID)
		for i := range 4 {
			p := &modelMember{index: i, generation: -1}
			if i%2 == 1 {
				instance := fmt.Sprint("static", i)
				p.instance = &instance
			}
			w.members = append(w.members, p)
		}
		t.Repeat(map[string]func(*rapid.T){
			"join":        func(t *rapid.T) { w.join(w.drawMember(t), rapid.Int16Range(3, 9).Draw(t, "version")) },
			"impersonate": func(t *rapid.T) { w.impersonateInstance(w.drawMember(t)) },
			"sync":        func(t *rapid.T) { w.sync(w.drawMember(t)) },
			"heartbeat":   func(t *rapid.T) { w.sendHeartbeat(w.drawMember(t)) },
			"leave":       func(t *rapid.T) { w.leave(w.drawMember(t)) },
			"commit":      func(t *rapid.T) { w.commit(w.drawMember(t), w.drawTopic(t)) },
			"alone":       func(t *rapid.T) { w.commit(&modelMember{index: 9, generation: -1}, w.drawTopic(t)) },
			"delete":      func(*rapid.T) { w.deleteGroup() },
			"drop":        func(t *rapid.T) { w.deleteOffset(w.drawTopic(t)) },
			"expire":      func(*rapid.T) { w.applyRetention() },
			"read-only":   func(t *rapid.T) { w.coordinator.SetReadOnly(rapid.Bool().Draw(t, "read-only")) },
			"forget": func(t *rapid.T) {
				p := w.drawMember(t)
				p.id, p.generation, p.leader = "", -1, false
			},
			"wait": func(t *rapid.T) {
				w.advanceTime(rapid.Int64Range(1, 8000).Draw(t, "ms"))
				w.flushWrites()
			},
			"hold": func(*rapid.T) { w.holdWrites = true },
			"write": func(*rapid.T) {
				w.holdWrites = false
				w.finishWrites(nil)
				w.flushWrites()
			},
			"fail": func(*rapid.T) {
				w.finishWrites(protocol.Errorf(kerr.RequestTimedOut, "injected failure"))
				w.flushWrites()
			},
			"move": func(*rapid.T) { w.restart() },
			"":     func(*rapid.T) { w.check() },
		})
		w.holdWrites = false
		w.finishWrites(nil)
		w.flushWrites()
		w.advanceTime(200_000) // exceeds every session and rebalance timeout
		w.flushWrites()
		if w.unanswered != 0 {
			t.Fatalf("%d requests received no response", w.unanswered)
		}
	})
}

// modelMember models the client-side state of a classic member.
type modelMember struct {
	index      int
	id         string
	instance   *string
	generation int32
	leader     bool
}

// ackedCommit is the last acknowledged commit for a topic. Offset -1 means no commit.
type ackedCommit struct {
	offset, commitTime int64
	mayBeExpired       bool // retention may have deleted it
}

type classicModel struct {
	*script
	t          *rapid.T
	members    []*modelMember
	leaders    map[int32]string  // by generation
	assigned   map[string]string // by generation and member
	offsets    map[string]*ackedCommit
	next       int64 // counter for unique offsets and assignments
	unanswered int   // number of outstanding requests
}

func (cm *classicModel) drawMember(t *rapid.T) *modelMember {
	return rapid.SampledFrom(cm.members).Draw(t, "member")
}

// expectOneResponse wraps reply to check that it is called exactly once.
func (cm *classicModel) expectOneResponse(request string, reply coordination.Reply) coordination.Reply {
	cm.unanswered++
	called := false
	return func(r kmsg.Response) {
		if called {
			cm.t.Fatalf("%s received two responses", request)
		}
		called = true
		cm.unanswered--
		reply(r)
	}
}

func (cm *classicModel) join(p *modelMember, version int16) {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis, r.ProtocolType =
		version, "g", p.id, 10_000, 20_000, "consumer"
	if version >= 5 {
		r.InstanceID = p.instance
	}
	rp := kmsg.NewJoinGroupRequestProtocol()
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Topics = []string{"t"}
	rp.Name, rp.Metadata = "range", subscription.AppendTo(nil)
	r.Protocols = append(r.Protocols, rp)
	cm.coordinator.Classic.Join(cm.now, member.Client{ID: fmt.Sprint("player", p.index), Host: "/host"}, r,
		cm.expectOneResponse("a join", func(resp kmsg.Response) {
			o := resp.(*kmsg.JoinGroupResponse)
			switch code := kerr.ErrorForCode(o.ErrorCode); code {
			case nil:
				p.id, p.generation, p.leader = o.MemberID, o.Generation, o.LeaderID == o.MemberID
				if p.leader && !o.SkipAssignment {
					cm.checkSingleLeader(o)
				}
			case kerr.MemberIDRequired:
				p.id = o.MemberID
			case kerr.UnknownMemberID, kerr.FencedInstanceID:
				p.id, p.generation = "", -1
			}
		}))
	cm.flushWrites()
}

// impersonateInstance obtains a pending member ID and joins with the victim's instance ID. It then
// leaves, to avoid blocking the rebalance.
func (cm *classicModel) impersonateInstance(victim *modelMember) {
	p := &modelMember{index: 9, generation: -1}
	cm.join(p, 9)
	id := p.id
	p.instance = victim.instance
	cm.join(p, 9)
	cm.check()
	cm.leave(&modelMember{id: id})
}

// checkSingleLeader checks that a generation has one leader, allowing for a static leader's change
// of member ID.
func (cm *classicModel) checkSingleLeader(o *kmsg.JoinGroupResponse) {
	key := o.Generation
	before, known := cm.leaders[key]
	cm.leaders[key] = o.MemberID
	if !known || before == o.MemberID {
		return
	}
	for _, m := range o.Members {
		if m.MemberID == o.MemberID && m.InstanceID != nil {
			return
		}
		if m.MemberID == before {
			cm.t.Fatalf("generation %d has two leaders: %s and %s", key, before, o.MemberID)
		}
	}
}

func (cm *classicModel) sync(p *modelMember) {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version, r.Group, r.MemberID, r.Generation, r.InstanceID = 5, "g", p.id, p.generation, p.instance
	if p.leader {
		cm.next++
		for _, other := range cm.members {
			a := kmsg.NewSyncGroupRequestGroupAssignment()
			a.MemberID, a.MemberAssignment = other.id, fmt.Append(nil, p.generation, "/", cm.next)
			r.GroupAssignment = append(r.GroupAssignment, a)
		}
	}
	generation := p.generation
	cm.coordinator.Classic.Sync(cm.now, r, cm.expectOneResponse("a sync", func(resp kmsg.Response) {
		o := resp.(*kmsg.SyncGroupResponse)
		if o.ErrorCode != 0 || len(o.MemberAssignment) == 0 {
			return
		}
		key := fmt.Sprint(cm.incarnation, " ", generation, " ", r.MemberID)
		if before, ok := cm.assigned[key]; ok && before != string(o.MemberAssignment) {
			cm.t.Fatalf("member %s has two assignments in generation %d: %s and %s",
				r.MemberID, generation, before, o.MemberAssignment)
		}
		cm.assigned[key] = string(o.MemberAssignment)
	}))
	cm.flushWrites()
}

func (cm *classicModel) sendHeartbeat(p *modelMember) {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.Generation, r.InstanceID = 4, "g", p.id, p.generation, p.instance
	cm.coordinator.Classic.Heartbeat(cm.now, r, cm.expectOneResponse("a heartbeat", func(kmsg.Response) {}))
	cm.flushWrites()
}

func (cm *classicModel) leave(p *modelMember) {
	r := kmsg.NewPtrLeaveGroupRequest()
	m := kmsg.NewLeaveGroupRequestMember()
	r.Version, r.Group, m.MemberID, m.InstanceID = 5, "g", p.id, p.instance
	r.Members = append(r.Members, m)
	cm.coordinator.Classic.Leave(cm.now, r, cm.expectOneResponse("a leave", func(kmsg.Response) {}))
	p.id, p.generation, p.leader = "", -1, false
	cm.flushWrites()
}

func (cm *classicModel) commit(p *modelMember, topic string) {
	cm.next++
	offset, now := cm.next, cm.now
	r := newCommitRequest(p.id, p.generation, topic, 0, offset)
	r.InstanceID = p.instance
	cm.coordinator.Commit(cm.now, r, cm.script.lookupTopic, cm.expectOneResponse("a commit", func(resp kmsg.Response) {
		if resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0 {
			cm.offsets[topic] = &ackedCommit{offset: offset, commitTime: now}
		}
	}))
	cm.flushWrites()
}

var commitTopics = []string{"t", "u"} // members subscribe only to t

func (cm *classicModel) drawTopic(t *rapid.T) string {
	return rapid.SampledFrom(commitTopics).Draw(t, "topic")
}

// deleteGroup deletes the group and resets the model on success.
func (cm *classicModel) deleteGroup() {
	reply := cm.expectOneResponse("a deletion", func(kmsg.Response) {})
	cm.coordinator.Delete("g", func(err *kerr.Error) {
		reply(nil)
		if err == nil {
			clear(cm.offsets)
			clear(cm.leaders) // a recreated group restarts its generations
			clear(cm.assigned)
		}
	})
	cm.flushWrites()
}

// deleteOffset sends OffsetDelete for topic.
func (cm *classicModel) deleteOffset(topic string) {
	r := kmsg.NewPtrOffsetDeleteRequest()
	t := kmsg.NewOffsetDeleteRequestTopic()
	t.Topic, t.Partitions = topic, []kmsg.OffsetDeleteRequestTopicPartition{{}}
	r.Group, r.Topics = "g", append(r.Topics, t)
	cm.coordinator.DeleteOffsets(r, cm.lookupTopic, cm.expectOneResponse("offset deletion", func(resp kmsg.Response) {
		if o := resp.(*kmsg.OffsetDeleteResponse); o.ErrorCode == 0 && o.Topics[0].Partitions[0].ErrorCode == 0 {
			delete(cm.offsets, topic)
		}
	}))
	cm.flushWrites()
}

// applyRetention runs retention and marks the commits that it may have deleted.
func (cm *classicModel) applyRetention() {
	cm.coordinator.ApplyRetention(cm.now)
	cm.flushWrites()
	now := cm.now
	cm.coordinator.AfterCommit("g", func(*kerr.Error) {
		for _, c := range cm.offsets {
			c.mayBeExpired = c.mayBeExpired || c.commitTime+cm.config.Offsets.RetentionMS() < now
		}
	})
}

func (cm *classicModel) check() {
	for _, topic := range commitTopics {
		cm.checkOffset(topic)
	}
	cm.coordinator.NextDeadline()
	if err := cm.checkReplay(); err != nil {
		cm.t.Fatal(err)
	}
}

func (cm *classicModel) checkOffset(topic string) {
	got := cm.coordinator.Fetch("g", topic, cm.topicID(topic), []int32{0})[0].Offset
	cm.coordinator.AfterCommit("g", func(err *kerr.Error) {
		want := &ackedCommit{offset: -1}
		if c := cm.offsets[topic]; c != nil {
			want = c
		}
		if err == nil && got != want.offset && !(got == -1 && want.mayBeExpired) {
			cm.t.Fatalf("topic %s: got offset %d, want last acknowledged offset %d", topic, got, want.offset)
		}
	})
}
