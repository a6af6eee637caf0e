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

// TestScripts runs the data-driven tests in testdata. Each command sends a request, advances time
// or injects a fault. Its output lists the resulting responses and marker requests in order. Run
// `go test ./protocol/coordination/txn -rewrite` to update the expected output.
//
//	init     [producer=ID/EPOCH] [timeout=MS] [version=V]
//	add      producer=ID/EPOCH [of=TOPIC/PARTITION,…] [version=1]
//	verify   producer=ID/EPOCH [of=TOPIC/PARTITION]
//	commit   producer=ID/EPOCH [version=V]  default 5, which bumps the epoch
//	abort    producer=ID/EPOCH [version=V]
//	marked               complete all pending marker writes
//	epoch    N           set the producer epoch
//	no-ids | ids         disable or enable producer ID allocation
//	wait     MS          advance time and handle deadlines
//	set      MS          simulate a clock jump
//	hold | write | fail  delay writes, commit them, or fail them and reload
//	read-only on | off   reject requests that need a write
//	restart              load a new coordinator from the log
//	describe | list [states=S] [longer=MS] | survey | expire
//
// Every command accepts id=ID, which defaults to "a".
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
	now            int64
	coordinator    *Coordinator
	lastProducerID int64
	noProducerIDs  bool // producer ID allocation fails
	holdWrites     bool
	pendingWrites  []*coordination.Write
	log            []coordination.Record
	out            []string
	markers        []*PendingMarkers
}

func newScript() *script {
	s := &script{now: 1_000_000}
	s.coordinator = s.newCoordinator()
	return s
}

func (s *script) newCoordinator() *Coordinator {
	return New(Config{MaxTimeoutMS: 900_000, ExpirationMS: 10_000_000, ExpirationIntervalMS: 3_600_000,
		NextProducerID: func() (int64, bool) {
			if s.noProducerIDs {
				return 0, false
			}
			s.lastProducerID++
			return s.lastProducerID, true
		}})
}

func (s *script) printf(format string, args ...any) {
	s.out = append(s.out, fmt.Sprintf(format, args...))
}

type args struct {
	t *testing.T
	*datadriven.TestData
}

func (a args) text(key, fallback string) string {
	for _, arg := range a.CmdArgs {
		if arg.Key == key {
			return strings.Join(arg.Vals, ",")
		}
	}
	return fallback
}

func (a args) number(key string, fallback int64) int64 {
	a.MaybeScanArgs(a.t, key, &fallback)
	return fallback
}

// firstInt parses the first argument as an integer.
func (a args) firstInt() int64 {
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
		s.coordinator.AddPartitions(s.now, AddPartitionsRequest{id, producer, epoch, version, a.topics(), 0},
			func(err *kerr.Error) { s.printf("add %s", errorName(err)) })
	case "verify":
		topic := a.topics()[0]
		s.coordinator.JoinPartition(s.now, JoinRequest{
			id, producer, epoch, topic.Name, topic.Partitions[0], true, 0, 0,
		}, func(err *kerr.Error) { s.printf("verify %s", errorName(err)) })
	case "commit", "abort":
		s.end(id, producer, epoch, d.Cmd == "commit", int16(a.number("version", 5)))
	case "marked":
		s.completeMarkers()
	case "epoch":
		to := *s.coordinator.transactions[id].txnMetadata
		to.epoch = int16(a.firstInt())
		if err := s.coordinator.writeMetadata(id, &to); err != nil {
			t.Fatal(err)
		}
	case "no-ids", "ids":
		s.noProducerIDs = d.Cmd == "no-ids"
	default:
		s.runControlCommand(a, id)
	}
	s.flushWrites()
	if err := s.checkReplay(); err != nil {
		t.Fatalf("%s: %v", d.Pos, err)
	}
}

