package txn

import (
	"container/list"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// TestScripts runs the stories of testdata: every command is a request, a moment of time or a
// fault, and what stands below it is every answer that it led to, to whomever, in order, and the
// markers that were asked for. `go test ./protocol/txn -rewrite` writes what is printed now, to be read
// as a diff.
//
//	init     [producer=ID/EPOCH] [timeout=MS] [version=V]
//	add      producer=ID/EPOCH [of=TOPIC/PARTITION,…] [version=1]
//	verify   producer=ID/EPOCH [of=TOPIC/PARTITION]
//	commit   producer=ID/EPOCH [version=V]      5 if not given, with which epochs rise
//	abort    producer=ID/EPOCH [version=V]
//	marked                                 all markers that were asked for are written
//	epoch    N                             the epoch of the id is used up to there
//	no-ids | ids                           there are no new producer ids; there are again
//	wait     MS                            time passes, and everything happens whose moment comes
//	set      MS                            somebody sets the clock, by as much
//	hold | write | fail                    the log takes no writes; takes those that wait; refuses
//	                                       them, and another coordinator takes over
//	read-only on | off                     the log has no room: what needs a write is refused
//	restart                                another coordinator, of what the log has
//	describe | list [states=S] [longer=MS] | survey | expire
//
// id=ID is for all, "a" if not given.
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
	core    *Coordinator
	ids     int64
	none    bool // there are no producer ids
	hold    bool
	held    []*coordination.Write
	log     []coordination.Record
	out     []string
	endings []*PendingMarkers
}

func newScript() *script {
	s := &script{now: 1_000_000}
	s.core = s.fresh()
	return s
}

func (s *script) fresh() *Coordinator {
	return New(Config{MaxTimeoutMS: 900_000, ExpirationMS: 10_000_000, NextProducerID: func() (int64, bool) {
		if s.none {
			return 0, false
		}
		s.ids++
		return s.ids, true
	}})
}

func (s *script) say(format string, args ...any) { s.out = append(s.out, fmt.Sprintf(format, args...)) }

type args struct {
	t *testing.T
	*datadriven.TestData
}

func (a args) text(key, otherwise string) string {
	for _, arg := range a.CmdArgs {
		if arg.Key == key {
			return strings.Join(arg.Vals, ",")
		}
	}
	return otherwise
}

func (a args) number(key string, otherwise int64) int64 {
	a.MaybeScanArgs(a.t, key, &otherwise)
	return otherwise
}

// first is the number that is the first argument.
func (a args) first() int64 {
	n, err := strconv.ParseInt(a.CmdArgs[0].Key, 10, 64)
	if err != nil {
		a.t.Fatal(err)
	}
	return n
}

func (a args) producer() (id int64, epoch int16) {
	id, epoch = None, None
	if s := a.text("producer", ""); s != "" {
		if _, err := fmt.Sscanf(s, "%d/%d", &id, &epoch); err != nil {
			a.t.Fatal(a.Pos, err)
		}
	}
	return id, epoch
}

func (a args) topics() (all []Topic) {
	for _, s := range strings.Split(a.text("of", "t/0"), ",") {
		name, n, _ := strings.Cut(s, "/")
		partition, err := strconv.Atoi(n)
		if err != nil {
			a.t.Fatal(a.Pos, err)
		}
		all = append(all, Topic{name, []int32{int32(partition)}})
	}
	return all
}

