package replica

import (
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// recorded is a tracer that keeps what is recorded.
func recorded() (*tracing.Tracer, func() []tracing.Span) {
	var all []tracing.Span
	return tracing.NewTracer(1, func(s tracing.Span) { all = append(all, s) }), func() []tracing.Span { return all }
}

func names(all []tracing.Span) (names []string) {
	for _, s := range all {
		names = append(names, s.Name)
	}
	return names
}

// staged is the entry that a leader makes of one batch.
func stagedEntry(t *testing.T) [][]byte {
	t.Helper()
	p := partition.New(partition.Limits{})
	p.Lead(5)
	if _, err := p.Stage(batch.Build([]batch.Record{{Value: []byte("x")}}), partition.StageOptions{AppendTime: -1}); err != nil {
		t.Fatal(err)
	}
	return p.Cut()
}

func appendOf(index uint64, data []byte) *storage.Append {
	return &storage.Append{Entries: []*raftpb.Entry{{Index: &index, Data: data}}}
}

func TestATracedBatchOnItsWay(t *testing.T) {
	tracer, seen := recorded()
	leader, follower := &entryTracer{tracer: tracer, raftGroup: 7, replica: 1}, &entryTracer{tracer: tracer, raftGroup: 7, replica: 2}
	root := tracing.Context{Trace: tracing.TraceID{1}, Span: tracing.SpanID{9}}
	request := &AppendRequest{Trace: &tracing.RequestTrace{Context: root, Name: "produce", Tracer: tracer}, sent: 1}
	data := stagedEntry(t)

	leader.onStaged(request, 0, 1, 2)
	leader.onProposed(11, 5, data)
	message := &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: new(uint64(5)), Entries: appendOf(11, data[0]).Entries}
	marks := leader.tracesForMessage(message)
	if len(marks) != 1 || marks[0].Index != 11 || marks[0].Trace != root.Trace {
		t.Fatalf("beside the message travels %v", marks)
	}
	here := leader.timingForWrite(appendOf(11, data[0]))
	leader.onSubmitted()
	step := NewStep(2, transport.Raft{Message: message, Marks: marks, Arrived: 20})
	follower.onMessageReceived(step)
	follower.onMessageReceived(step) // raft repeats
	there := follower.timingForWrite(appendOf(11, data[0]))
	here.Set(groupcommit.Times{Begin: 30, Durable: 40})
	there.Set(groupcommit.Times{Begin: 31, Durable: 41})
	leader.onWriteDurable()
	follower.onWriteDurable()
	leader.onApplied(11, 50)
	follower.onApplied(11, 60)

	want := []string{"queue", "propose", "append", "sync", "receive", "replicate", "append", "sync", "commit", "apply", "apply"}
	if got := names(seen()); !slices.Equal(got, want) {
		t.Fatalf("recorded %v, want %v", got, want)
	}
	by := map[tracing.SpanID]tracing.Span{}
	for _, s := range seen() {
		by[s.Span] = s
		if s.Trace != root.Trace || s.Location.Index != 11 && s.Name != "queue" || s.Location.Offset != 0 {
			t.Errorf("%s is of trace %x at %+v", s.Name, s.Trace, s.Location)
		}
	}
	parents := map[string]string{"commit": "", "replicate": "commit", "receive": "replicate", "queue": "", "propose": ""}
	for _, s := range seen() {
		parent, known := parents[s.Name]
		if known && by[s.Parent].Name != parent || parent == "" && known && s.Parent != root.Span {
			t.Errorf("%s lies below %q, want %q", s.Name, by[s.Parent].Name, parent)
		}
	}
	if len(leader.entries)+len(follower.entries)+len(leader.staged) != 0 {
		t.Error("something is followed after it was applied")
	}
	v := &View{traced: leader.committed}
	if got := v.TracedRanges(0, 1); len(got) != 1 || got[0].Context != root {
		t.Errorf("a fetch of the record finds %v", got)
	}
	if got := v.TracedRanges(1, 9); got != nil {
		t.Errorf("a fetch behind the record finds %v", got)
	}
}

func TestTracesEndWithTheLeadership(t *testing.T) {
	tracer, seen := recorded()
	tr := &entryTracer{tracer: tracer}
	tr.onStaged(&AppendRequest{Trace: &tracing.RequestTrace{Context: tracing.Context{Trace: tracing.TraceID{1}}, Tracer: tracer}}, 0, 1, 2)
	tr.onProposed(11, 5, stagedEntry(t))
	tr.onRoleOrTermChange(raft.Status{Role: raft.Leader, Term: 5}, raft.Status{Role: raft.Follower, Term: 6})
	tr.onApplied(11, 50)
	if got := names(seen()); !slices.Equal(got, []string{"queue"}) {
		t.Errorf("recorded %v of an entry that another leader decides about", got)
	}
}

