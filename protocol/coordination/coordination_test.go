package coordination

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// kvStateMachine is a minimal state machine that stores the latest value for each key.
type kvStateMachine struct {
	Uncommitted
	Writer
	values map[string]string
}

func newKVStateMachine(limit int) *kvStateMachine {
	s := &kvStateMachine{values: make(map[string]string)}
	s.Writer = NewWriter(&s.Uncommitted, new(NewAccount(nil)), s.decode, limit)
	return s
}

type putChange struct {
	store      *kvStateMachine
	key, value string
}

func (s *kvStateMachine) decode(producer Producer, r Record) (Change, error) {
	change := &putChange{s, string(r.Key), string(r.Value)}
	switch {
	case producer.Control:
		return nil, nil
	case change.value == "broken":
		change.value = "lost"
		return change, errors.New("malformed record")
	case change.value == "blurred":
		change.value = "blurry"
	case change.value == "misplaced":
		change.key = "elsewhere"
	case change.value == "foreign":
		return nil, nil
	}
	return change, nil
}

func (p *putChange) Key() string { return p.key }
func (p *putChange) Apply()      { p.store.values[p.key] = p.value }
func (p *putChange) Record() Record {
	return Record{Key: []byte(p.key), Value: []byte(p.value)}
}

func putRecords(key, value string) []Record {
	return []Record{{Key: []byte(key), Value: []byte(value)}}
}

// A write is rejected without effect if any of its records fails to round-trip.
func TestWriteRejectsRoundTripMismatch(t *testing.T) {
	for _, value := range []string{"broken", "blurred", "misplaced", "foreign"} {
		s := newKVStateMachine(0)
		records := append(putRecords("k", "first"), putRecords("k", value)...)
		if err := s.Write("k", records); err != kerr.UnknownServerError {
			t.Errorf("%s: %v", value, err)
		}
		if len(s.values) != 0 || len(s.TakeWrites()) != 0 {
			t.Errorf("%s: rejected write had side effects; state: %v", value, s.values)
		}
	}
}

// Replay applies the usable part of a corrupt record and returns an error. It skips unknown record
// types.
func TestReplayAppliesPartialChange(t *testing.T) {
	s := newKVStateMachine(0)
	if err := s.Replay(NoProducer, putRecords("a", "broken")[0]); err == nil || s.values["a"] != "lost" {
		t.Errorf("%v, %v", err, s.values)
	}
	marker := Producer{ID: 1, Transactional: true, Control: true}
	if err := s.Replay(marker, putRecords("b", "x")[0]); err != nil || len(s.values) != 1 {
		t.Errorf("%v, %v", err, s.values)
	}
}

