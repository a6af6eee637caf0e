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
	"github.com/troupe-mq/troupe/protocol/coordination/group/assignor"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
)

// TestScripts runs the data-driven tests in testdata. Each command sends a request, advances time
// or injects a fault. Its output lists the resulting responses to all clients in order. Run `go
// test ./protocol/coordination/group -rewrite` to update the expected output.
//
//	config  delay=MS max-size=N retention=MS metadata=BYTES write=BYTES interval=MS
//	        [downgrades=true|only]
//	                               create a coordinator (session timeouts: 1s to 60s)
//	join    as=NAME [id=ID] [instance=I] [version=V] [session=MS] [rebalance=MS]
//	        [protocols=a/topic,b/topic]
//	        [type=T] [owned=true] [subscription=BYTES] [owns=t/0,t/1]
//	sync    as=NAME id=ID gen=G [instance=I] [assign=ID/text,ID/text] [protocol=P]
//	heartbeat id=ID gen=G [instance=I]
//	leave   [id=ID] [instance=I] [version=V]
//	commit  [id=ID] [gen=G] [instance=I] topic=T [partition=P] at=OFFSET [meta=TEXT]
//	        [version=V] [keep=MS]
//	fetch   topic=T
//	wait    MS                     advance time and handle deadlines
//	set     MS                     simulate a clock jump
//	hold | write | fail code=NAME  delay writes, commit them, or fail them and reload
//	read-only on | off             reject requests that need a write
//	compact                        compact the log and drop tombstones
//	restart                        load a new coordinator from the log
//	txn-commit producer=P epoch=E topic=T [partition=P] at=OFFSET [id=ID] [gen=G] [ask=true]
//	                               ask=true pauses verification until txn-commit answer=true
//	end     producer=P epoch=E [coordinator=C] [version=V] [commit=true]
//	consume as=NAME [id=ID] epoch=E [topics=t,u] [regex=R] [owns=t/0,t/1] [assignor=A]
//	        [instance=I] [version=V] [rebalance=MS] [sees=t,u]
//	                               send ConsumerGroupHeartbeat; owns= may be empty, and
//	                               sees= lists the authorized topics
//	topic   topic=T partitions=N   create or expand a topic; 0 deletes it
//	awaited                        list the members that are blocking a rebalance
//	describe | list | delete | delete-offsets topic=T [partition=P] | expire | recreate topic=T
//
// Every command accepts group=G, which defaults to "g".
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

// script hosts a coordinator with a fake log and clock, and records its responses.
type script struct {
	now             int64
	config          Config
	budget          fakeBudget // default memory budget
	coordinator     *Coordinator
	lastMemberID    int
	topics          map[string]byte   // first byte of a topic's id
	partitionCounts map[string]int    // overrides the default of two partitions
	version         uint64            // topic metadata version
	aclVersion      member.ACLVersion // passed in each request context
	topicLookups    int               // number of topic metadata lookups
	holdWrites      bool
	pendingWrites   []*coordination.Write
	log             []logRecord
	out             []string
	incarnation     int // number of coordinator reloads
	pendingCommit   pendingTxnCommit
	onWrite         func(coordination.Record)

	compacted bool
}

func newScript() *script {
	s := &script{
		now:             1_000_000,
		topics:          map[string]byte{},
		partitionCounts: map[string]int{},
		version:         1,
		budget:          fakeBudget{available: largeBudget},
	}
	s.config.Offsets = offsets.Config{MaxMetadataBytes: 16, RetentionMS: fixedMillis(600_000), Budget: &s.budget}
	s.config.Classic = classic.Config{MinSessionTimeoutMS: 1000, MaxSessionTimeoutMS: 60_000, MaxSize: 100}
	s.config.Consumer = consumer.Config{
		SessionTimeoutMS: fixedSessionTimeout(45_000),
		MaxSize:          100,
		Assignors:        assignor.Names,
	}
	s.config.Streams = streams.Config{SessionTimeoutMS: fixedSessionTimeout(45_000), MaxSize: 100}
	s.config.Share = share.Config{SessionTimeoutMS: fixedSessionTimeout(45_000), MaxSize: 100}
	s.coordinator = New(s.config, s.newID)
	return s
}

