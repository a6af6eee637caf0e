package group

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/assignor"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/group/streams"
)

// TestScripts runs the stories of testdata: every command is a request, a moment of time or a
// fault, and what stands below it is every answer that it led to, to whomever, in order. `go test
// ./protocol/group -rewrite` writes what is printed now, to be read as a diff.
//
//	config  delay=MS max-size=N retention=MS metadata=BYTES write=BYTES interval=MS
//	        [downgrades=true|only]
//	                                    a new coordinator (bounds of sessions: 1s to 60s)
//	join    as=NAME [id=ID] [instance=I] [version=V] [session=MS] [rebalance=MS]
//	        [protocols=a/topic,b/topic]
//	        [type=T] [owned=true] [subscription=BYTES] [owns=t/0,t/1]
//	sync    as=NAME id=ID gen=G [instance=I] [assign=ID/text,ID/text] [protocol=P]
//	beat    id=ID gen=G [instance=I]
//	leave   [id=ID] [instance=I] [version=V]
//	commit  [id=ID] [gen=G] [instance=I] topic=T [partition=P] at=OFFSET [meta=TEXT] [version=V]
//	        [keep=MS]
//	fetch   topic=T
//	wait    MS                          time passes, and everything happens whose moment comes
//	set     MS                          somebody sets the clock, by as much
//	hold | write | fail code=NAME       the log takes no writes; takes those that wait; refuses
//	                                    them, and another coordinator takes over
//	read-only on | off                  the log has no room: what needs a write is refused
//	compact                             the log keeps the last value of each key, and no tombstones
//	restart                             another coordinator, of what the log has
//	txn-commit producer=P epoch=E topic=T [partition=P] at=OFFSET [id=ID] [gen=G] [ask=true]
//	                                    with ask its transaction's coordinator is asked first, until
//	                                    the next txn-commit with answer=true
//	end     producer=P epoch=E [coordinator=C] [version=V] [commit=true]
//	consume as=NAME [id=ID] epoch=E [topics=t,u] [regex=R] [owns=t/0,t/1] [assignor=A]
//	        [instance=I] [version=V] [rebalance=MS] [sees=t,u]
//	                                    a heartbeat of the consumer protocol; owns= has nothing, and
//	                                    sees= are the topics that it may know of
//	topic   topic=T partitions=N        a topic is made, or grows; 0 deletes it
//	awaited                             the members for whom others wait
//	describe | list | delete | delete-offsets topic=T | expire | recreate topic=T
//
// group=G is for all, "g" if not given.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := newScript()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.step(t, d)
			out := strings.Join(s.out, "\n")
			s.out = nil
			if out == "" {
				return "ok"
			}
			return out
		})
	})
}

// script is a coordinator with a log, a clock, and what it answered.
type script struct {
	now     int64
	config  Config
	left    purse // of which the first coordinator takes, and gives back
	core    *Coordinator
	ids     int
	topics  map[string]byte   // first byte of a topic's id
	sizes   map[string]int    // partitions of topics that have not two
	version uint64            // of the topics
	rights  member.ACLVersion // to them
	looked  int               // how often they were asked for
	hold    bool
	held    []*coordination.Write
	log     []logged
	out     []string
	lives   int // of the coordinator
	asked   asked
	wrote   func(coordination.Record)

	compacted bool
}

func newScript() *script {
	s := &script{now: 1_000_000, topics: map[string]byte{}, sizes: map[string]int{}, version: 1, left: purse{left: plenty}}
	s.config.Offsets = offsets.Config{MaxMetadataBytes: 16, RetentionMS: 600_000, Budget: &s.left}
	s.config.Classic = classic.Config{MinSessionTimeoutMS: 1000, MaxSessionTimeoutMS: 60_000, MaxSize: 100}
	s.config.Consumer = consumer.Config{SessionTimeoutMS: sessionsOf(45_000), MaxSize: 100, Assignors: assignor.Names}
	s.config.Streams = streams.Config{SessionTimeoutMS: sessionsOf(45_000), MaxSize: 100}
	s.config.Share = share.Config{SessionTimeoutMS: sessionsOf(45_000), MaxSize: 100}
	s.core = New(s.config, s.newID)
	return s
}

