package group

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// TestConsumerGroupsKeepTheirPromises lets members of the consumer protocol join, fall silent, lose
// answers, come back and leave, while topics grow and go and the coordinator moves, and holds it
// to:
//   - a partition has one owner: who is told to read it reads it alone, until it said that it
//     stopped, left, or was removed;
//   - who was removed, or has not had a partition since its epoch, commits nothing for it;
//   - at every moment the next coordinator would know what this one does;
//   - once calm, everything is read by somebody, evenly.
func TestConsumerGroupsKeepTheirPromises(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &consumerWorld{t: t, script: newScript()}
		w.config.Consumer.AssignmentInterval = member.Every(rapid.SampledFrom([]int64{0, 1000}).Draw(t, "interval"))
		w.config.Offsets.MaxWriteBytes = rapid.SampledFrom([]int{0, 2000}).Draw(t, "write")
		w.core = New(w.config, w.newID)
		for _, topic := range readTopics {
			w.sizes[topic] = rapid.IntRange(0, 5).Draw(t, "partitions")
		}
		for i := range 4 {
			w.readers = append(w.readers, &reader{name: fmt.Sprint("r", i), static: i%2 == 1})
		}
		t.Repeat(map[string]func(*rapid.T){
			"beat": func(t *rapid.T) { w.beat(w.anyone(t), false) },
			"more": func(t *rapid.T) { w.beat(w.anyone(t), false) },
			"lost": func(t *rapid.T) { w.beat(w.anyone(t), true) },
			"choose": func(t *rapid.T) {
				w.anyone(t).topics = rapid.SampledFrom([][]string{{"a"}, {"b"}, {"a", "b"}}).Draw(t, "topics")
			},
			"leave":  func(t *rapid.T) { w.leave(w.anyone(t)) },
			"die":    func(t *rapid.T) { w.anyone(t).end() },
			"commit": func(t *rapid.T) { w.commit(w.anyone(t)) },
			"grow": func(t *rapid.T) {
				topic := rapid.SampledFrom(readTopics).Draw(t, "topic")
				w.sizes[topic] += rapid.IntRange(1, 3).Draw(t, "by")
				w.version++
			},
			"recreate": func(t *rapid.T) {
				w.topics[rapid.SampledFrom(readTopics).Draw(t, "topic")]++
				w.version++
			},
			"wait": func(t *rapid.T) { w.wait(rapid.Int64Range(1, 20_000).Draw(t, "ms")); w.settle() },
			"set": func(t *rapid.T) {
				ms := rapid.Int64Range(-9000, 9000).Draw(t, "ms")
				w.now += ms
				w.core.ShiftDeadlines(ms)
			},
			"hold":  func(*rapid.T) { w.hold = true },
			"write": func(*rapid.T) { w.flush() },
			"room":  func(t *rapid.T) { w.core.SetReadOnly(rapid.Bool().Draw(t, "read-only")) },
			"fail":  func(*rapid.T) { w.release(protocol.Errorf(kerr.RequestTimedOut, "told to")); w.settle() },
			"move": func(t *rapid.T) { // after some of what was decided was written
				w.append(rapid.IntRange(0, len(w.held)).Draw(t, "written"))
				w.restart()
			},
			"": func(*rapid.T) { w.check() },
		})
		w.core.SetReadOnly(false)
		w.flush()
		w.calm()
	})
}

var readTopics = []string{"a", "b"}

// part is a partition of a topic.
type part struct {
	topic [16]byte
	index int32
}

// reader is a member as it sees itself.
type reader struct {
	name   string
	static bool
	lives  int // makes its ids
	id     string
	epoch  int32
	topics []string
	owns   []part
	full   bool // its next heartbeat says everything
	asked  int  // heartbeats; only the last one's answer is waited for
}

// GoString is how a reader shows in a failed run.
func (r *reader) GoString() string {
	return fmt.Sprintf("%s at %d with %d of %v", r.id, r.epoch, len(r.owns), r.topics)
}

// end is what a process leaves that dies.
func (r *reader) end() { r.id, r.epoch, r.owns = "", 0, nil }

type consumerWorld struct {
	*script
	t       *rapid.T
	readers []*reader
}

func (w *consumerWorld) anyone(t *rapid.T) *reader {
	return rapid.SampledFrom(w.readers).Draw(t, "who")
}

func (w *consumerWorld) flush() {
	w.hold = false
	w.release(nil)
	w.settle()
}