func (s *script) step(t *testing.T, d *datadriven.TestData) {
	a := args{t, d}
	id := a.text("id", "a")
	producer, epoch := a.producer()
	switch d.Cmd {
	case "init":
		s.init(id, producer, epoch, int32(a.number("timeout", 60_000)), int16(a.number("version", 5)))
	case "add":
		version := int16(2)
		if a.number("version", 2) == 1 {
			version = 0
		}
		s.core.AddPartitions(s.now, AddPartitionsRequest{id, producer, epoch, version, a.topics(), 0}, func(err *kerr.Error) { s.say("add %s", name(err)) })
	case "verify":
		topic := a.topics()[0]
		s.core.JoinPartition(s.now, JoinRequest{id, producer, epoch, topic.Name, topic.Partitions[0], true, 0, 0}, func(err *kerr.Error) { s.say("verify %s", name(err)) })
	case "commit", "abort":
		s.end(id, producer, epoch, d.Cmd == "commit", int16(a.number("version", 5)))
	case "marked":
		s.marked()
	case "epoch":
		to := *s.core.transactions[id].txnMetadata
		to.epoch = int16(a.first())
		if err := s.core.writeMetadata(id, &to); err != nil {
			t.Fatal(err)
		}
	case "no-ids", "ids":
		s.none = d.Cmd == "no-ids"
	default:
		s.happens(a, id)
	}
	s.settle()
	if err := s.differs(); err != nil {
		t.Fatalf("%s: %v", d.Pos, err)
	}
}

// happens is for what nobody asks for, and for those who look.
func (s *script) happens(a args, id string) {
	switch a.Cmd {
	case "wait":
		s.wait(a.first())
	case "set":
		s.now += a.first()
		s.core.ShiftDeadlines(a.first())
	case "hold":
		s.hold = true
	case "write":
		s.hold = false
		s.release(nil)
	case "fail":
		s.hold = false
		s.release(protocol.Errorf(kerr.RequestTimedOut, "told to"))
	case "read-only":
		s.core.SetReadOnly(a.CmdArgs[0].Key == "on")
	case "restart":
		s.restart()
	case "expire":
		s.core.ApplyRetention(s.now)
	case "describe":
		d := s.core.Describe(id)
		s.say("%s %s by %d/%d since %d: %v", code(d.ErrorCode), d.State, d.ProducerID, d.ProducerEpoch, d.StartTimestamp, d.Topics)
	case "list":
		f := Filter{MinDurationMS: a.number("longer", 0)}
		if states := a.text("states", ""); states != "" {
			f.States = strings.Split(states, ",")
		}
		for _, t := range s.core.List(s.now, f) {
			s.say("%s %s by %d", t.TransactionalID, t.TransactionState, t.ProducerID)
		}
	case "survey":
		v := s.core.Stats(2)
		s.say("%d ids, %d open", v.IDs, v.OpenCount)
		for _, o := range v.Open {
			s.say("%+v", o)
		}
	default:
		a.t.Fatalf("%s: no such command", a.Pos)
	}
}

func (s *script) init(id string, producer int64, epoch int16, timeout int32, version int16) {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version, r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = version, &id, timeout, producer, epoch
	s.core.InitProducerID(s.now, r, func(r kmsg.Response) {
		out := r.(*kmsg.InitProducerIDResponse)
		s.say("%s is %s %d/%d", id, code(out.ErrorCode), out.ProducerID, out.ProducerEpoch)
	})
}

func (s *script) end(id string, producer int64, epoch int16, commit bool, version int16) {
	r := kmsg.NewPtrEndTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = version, id, producer, epoch, commit
	s.core.EndTxn(s.now, r, func(r kmsg.Response) {
		out := r.(*kmsg.EndTxnResponse)
		s.say("end %s %d/%d", code(out.ErrorCode), out.ProducerID, out.ProducerEpoch)
	})
}