// fixedSessionTimeout returns a session timeout of ms for all groups.
func fixedSessionTimeout(ms int64) func(group string) int64 { return func(string) int64 { return ms } }

// largeBudget exceeds the memory usage of every test.
const largeBudget = 1 << 40

// memoryUsed returns the bytes charged to the default budget.
func (s *script) memoryUsed() int64 { return largeBudget - s.budget.available }

func (s *script) newID() string {
	s.lastMemberID++
	return strconv.Itoa(s.lastMemberID)
}

func (s *script) printf(format string, args ...any) {
	s.out = append(s.out, manyX.ReplaceAllStringFunc(fmt.Sprintf(format, args...), func(x string) string {
		return fmt.Sprintf("long-%d", len(x))
	}))
}

var manyX = regexp.MustCompile(`x{100,}`)

// args provides access to command arguments with defaults.
type args struct {
	t *testing.T
	*datadriven.TestData
}

// text returns a string argument, expanding long-N to N bytes.
func (a args) text(key, fallback string) string {
	for _, arg := range a.CmdArgs {
		if arg.Key == key && len(arg.Vals) > 0 {
			fallback = strings.Join(arg.Vals, ",")
		} else if arg.Key == key {
			fallback = ""
		}
	}
	return longStringPattern.ReplaceAllStringFunc(fallback, func(s string) string {
		n, _ := strconv.Atoi(longStringPattern.FindStringSubmatch(s)[1])
		return strings.Repeat("x", n)
	})
}

var longStringPattern = regexp.MustCompile(`long-(\d+)`)

func (a args) number(key string, fallback int64) int64 {
	a.MaybeScanArgs(a.t, key, &fallback)
	return fallback
}