// runControlCommand runs a clock, fault injection or inspection command.
func (s *script) runControlCommand(a args, id string) {
	switch a.Cmd {
	case "wait":
		s.advanceTime(a.firstInt())
	case "set":
		s.now += a.firstInt()
		s.coordinator.ShiftDeadlines(a.firstInt())
	case "hold":
		s.holdWrites = true
	case "write":
		s.holdWrites = false
		s.finishWrites(nil)
	case "fail":
		s.holdWrites = false
		s.finishWrites(protocol.Errorf(kerr.RequestTimedOut, "injected failure"))
	case "read-only":
		s.coordinator.SetReadOnly(a.CmdArgs[0].Key == "on")
	case "restart":
		s.restart()
	case "expire":
		s.coordinator.ApplyRetention(s.now)
	case "describe":
		d := s.coordinator.Describe(id)
		s.printf("%s %s by %d/%d since %d: %v", errorCodeName(d.ErrorCode), d.State, d.ProducerID, d.ProducerEpoch,
			d.StartTimestamp, d.Topics)
	case "list":
		f := Filter{MinDurationMS: a.number("longer", 0)}
		if states := a.text("states", ""); states != "" {
			f.States = strings.Split(states, ",")
		}
		for _, t := range s.coordinator.List(s.now, f) {
			s.printf("%s %s by %d", t.TransactionalID, t.TransactionState, t.ProducerID)
		}
	case "survey":
		v := s.coordinator.Stats(2)
		s.printf("%d ids, %d open", v.IDs, v.OpenCount)
		for _, o := range v.Open {
			s.printf("%+v", o)
		}
	default:
		a.t.Fatalf("%s: no such command", a.Pos)
	}
}

func (s *script) init(id string, producer int64, epoch int16, timeout int32, version int16) {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version, r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch =
		version, &id, timeout, producer, epoch
	s.coordinator.InitProducerID(s.now, r, func(r kmsg.Response) {
		out := r.(*kmsg.InitProducerIDResponse)
		s.printf("%s is %s %d/%d", id, errorCodeName(out.ErrorCode), out.ProducerID, out.ProducerEpoch)
	})
}

func (s *script) end(id string, producer int64, epoch int16, commit bool, version int16) {
	r := kmsg.NewPtrEndTxnRequest()
	r.Version, r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = version, id, producer, epoch, commit
	s.coordinator.EndTxn(s.now, r, func(r kmsg.Response) {
		out := r.(*kmsg.EndTxnResponse)
		s.printf("end %s %d/%d", errorCodeName(out.ErrorCode), out.ProducerID, out.ProducerEpoch)
	})
}