func TestHandedOutIsBounded(t *testing.T) {
	tr := &entryTracer{}
	for i := range int64(3 * maxTracedRanges) {
		before := tr.committed
		tr.addCommittedRange(tracing.TracedRange{Base: i, Next: i + 1})
		if len(before) > 0 && before[len(before)-1].Base != i-1 {
			t.Fatal("a list that a view may show was changed")
		}
	}
	if len(tr.committed) != maxTracedRanges || tr.committed[maxTracedRanges-1].Base != 3*maxTracedRanges-1 {
		t.Errorf("%d are kept up to %d", len(tr.committed), tr.committed[len(tr.committed)-1].Base)
	}
}

func TestWithoutATracerNothingIsFollowed(t *testing.T) {
	tr := newEntryTracer(Options{})
	tr.onStaged(&AppendRequest{}, 0, 1, latency.Now())
	tr.onMessageReceived(&Step{Message: &raftpb.Message{}, Marks: []tracing.EntryTrace{{Index: 1}}})
	if tr.timingForWrite(appendOf(1, nil)) != nil || len(tr.entries) != 0 {
		t.Error("something is followed")
	}
}

// TestTheJournalWritesWhileAReplicaLooks has a replica look at how a traced write went, as it does
// when any of its writes is durable, while the journal finishes it. The race detector sees what is
// wrong.
func TestTheJournalWritesWhileAReplicaLooks(t *testing.T) {
	tracer, seen := recorded()
	follower := &entryTracer{tracer: tracer, raftGroup: 7, replica: 2}
	data := stagedEntry(t)
	message := &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: new(uint64(5)), Entries: appendOf(11, data[0]).Entries}
	follower.onMessageReceived(NewStep(2, transport.Raft{Message: message, Marks: []tracing.EntryTrace{{Index: 11, Context: tracing.Context{Trace: tracing.TraceID{1}, Span: tracing.SpanID{9}}}}, Arrived: 20}))
	j := groupcommit.New(memory.New(), groupcommit.Options{Fatal: func(err error) { t.Error(err) }})
	defer j.Close()
	at := storage.Position{Index: 10, Term: 5}
	a := appendOf(11, data[0])
	a.State = storage.State{RaftGroup: 7, Replica: 2, Start: at, Last: storage.Position{Index: 11, Term: 5}}
	a.Entries[0].Term = new(uint64(5))
	j.Writes([]groupcommit.Write{{Append: *a, Times: follower.timingForWrite(a)}})
	for deadline := time.Now().Add(time.Minute); len(seen()) == 0 && time.Now().Before(deadline); {
		follower.onWriteDurable()
	}
	if got := names(seen()); !slices.Equal(got, []string{"receive", "replicate", "append", "sync"}) {
		t.Errorf("recorded %v", got)
	}
}

// TestARequestIsAnsweredBeforeItsBatchIsCommitted has a request time out while a replica goes on
// with its batch. The race detector sees what is wrong; the way is recorded to its end.
func TestARequestIsAnsweredBeforeItsBatchIsCommitted(t *testing.T) {
	var mu sync.Mutex
	var all []tracing.Span
	tracer := tracing.NewTracer(1, func(s tracing.Span) { mu.Lock(); defer mu.Unlock(); all = append(all, s) })
	traced := &tracing.RequestTrace{Context: tracing.Context{Trace: tracing.TraceID{1}, Span: tracing.SpanID{9}}, Name: "produce", Tracer: tracer}
	leader, data := &entryTracer{tracer: tracer, raftGroup: 7, replica: 1}, stagedEntry(t)
	var answered sync.WaitGroup
	answered.Go(func() { traced.End(1000, "REQUEST_TIMED_OUT") })
	leader.onStaged(&AppendRequest{Trace: traced}, 0, 1, 2)
	leader.onProposed(11, 5, data)
	leader.onSubmitted()
	proposed := latency.Now()
	answered.Wait()
	leader.onApplied(11, proposed+1)
	for _, want := range []string{"answer", "produce", "commit"} {
		at := slices.IndexFunc(all, func(s tracing.Span) bool { return s.Name == want })
		if at < 0 || want == "commit" && (all[at].Begin < 2 || all[at].Begin > proposed) {
			t.Errorf("%s is missing, or begins with the answer: %+v", want, all)
		}
	}
}