// marked tells that all markers are written.
func (s *script) marked() {
	endings := s.endings
	s.endings = nil
	for _, e := range endings {
		s.core.OnMarkersWritten(s.now, e)
		s.settle()
		s.core.OnMarkersWritten(s.now, e) // once more makes no difference
	}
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

// settle takes what the coordinator writes; unless held, the log takes it at once. Then it takes
// what is to be ended.
func (s *script) settle() {
	for w := s.core.TakeWrites(); len(w) > 0; w = s.core.TakeWrites() {
		s.held = append(s.held, w...)
		if !s.hold {
			s.release(nil)
		}
	}
	for _, e := range s.core.TakePendingMarkers() {
		s.endings = append(s.endings, e)
		s.say("markers for %s: commit=%v of %d/%d, version %d, cause %d: %v", e.TransactionalID, e.Commit, e.ProducerID, e.ProducerEpoch, e.Version, e.Cause, e.Topics)
	}
}

// release has the log take what waits, or refuse it, which is the end of the coordinator.
func (s *script) release(err *protocol.Error) {
	held := s.held
	s.held = nil
	if err != nil && len(held) > 0 {
		s.reload(coordination.TranslateAppendError(err))
		return
	}
	for _, w := range held {
		s.log = append(s.log, w.Records...)
		s.core.Committed(s.now, 1)
	}
}

// restart has another coordinator take over, of what the log has.
func (s *script) restart() { s.held = nil; s.reload(kerr.NotCoordinator) }

func (s *script) reload(cause *kerr.Error) {
	s.core.Abandon(cause)
	if s.core.memory.Used() != 0 {
		s.say("%d bytes were not given back", s.core.memory.Used())
	}
	s.core, s.endings = s.fresh(), nil
	for _, r := range s.log {
		if err := s.core.Replay(coordination.NoProducer, r); err != nil {
			s.say("%v", err)
		}
	}
	s.core.OnLoaded(s.now)
}

// known is what a coordinator knows by the log.
func (c *Coordinator) known() string {
	var out strings.Builder
	for _, id := range slices.Sorted(maps.Keys(c.transactions)) {
		fmt.Fprintf(&out, "%s %+v\n", id, *c.transactions[id].txnMetadata)
	}
	for _, l := range []*list.List{&c.unused, &c.idle} {
		for e := l.Front(); e != nil; e = e.Next() {
			fmt.Fprintf(&out, "%s ", e.Value.(*transaction).id)
		}
		out.WriteString("in the order in which they may be forgotten\n")
	}
	return out.String()
}

// differs compares what is known with what the next coordinator would read, were all committed that
// was decided, and looks whether what is kept beside it fits.
func (s *script) differs() error {
	next := s.fresh()
	log := slices.Clone(s.log)
	for _, w := range s.held {
		log = append(log, w.Records...)
	}
	for _, r := range log {
		if err := next.Replay(coordination.NoProducer, r); err != nil {
			return err
		}
	}
	if live, replayed := s.core.known(), next.known(); live != replayed {
		return fmt.Errorf("known here:\n%s\nread by the next coordinator:\n%s", live, replayed)
	}
	return s.core.miscounted()
}

func (c *Coordinator) miscounted() error {
	var sum int64
	open := 0
	for id, t := range c.transactions {
		sum += t.memoryBytes()
		if !t.isIdle() {
			open++
		}
		if (c.open[id] == t) == t.isIdle() || t.state == ongoing && t.deadline == 0 || t.isIdle() && t.deadline != 0 {
			return fmt.Errorf("%s is %s, due at %d, open %v", id, t.state, t.deadline, c.open[id] == t)
		}
		if t.heapIndex != None && c.deadlines[t.heapIndex] != t || (t.heapIndex == None) != (t.deadline == 0) {
			return fmt.Errorf("%s is not where it is thought to be", id)
		}
	}
	if may := c.unused.Len() + c.idle.Len(); may != len(c.transactions)-open {
		return fmt.Errorf("%d ids may be forgotten, %d of %d have a transaction", may, open, len(c.transactions))
	}
	if open != len(c.open) || sum != c.memory.Used() {
		return fmt.Errorf("%d are open of %d, %d bytes are charged for %d", len(c.open), open, c.memory.Used(), sum)
	}
	return nil
}

func code(c int16) string { return name(kerr.TypedErrorForCode(c)) }

func name(err *kerr.Error) string {
	if err == nil {
		return "ok"
	}
	return err.Message
}