// completeMarkers reports all pending markers as written.
func (s *script) completeMarkers() {
	markers := s.markers
	s.markers = nil
	for _, e := range markers {
		s.coordinator.OnMarkersWritten(s.now, e)
		s.flushWrites()
		s.coordinator.OnMarkersWritten(s.now, e) // must be idempotent
	}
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

// flushWrites collects new writes, commits them unless holdWrites is set, and collects pending
// markers.
func (s *script) flushWrites() {
	for w := s.coordinator.TakeWrites(); len(w) > 0; w = s.coordinator.TakeWrites() {
		s.pendingWrites = append(s.pendingWrites, w...)
		if !s.holdWrites {
			s.finishWrites(nil)
		}
	}
	for _, e := range s.coordinator.TakePendingMarkers() {
		s.markers = append(s.markers, e)
		s.printf("markers for %s: commit=%v of %d/%d, version %d, cause %d: %v",
			e.TransactionalID, e.Commit, e.ProducerID, e.ProducerEpoch, e.Version, e.Cause, e.Topics)
	}
}

// finishWrites commits the pending writes or, if err is non-nil, fails them and reloads the
// coordinator.
func (s *script) finishWrites(err *protocol.Error) {
	held := s.pendingWrites
	s.pendingWrites = nil
	if err != nil && len(held) > 0 {
		s.reload(coordination.TranslateAppendError(err))
		return
	}
	for _, w := range held {
		s.log = append(s.log, w.Records...)
		s.coordinator.Committed(s.now, 1)
	}
}

// restart discards pending writes and loads a new coordinator from the log.
func (s *script) restart() {
	s.pendingWrites = nil
	s.reload(kerr.NotCoordinator)
}

func (s *script) reload(cause *kerr.Error) {
	s.coordinator.Abandon(cause)
	if s.coordinator.memory.Used() != 0 {
		s.printf("leaked %d bytes", s.coordinator.memory.Used())
	}
	s.coordinator, s.markers = s.newCoordinator(), nil
	for _, r := range s.log {
		if err := s.coordinator.Replay(coordination.NoProducer, r); err != nil {
			s.printf("%v", err)
		}
	}
	s.coordinator.OnLoaded(s.now)
}

// dumpState formats the coordinator's persisted state.
func (c *Coordinator) dumpState() string {
	var out strings.Builder
	for _, id := range slices.Sorted(maps.Keys(c.transactions)) {
		fmt.Fprintf(&out, "%s %+v\n", id, *c.transactions[id].txnMetadata)
	}
	for _, l := range anonymousLists(c) {
		for e := l.Front(); e != nil; e = e.Next() {
			fmt.Fprintf(&out, "%s ", e.Value.(*transaction).id)
		}
		out.WriteString("(eviction order)\n")
	}
	return out.String()
}

// checkReplay compares the live state with a replay of all committed and pending writes, then
// checks the indexes and memory accounting.
func (s *script) checkReplay() error {
	next := s.newCoordinator()
	log := slices.Clone(s.log)
	for _, w := range s.pendingWrites {
		log = append(log, w.Records...)
	}
	for _, r := range log {
		if err := next.Replay(coordination.NoProducer, r); err != nil {
			return err
		}
	}
	if live, replayed := s.coordinator.dumpState(), next.dumpState(); live != replayed {
		return fmt.Errorf("live state:\n%s\ndiffers from replayed state:\n%s", live, replayed)
	}
	return s.coordinator.checkInvariants()
}

func (c *Coordinator) checkInvariants() error {
	var sum int64
	open := 0
	for id, t := range c.transactions {
		sum += t.memoryBytes()
		if !t.isIdle() {
			open++
		}
		if (c.open[id] == t) == t.isIdle() || t.state == ongoing && t.deadline == 0 || t.isIdle() && t.deadline != 0 {
			return fmt.Errorf("%s is inconsistent: state %s, deadline %d, open %v",
				id, t.state, t.deadline, c.open[id] == t)
		}
		if t.heapIndex != None && c.deadlines[t.heapIndex] != t || (t.heapIndex == None) != (t.deadline == 0) {
			return fmt.Errorf("%s has an incorrect deadline heap index", id)
		}
	}
	if evictable := anonymousLists(c)[0].Len() + anonymousLists(c)[1].Len(); evictable != len(c.transactions)-open {
		return fmt.Errorf("eviction lists contain %d IDs, but %d of %d IDs have an open transaction",
			evictable, open, len(c.transactions))
	}
	if open != len(c.open) || sum != c.memory.Used() {
		return fmt.Errorf("got %d open transactions, want %d; got %d bytes charged, want %d",
			len(c.open), open, c.memory.Used(), sum)
	}
	return nil
}

func errorCodeName(c int16) string { return errorName(kerr.TypedErrorForCode(c)) }

func errorName(err *kerr.Error) string {
	if err == nil {
		return "ok"
	}
	return err.Message
}

// anonymousLists returns the unused and idle lists of the anonymous principal, which runs all scripts.
func anonymousLists(c *Coordinator) []*list.List {
	if f := c.evictable[0]; f != nil {
		return []*list.List{&f.unused, &f.idle}
	}
	return []*list.List{list.New(), list.New()}
}