// A response waits only for earlier writes to its own key.
func TestResponsesDeferredUntilCommit(t *testing.T) {
	s := newKVStateMachine(0)
	var responses []string
	respond := func(label string) func(*kerr.Error) {
		return func(err *kerr.Error) {
			if err != nil {
				label += " " + err.Message
			}
			responses = append(responses, label)
		}
	}
	write := func(key string) {
		if err := s.Write(key, putRecords(key, "x")); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(when string, want ...string) {
		t.Helper()
		if !slices.Equal(responses, want) {
			t.Errorf("%s: got responses %q, want %q", when, responses, want)
		}
		responses = nil
	}
	s.AfterCommit("a", respond("no pending writes"))
	expect("before any write", "no pending writes")
	write("a")
	s.AfterCommit("a", respond("a1"))
	write("b")
	s.AfterCommit("b", respond("b"))
	s.AfterCommit("c", respond("c"))
	s.AfterCommitAll(respond("all"))
	write("a")
	s.AfterCommit("a", respond("a2"))
	expect("before a commit", "c")
	if n := len(s.TakeWrites()); n != 3 {
		t.Fatalf("got %d writes, want 3", n)
	}
	s.Committed(1, 1)
	expect("after the first commit", "a1")
	s.AfterCommit("b", respond("b again"))
	s.Committed(2, 1)
	expect("after the second commit", "b", "all", "b again")
	reply := s.DeferReply("a", func(kmsg.Response) { responses = append(responses, "held") },
		func(err *kerr.Error) kmsg.Response {
			responses = append(responses, err.Message)
			return nil
		})
	reply(nil)
	ran := false
	if !s.OnCommit("a", func(int64) { ran = true }) || s.OnCommit("b", func(int64) { ran = true }) {
		t.Error("want OnCommit to return true for key a and false for key b")
	}
	s.Uncommitted.Abandon(kerr.NotCoordinator)
	expect("abandoned", "a2 NOT_COORDINATOR", "NOT_COORDINATOR", "held")
	if ran {
		t.Error("OnCommit callback ran without a commit")
	}
}

// The leadership check runs only for responses without a pending write, and never after Abandon.
func TestLeadershipCheckDefersResponses(t *testing.T) {
	s, checks, responses := newKVStateMachine(0), 0, 0
	respond := func(*kerr.Error) { responses++ }
	s.SetLeadershipCheck(func(done func(*kerr.Error)) { checks++ })
	s.AfterCommit("a", respond)
	s.AfterCommitAll(respond)
	if checks != 2 || responses != 0 {
		t.Errorf("got %d checks and %d responses, want 2 and 0", checks, responses)
	}
	if err := s.Write("a", putRecords("a", "x")); err != nil {
		t.Fatal(err)
	}
	s.AfterCommit("a", respond)
	s.Committed(1, len(s.TakeWrites()))
	if checks != 2 || responses != 1 {
		t.Errorf("after commit: got %d checks and %d responses, want 2 and 1", checks, responses)
	}
	s.Uncommitted.Abandon(kerr.NotCoordinator)
	s.AfterCommit("a", respond)
	if checks != 2 || responses != 2 {
		t.Errorf("after Abandon: got %d checks and %d responses, want 2 and 2", checks, responses)
	}
}

func TestReadOnlyRejectsWrites(t *testing.T) {
	s := newKVStateMachine(0)
	s.SetReadOnly(true)
	if err := s.Write("a", putRecords("a", "x")); err != kerr.CoordinatorNotAvailable || len(s.values) != 0 ||
		s.Writable() {
		t.Errorf("%v, %v", err, s.values)
	}
}

// Write rejects oversized input. WriteAll splits it and appends the trailer to each write.
func TestLargeWritesAreSplit(t *testing.T) {
	s := newKVStateMachine(1000)
	var records []Record
	for range 30 {
		records = append(records, putRecords("k", strings.Repeat("x", 50))...)
	}
	if err := s.Write("k", records); err != kerr.RecordListTooLarge {
		t.Errorf("oversized write: got %v, want RECORD_LIST_TOO_LARGE", err)
	}
	if err := s.WriteAll("k", records, putRecords("k", "last")...); err != nil {
		t.Fatal(err)
	}
	writes, n := s.TakeWrites(), 0
	for _, w := range writes {
		last := len(w.Records) - 1
		if n += last; w.Bytes() > 1000 || string(w.Records[last].Value) != "last" {
			t.Errorf("got a %d-byte write ending in %q, want at most 1000 bytes ending in the trailer",
				w.Bytes(), w.Records[last].Value)
		}
	}
	if n != 30 || len(writes) < 3 {
		t.Errorf("got %d records in %d writes, want 30 in at least 3", n, len(writes))
	}
}

// Batching preserves order, separates producers and isolates transaction markers.
func TestBatchesSplitByProducer(t *testing.T) {
	one, two := Producer{ID: 1, Transactional: true}, Producer{ID: 2, Transactional: true}
	marker := Producer{ID: 1, Transactional: true, Control: true}
	s := newKVStateMachine(0)
	for _, producer := range []Producer{NoProducer, NoProducer, one, one, two, NoProducer} {
		if err := s.WriteAsProducer(producer, "k", putRecords("k", "x")); err != nil {
			t.Fatal(err)
		}
	}
	writes := s.TakeWrites()
	for range 2 {
		writes = append(writes, &Write{Producer: marker, Records: putRecords("k", "x")})
	}
	lengths := func(limit int) (all []int) {
		for _, b := range SplitIntoBatches(writes, limit) {
			all = append(all, len(b))
		}
		return all
	}
	if got := lengths(1000); !slices.Equal(got, []int{2, 2, 1, 1, 1, 1}) {
		t.Errorf("got batch lengths %v, want [2 2 1 1 1 1]", got)
	}
	if got := lengths(1); len(got) != len(writes) {
		t.Errorf("got batch lengths %v, want one oversized write per batch", got)
	}
}

type fakeBudget struct{ left int64 }

func (b *fakeBudget) Charge(_ fairshare.ID, n int64)   { b.left -= n }
func (b *fakeBudget) Reserve() *Reserve                { return nil }
func (b *fakeBudget) Available(fairshare.Tenant) int64 { return b.left }

func TestAccountCloseReleasesMemory(t *testing.T) {
	p := &fakeBudget{100}
	a := NewAccount(p)
	a.Charge("k", 60)
	if !a.AdmitGrowth("k", 40) || a.AdmitGrowth("k", 41) || !a.AdmitGrowth("k", -1) || a.Used() != 60 {
		t.Errorf("got account %+v and budget %+v, want 60 bytes used and 40 available", a, p)
	}
	a.Charge("k", -10)
	if a.Close(); p.left != 100 || a.Used() != 0 {
		t.Errorf("got account %+v and budget %+v, want all memory released", a, p)
	}
	if unbounded := NewAccount(nil); !unbounded.AdmitGrowth("k", 1<<60) {
		t.Error("account with a nil budget is not unlimited")
	}
}

func TestTranslateAppendError(t *testing.T) {
	for from, want := range map[*kerr.Error]*kerr.Error{
		kerr.NotLeaderForPartition: kerr.NotCoordinator,
		kerr.MessageTooLarge:       kerr.UnknownServerError,
		kerr.RequestTimedOut:       kerr.CoordinatorNotAvailable,
	} {
		if got := TranslateAppendError(protocol.Errorf(from, "x")); got != want {
			t.Errorf("%v: got %v, want %v", from, got, want)
		}
	}
}