func (a args) optionalText(key string) *string {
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
		s.config.Offsets.RetentionMS = fixedMillis(a.number("retention", 600_000))
		s.config.Offsets.MaxMetadataBytes = int(a.number("metadata", 16))
		s.config.Offsets.MaxWriteBytes = int(a.number("write", 0))
		s.config.Consumer.MaxSize = s.config.Classic.MaxSize
		s.config.Consumer.AssignmentInterval = member.FixedInterval(a.number("interval", 0))
		s.config.Consumer.EnableDowngrade, s.config.Consumer.DisableUpgrade =
			a.text("downgrades", "") != "", a.text("downgrades", "") == "only"
		s.coordinator.Abandon(kerr.NotCoordinator)
		s.coordinator, s.log = New(s.config, s.newID), nil
	case "join":
		s.join(a, group)
	case "sync":
		s.sync(a, group)
	case "heartbeat":
		r := kmsg.NewPtrHeartbeatRequest()
		r.Version, r.Group, r.MemberID, r.Generation, r.InstanceID =
			4, group, a.text("id", ""), int32(a.number("gen", -1)), a.optionalText("instance")
		s.coordinator.Consumer.ClassicHeartbeat(s.now, r, s.requestContext, func(r kmsg.Response) {
			s.printf("%s", errorCodeName(r.(*kmsg.HeartbeatResponse).ErrorCode))
		})
	case "leave":
		s.leave(a, group)
	case "commit":
		s.commit(a, group)
	case "consume":
		s.consumerHeartbeat(a, group)
	case "lost":
		s.coordinator.Consumer.OnDisconnect(s.now, group, a.text("as", "?"), uint64(a.number("connection", 0)),
			a.number("interval", 2000))
	case "topic":
		s.partitionCounts[a.text("topic", "t")] = int(a.number("partitions", 2))
		s.version++
	case "wait":
		ms, err := strconv.ParseInt(d.CmdArgs[0].Key, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		s.advanceTime(ms)
	case "set":
		ms, err := strconv.ParseInt(d.CmdArgs[0].Key, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		s.now += ms
		s.coordinator.ShiftDeadlines(ms)
	case "hold":
		s.holdWrites = true
	case "write":
		s.holdWrites = false
		s.finishWrites(nil)
	case "fail":
		s.holdWrites = false
		s.finishWrites(protocol.Errorf(errorNamed(t, a.text("code", "")), "injected failure"))
	case "read-only":
		s.coordinator.SetReadOnly(d.CmdArgs[0].Key == "on")
	case "compact":
		s.compact()
	case "restart":
		s.restart()
	case "trusted": // delay sessions while the previous coordinator may still respond
		s.coordinator.OnLoaded(s.now + a.number("for", 0))
	default:
		s.runAdminCommand(a, group)
	}
	s.flushWrites()
	if s.compacted = s.compacted || d.Cmd == "compact"; s.compacted {
		return // replay omits groups whose records were compacted away
	}
	if err := s.checkReplay(); err != nil {
		t.Fatalf("%s: %v", d.Pos, err)
	}
}

// runAdminCommand runs an admin, inspection or transaction command.
func (s *script) runAdminCommand(a args, group string) {
	topic := a.text("topic", "t")
	switch a.Cmd {
	case "fetch":
		fetched := s.coordinator.Fetch(group, topic, s.topicID(topic), []int32{0, 1})
		s.coordinator.AfterCommit(group, func(err *kerr.Error) {
			if err != nil {
				s.printf("fetch %s", errorName(err))
				return
			}
			for _, f := range fetched {
				s.printf("%s/%d at %d %q%s", f.Topic, f.Partition, f.Offset, f.Metadata, unstableSuffix(f))
			}
		})
	case "describe":
		s.describe(group)
	case "awaited":
		for _, m := range s.coordinator.BlockingMembers(topicNameFromID) {
			s.printf("%s in %s, %s at %s, is to %s: since %d ms, for %d more",
				m.Member, m.Group, m.ClientID, m.ClientHost, m.Action, s.now-m.Since, m.Deadline-s.now)
		}
	case "list":
		for _, g := range s.coordinator.List(nil, nil) {
			s.printf("%s %s %s", g.Group, g.GroupState, g.ProtocolType)
		}
	case "delete":
		s.coordinator.Delete(group, func(err *kerr.Error) { s.printf("%s", errorName(err)) })
	case "delete-offsets":
		r := kmsg.NewPtrOffsetDeleteRequest()
		rt, rp := kmsg.NewOffsetDeleteRequestTopic(), kmsg.NewOffsetDeleteRequestTopicPartition()
		r.Group, rt.Topic, rp.Partition = group, topic, int32(a.number("partition", 0))
		rt.Partitions = append(rt.Partitions, rp)
		r.Topics = append(r.Topics, rt)
		s.coordinator.DeleteOffsets(r, s.lookupTopic, func(r kmsg.Response) {
			o := r.(*kmsg.OffsetDeleteResponse)
			if o.ErrorCode != 0 {
				s.printf("%s", errorCodeName(o.ErrorCode))
				return
			}
			s.printf("%s", errorCodeName(o.Topics[0].Partitions[0].ErrorCode))
		})
	case "expire":
		s.coordinator.ApplyRetention(s.now)
	case "recreate":
		s.topics[topic]++
		s.version++
	case "txn-commit":
		s.commitInTransaction(a, group)
	case "end":
		s.endTransaction(a)
	default:
		a.t.Fatalf("%s: no such command", a.Pos)
	}
}

// lookupTopic implements offsets.TopicLookup. Every topic except "nowhere" has two partitions
// unless overridden.
func (s *script) lookupTopic(topic string) ([16]byte, int) {
	s.topicLookups++
	n, configured := s.partitionCounts[topic]
	switch {
	case topic == "nowhere", configured && n == 0:
		return [16]byte{}, 0
	case !configured:
		n = 2
	}
	return s.topicID(topic), n
}

func (s *script) topicID(topic string) [16]byte {
	id := [16]byte{s.topics[topic], 1}
	if _, configured := s.partitionCounts[topic]; configured {
		copy(id[2:], topic) // see topicNameFromID
	}
	return id
}

// advanceTime advances the clock by ms, calling Expire at each deadline.
func (s *script) advanceTime(ms int64) {
	end := s.now + ms
	for next := s.coordinator.NextDeadline(); next != 0 && next <= end; next = s.coordinator.NextDeadline() {
		s.now = max(next, s.now)
		s.coordinator.Expire(s.now)
		s.flushWrites()
	}
	s.now = end
	s.coordinator.Expire(s.now)
}

// flushWrites collects new writes and commits them unless holdWrites is set.
func (s *script) flushWrites() {
	for w := s.coordinator.TakeWrites(); len(w) > 0; w = s.coordinator.TakeWrites() {
		s.pendingWrites = append(s.pendingWrites, w...)
		s.notifyWrites(w)
		if !s.holdWrites {
			s.finishWrites(nil)
		}
	}
}

// notifyWrites passes each record to onWrite, if set.
func (s *script) notifyWrites(writes []*coordination.Write) {
	for _, w := range writes {
		for _, r := range w.Records {
			if s.onWrite != nil {
				s.onWrite(r)
			}
		}
	}
}

// finishWrites commits the pending writes or, if err is non-nil, fails them and reloads the
// coordinator.
func (s *script) finishWrites(err *protocol.Error) {
	if err != nil && len(s.pendingWrites) > 0 {
		s.pendingWrites = nil
		s.reload(coordination.TranslateAppendError(err))
		return
	}
	s.commitWrites(len(s.pendingWrites))
}

// commitWrites commits the first n pending writes.
func (s *script) commitWrites(n int) {
	held := s.pendingWrites[:n]
	s.pendingWrites = slices.Clone(s.pendingWrites[n:])
	for _, w := range held {
		s.log = append(s.log, toLogRecords(w, s.now)...)
		s.coordinator.Committed(s.now, 1)
	}
}

// restart discards pending writes and loads a new coordinator from the log.
func (s *script) restart() {
	s.pendingWrites = nil
	s.reload(kerr.NotCoordinator)
}

func (s *script) compact() {
	last := make(map[string]int)
	for i, r := range s.log {
		last[string(r.Key)] = i
	}
	var kept []logRecord
	for i, r := range s.log {
		if last[string(r.Key)] == i && r.Value != nil || r.producer != coordination.NoProducer {
			kept = append(kept, r)
		}
	}
	s.log = kept
}

func (s *script) reload(cause *kerr.Error) {
	s.incarnation++
	s.coordinator.Abandon(cause)
	if s.memoryUsed() != 0 {
		s.printf("leaked %d bytes", s.memoryUsed())
	}
	s.coordinator = New(s.config, s.newID)
	for _, r := range s.log {
		if err := s.coordinator.Replay(r.producer, r.Record); err != nil {
			s.printf("%v", err)
		}
	}
	s.coordinator.OnLoaded(s.now)
}

func (s *script) describe(group string) {
	if kind := s.coordinator.Membership(group); kind != nil && kind.Type() == offsets.Consumer {
		s.describeConsumer(group)
		return
	}
	d := s.coordinator.Classic.Describe(group, 5)
	s.coordinator.AfterCommit(group, func(err *kerr.Error) {
		if err != nil {
			s.printf("describe %s", errorName(err))
			return
		}
		s.printf("%s protocol=%s", d.State, d.Protocol)
		for _, m := range d.Members {
			line := fmt.Sprintf("  %s %q", m.MemberID, m.MemberAssignment)
			if m.InstanceID != nil {
				line += " instance=" + *m.InstanceID
			}
			s.printf("%s", line)
		}
	})
}

func errorCodeName(c int16) string { return errorName(kerr.TypedErrorForCode(c)) }

func errorName(err *kerr.Error) string {
	if err == nil {
		return "ok"
	}
	return err.Message
}

func errorNamed(t *testing.T, message string) *kerr.Error {
	all := []*kerr.Error{kerr.NotLeaderForPartition, kerr.RequestTimedOut, kerr.MessageTooLarge}
	at := slices.IndexFunc(all, func(e *kerr.Error) bool { return e.Message == message })
	if at < 0 {
		t.Fatalf("unknown error name %q", message)
	}
	return all[at]
}

func fixedMillis(ms int64) func() int64 { return func() int64 { return ms } }