// sessionsOf is the same session timeout for all groups.
func sessionsOf(ms int64) func(group string) int64 { return func(string) int64 { return ms } }

// plenty is more memory than any test takes.
const plenty = 1 << 40

// taken is how much memory groups take, unless the test has a budget of its own.
func (s *script) taken() int64 { return plenty - s.left.left }

func (s *script) newID() string { s.ids++; return strconv.Itoa(s.ids) }

func (s *script) say(format string, args ...any) {
	s.out = append(s.out, manyX.ReplaceAllStringFunc(fmt.Sprintf(format, args...), func(x string) string {
		return fmt.Sprintf("long-%d", len(x))
	}))
}

var manyX = regexp.MustCompile(`x{100,}`)

// args are a command's, with what they are if they are not given.
type args struct {
	t *testing.T
	*datadriven.TestData
}

// text is an argument; long-N is one of N bytes.
func (a args) text(key, otherwise string) string {
	for _, arg := range a.CmdArgs {
		if arg.Key == key && len(arg.Vals) > 0 {
			otherwise = strings.Join(arg.Vals, ",")
		} else if arg.Key == key {
			otherwise = ""
		}
	}
	return long.ReplaceAllStringFunc(otherwise, func(s string) string {
		n, _ := strconv.Atoi(long.FindStringSubmatch(s)[1])
		return strings.Repeat("x", n)
	})
}

var long = regexp.MustCompile(`long-(\d+)`)

func (a args) number(key string, otherwise int64) int64 {
	a.MaybeScanArgs(a.t, key, &otherwise)
	return otherwise
}

func (a args) maybe(key string) *string {
	if !a.HasArg(key) {
		return nil
	}
	v := a.text(key, "")
	return &v
}