// beat sends a heartbeat as clients do. If its answer is lost, the next one says everything again.
func (w *consumerWorld) beat(r *reader, lost bool) {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group = 1, "g"
	if r.id == "" {
		r.lives++
		r.id, r.epoch, r.owns = fmt.Sprint(r.name, "-", r.lives), 0, nil
	}
	if r.topics == nil {
		r.topics = readTopics
	}
	q.MemberID, q.MemberEpoch = r.id, r.epoch
	if r.static {
		q.InstanceID = &r.name
	}
	if r.full || r.epoch == 0 {
		q.RebalanceTimeoutMillis, q.SubscribedTopicNames = 10_000, r.topics
	}
	q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, p := range r.owns {
		q.Topics = append(q.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: p.topic, Partitions: []int32{p.index}})
	}
	r.asked++
	id, asked := r.id, r.asked
	r.full = true
	w.core.Consumer.Heartbeat(w.now, member.Client{ID: r.name, Host: "/host"}, q, w.surroundings(), func(resp kmsg.Response) {
		if lost || r.id != id || r.asked != asked {
			return
		}
		w.told(r, resp.(*kmsg.ConsumerGroupHeartbeatResponse))
	})
	w.settle()
}

// told has a reader do what it is told.
func (w *consumerWorld) told(r *reader, o *kmsg.ConsumerGroupHeartbeatResponse) {
	switch kerr.ErrorForCode(o.ErrorCode) {
	case nil:
		r.full = false
	case kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.GroupIDNotFound:
		r.end()
		return
	case kerr.FencedMemberEpoch:
		r.epoch, r.owns = 0, nil // and joins again under its id
		return
	default:
		return // tries again
	}
	r.epoch = o.MemberEpoch
	if o.Assignment == nil {
		return
	}
	r.owns = nil
	for _, t := range o.Assignment.Topics {
		for _, i := range t.Partitions {
			p := part{t.TopicID, i}
			r.owns = append(r.owns, p)
			w.alone(r, p)
		}
	}
}

// alone: nobody else reads a partition who is still a member.
func (w *consumerWorld) alone(r *reader, p part) {
	for _, other := range w.readers {
		if other != r && slices.Contains(other.owns, p) && w.member(other) {
			w.t.Fatalf("%s is told to read %v, which %s reads", r.id, p, other.id)
		}
	}
}

func (w *consumerWorld) member(r *reader) bool {
	return slices.ContainsFunc(w.core.Consumer.Describe("g", named).Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
		return m.MemberID == r.id && m.MemberEpoch != member.LeavesAWhile
	})
}

func (w *consumerWorld) leave(r *reader) {
	if r.id == "" {
		return
	}
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "g", r.id, member.Leaves
	if r.static {
		q.InstanceID, q.MemberEpoch = &r.name, member.LeavesAWhile
	}
	w.core.Consumer.Heartbeat(w.now, member.Client{ID: r.name, Host: "/host"}, q, w.surroundings(), func(kmsg.Response) {})
	r.end()
	w.settle()
}

// commit: what is taken of a member, nobody else reads.
func (w *consumerWorld) commit(r *reader) {
	if r.id == "" || len(r.owns) == 0 || w.core.Membership("g") == nil {
		return
	}
	p := r.owns[0]
	if id := w.topicID(named(p.topic)); id != p.topic {
		return // there is another topic of this name
	}
	id, owns, empty := r.id, w.has(fmt.Sprint(p), r.id), w.core.Membership("g").IsEmpty()
	w.core.Commit(w.now, commits(r.id, r.epoch, named(p.topic), p.index, 1), w.known, func(resp kmsg.Response) {
		if resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0 && !owns && !empty {
			w.t.Fatalf("%s commits for %v, which is not its own", id, p)
		}
	})
	w.settle()
}

func (w *consumerWorld) check() {
	w.core.NextDeadline()
	if err := w.differs(); err != nil {
		w.t.Fatal(err)
	}
}

// calm lets everybody send heartbeats for a while, and sees that all is read.
func (w *consumerWorld) calm() {
	w.wait(100_000) // those who are gone are forgotten
	w.settle()
	for range 12 {
		for _, r := range w.readers {
			r.topics = readTopics
			r.full = true
			w.beat(r, false)
		}
		w.wait(1500)
		w.settle()
		w.check()
	}
	total, has := w.sizes["a"]+w.sizes["b"], 0
	d := w.core.Consumer.Describe("g", named)
	for _, m := range d.Members {
		for _, t := range m.Assignment.TopicPartitions {
			has += len(t.Partitions)
		}
	}
	if d.State != member.StableState || has != total {
		w.t.Fatalf("not calm: of %d partitions %+v", total, d)
	}
	for _, r := range w.readers {
		if n := len(r.owns); n < total/len(w.readers) || n > total/len(w.readers)+1 {
			w.t.Fatalf("%s reads %d of %d partitions", r.id, n, total)
		}
	}
}