func (s *script) step(t *testing.T, d *datadriven.TestData) {
	a := args{t, d}
	group := a.text("group", "g")
	switch d.Cmd {
	case "config":
		s.config.Classic.InitialRebalanceDelayMS = a.number("delay", 0)
		s.config.Classic.MaxSize = int(a.number("max-size", 100))
		s.config.Offsets.RetentionMS = a.number("retention", 600_000)
		s.config.Offsets.MaxMetadataBytes = int(a.number("metadata", 16))
		s.config.Offsets.MaxWriteBytes = int(a.number("write", 0))
		s.config.Consumer.MaxSize = s.config.Classic.MaxSize
		s.config.Consumer.AssignmentInterval = member.FixedInterval(a.number("interval", 0))
		s.config.Consumer.EnableDowngrade, s.config.Consumer.DisableUpgrade = a.text("downgrades", "") != "", a.text("downgrades", "") == "only"
		s.core.Abandon(kerr.NotCoordinator)
		s.core, s.log = New(s.config, s.newID), nil
	case "join":
		s.join(a, group)
	case "sync":
		s.sync(a, group)
	case "beat":
		r := kmsg.NewPtrHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.Generation, r.InstanceID = 4, group, a.text("id", ""), int32(a.number("gen", -1)), a.maybe("instance")
		s.core.Consumer.ClassicHeartbeat(s.now, r, s.surroundings, func(r kmsg.Response) { s.say("%s", code(r.(*kmsg.HeartbeatResponse).ErrorCode)) })
	case "leave":
		s.leave(a, group)
	case "commit":
		s.commit(a, group)
	case "consume":
		s.consume(a, group)
	case "lost":
		s.core.Consumer.OnDisconnect(s.now, group, a.text("as", "?"), uint64(a.number("connection", 0)), a.number("interval", 2000))
	case "topic":
		s.sizes[a.text("topic", "t")] = int(a.number("partitions", 2))
		s.version++
	case "wait":
		ms, err := strconv.ParseInt(d.CmdArgs[0].Key, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		s.wait(ms)
	case "set":
		ms, err := strconv.ParseInt(d.CmdArgs[0].Key, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		s.now += ms
		s.core.ShiftDeadlines(ms)
	case "hold":
		s.hold = true
	case "write":
		s.hold = false
		s.release(nil)
	case "fail":
		s.hold = false
		s.release(protocol.Errorf(errorNamed(t, a.text("code", "")), "told to"))
	case "read-only":
		s.core.SetReadOnly(d.CmdArgs[0].Key == "on")
	case "compact":
		s.compact()
	case "restart":
		s.restart()
	case "trusted": // as after a load: the coordinator before may answer for so long
		s.core.OnLoaded(s.now + a.number("for", 0))
	default:
		s.look(a, group)
	}
	s.settle()
	if s.compacted = s.compacted || d.Cmd == "compact"; s.compacted {
		return // a group without records is forgotten by the next coordinator
	}
	if err := s.differs(); err != nil {
		t.Fatalf("%s: %v", d.Pos, err)
	}
}

// look is for commands of administrators, and for what can be seen.
func (s *script) look(a args, group string) {
	topic := a.text("topic", "t")
	switch a.Cmd {
	case "fetch":
		fetched := s.core.Fetch(group, topic, s.topicID(topic), []int32{0, 1})
		s.core.AfterCommit(group, func(err *kerr.Error) {
			if err != nil {
				s.say("fetch %s", name(err))
				return
			}
			for _, f := range fetched {
				s.say("%s/%d at %d %q%s", f.Topic, f.Partition, f.Offset, f.Metadata, unstable(f))
			}
		})
	case "describe":
		s.describe(group)
	case "awaited":
		for _, m := range s.core.BlockingMembers(named) {
			s.say("%s in %s, %s at %s, is to %s: since %d ms, for %d more", m.Member, m.Group, m.ClientID, m.ClientHost, m.Action, s.now-m.Since, m.Deadline-s.now)
		}
	case "list":
		for _, g := range s.core.List(nil, nil) {
			s.say("%s %s %s", g.Group, g.GroupState, g.ProtocolType)
		}
	case "delete":
		s.core.Delete(group, func(err *kerr.Error) { s.say("%s", name(err)) })
	case "delete-offsets":
		r := kmsg.NewPtrOffsetDeleteRequest()
		rt, rp := kmsg.NewOffsetDeleteRequestTopic(), kmsg.NewOffsetDeleteRequestTopicPartition()
		r.Group, rt.Topic = group, topic
		rt.Partitions = append(rt.Partitions, rp)
		r.Topics = append(r.Topics, rt)
		s.core.DeleteOffsets(r, func(r kmsg.Response) {
			o := r.(*kmsg.OffsetDeleteResponse)
			if o.ErrorCode != 0 {
				s.say("%s", code(o.ErrorCode))
				return
			}
			s.say("%s", code(o.Topics[0].Partitions[0].ErrorCode))
		})
	case "expire":
		s.core.ApplyRetention(s.now)
	case "recreate":
		s.topics[topic]++
		s.version++
	case "txn-commit":
		s.commitInTransaction(a, group)
	case "end":
		s.end(a)
	default:
		a.t.Fatalf("%s: no such command", a.Pos)
	}
}

// known knows every topic but one, and two partitions of each unless another number was said.
func (s *script) known(topic string) ([16]byte, int) {
	s.looked++
	n, said := s.sizes[topic]
	switch {
	case topic == "nowhere", said && n == 0:
		return [16]byte{}, 0
	case !said:
		n = 2
	}
	return s.topicID(topic), n
}

func (s *script) topicID(topic string) [16]byte {
	id := [16]byte{s.topics[topic], 1}
	if _, said := s.sizes[topic]; said {
		copy(id[2:], topic) // in which consumer groups know it
	}
	return id
}

// wait lets time pass, stopping at every moment that the coordinator asked for.
func (s *script) wait(ms int64) {
	end := s.now + ms
	for next := s.core.NextDeadline(); next != 0 && next <= end; next = s.core.NextDeadline() {
		s.now = max(next, s.now)
		s.core.Expire(s.now)
		s.settle()
	}
	s.now = end
	s.core.Expire(s.now)
}

// settle takes what the coordinator writes; unless held, the log takes it at once.
func (s *script) settle() {
	for w := s.core.TakeWrites(); len(w) > 0; w = s.core.TakeWrites() {
		s.held = append(s.held, w...)
		s.note(w)
		if !s.hold {
			s.release(nil)
		}
	}
}

// note tells somebody who listens what is written.
func (s *script) note(writes []*coordination.Write) {
	for _, w := range writes {
		for _, r := range w.Records {
			if s.wrote != nil {
				s.wrote(r)
			}
		}
	}
}

// release has the log take what waits, or refuse it, which is the end of the coordinator.
func (s *script) release(err *protocol.Error) {
	if err != nil && len(s.held) > 0 {
		s.held = nil
		s.reload(coordination.TranslateAppendError(err))
		return
	}
	s.append(len(s.held))
}

// append has the log take the first of the writes that wait.
func (s *script) append(n int) {
	held := s.held[:n]
	s.held = slices.Clone(s.held[n:])
	for _, w := range held {
		s.log = append(s.log, inLog(w, s.now)...)
		s.core.Committed(s.now, 1)
	}
}

// restart has another coordinator take over, of what the log has.
func (s *script) restart() { s.held = nil; s.reload(kerr.NotCoordinator) }

func (s *script) compact() {
	last := make(map[string]int)
	for i, r := range s.log {
		last[string(r.Key)] = i
	}
	var kept []logged
	for i, r := range s.log {
		if last[string(r.Key)] == i && r.Value != nil || r.by != coordination.NoProducer {
			kept = append(kept, r)
		}
	}
	s.log = kept
}

func (s *script) reload(cause *kerr.Error) {
	s.lives++
	s.core.Abandon(cause)
	if s.taken() != 0 {
		s.say("%d bytes were not given back", s.taken())
	}
	s.core = New(s.config, s.newID)
	for _, r := range s.log {
		if err := s.core.Replay(r.by, r.Record); err != nil {
			s.say("%v", err)
		}
	}
	s.core.OnLoaded(s.now)
}

func (s *script) describe(group string) {
	if kind := s.core.Membership(group); kind != nil && kind.Type() == offsets.Consumer {
		s.describeConsumer(group)
		return
	}
	d := s.core.Classic.Describe(group, 5)
	s.core.AfterCommit(group, func(err *kerr.Error) {
		if err != nil {
			s.say("describe %s", name(err))
			return
		}
		s.say("%s protocol=%s", d.State, d.Protocol)
		for _, m := range d.Members {
			line := fmt.Sprintf("  %s %q", m.MemberID, m.MemberAssignment)
			if m.InstanceID != nil {
				line += " instance=" + *m.InstanceID
			}
			s.say("%s", line)
		}
	})
}

func code(c int16) string { return name(kerr.TypedErrorForCode(c)) }

func name(err *kerr.Error) string {
	if err == nil {
		return "ok"
	}
	return err.Message
}

func errorNamed(t *testing.T, message string) *kerr.Error {
	all := []*kerr.Error{kerr.NotLeaderForPartition, kerr.RequestTimedOut, kerr.MessageTooLarge}
	at := slices.IndexFunc(all, func(e *kerr.Error) bool { return e.Message == message })
	if at < 0 {
		t.Fatalf("no error of the script is named %q", message)
	}
	return all[at]
}
