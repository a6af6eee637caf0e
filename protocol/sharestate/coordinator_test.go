package sharestate

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

var key = Key{"g", [16]byte{1}, 3}

// The bytes are those that the classes of Kafka 4.4.0 write.
func TestRecordsAreKafkas(t *testing.T) {
	s := &State{StateEpoch: 2, LeaderEpoch: 3, Snapshot: 1, created: 6, written: 7}
	s.Saved = sharedelivery.Saved{Start: 4, Done: 5, Batches: []sharedelivery.Batch{{First: 8, Last: 9, State: sharedelivery.Acknowledged, Count: 1}}}
	r := key.is(s)
	const wantKey, wantValue = "00000001670100000000000000000000000000000000000003",
		"000000000001000000020000000300000000000000040000000000000006000000000000000702000000000000000800000000000000090200010001000400000005"
	if hex.EncodeToString(r.Key) != wantKey || hex.EncodeToString(r.Value) != wantValue {
		t.Errorf("%x %x", r.Key, r.Value)
	}
	c := New(Config{})
	if err := c.Replay(coordination.NoProducer, r); err != nil || !reflect.DeepEqual(c.states[key], s) {
		t.Errorf("read as %+v, %v", c.states[key], err)
	}
	for n := range r.Value {
		if err := c.Replay(coordination.NoProducer, coordination.Record{Key: r.Key, Value: r.Value[:n]}); err == nil {
			t.Errorf("%d bytes of %d are read", n, len(r.Value))
		}
	}
	if key.String() != "g:AQAAAAAAAAAAAAAAAAAAAA:3" {
		t.Errorf("its coordinator is found by %s", key)
	}
}

// script answers what is asked of a core, and commits all that it writes.
type script struct {
	*Coordinator
	log []coordination.Record
}

func (s *script) ask(ask func(Outcome)) (is State, err *kerr.Error) {
	answered := 0
	ask(func(got State, failed *kerr.Error) { answered, is, err = answered+1, got, failed })
	writes := s.TakeWrites()
	if len(writes) > 0 && answered > 0 {
		panic("answered before it was committed")
	}
	for _, w := range writes {
		s.log = append(s.log, w.Records...)
	}
	if s.Committed(1, len(writes)); answered != 1 {
		panic("not answered once")
	}
	return is, err
}

// Who read last alone writes, over what it knows, and the state that a group was set to counts.
func TestWhoReadLastWrites(t *testing.T) {
	s := &script{Coordinator: New(Config{})}
	do := func(a Act, is State) (State, *kerr.Error) {
		return s.ask(func(o Outcome) { s.Do(1, Command{Act: a, Key: key, Is: is}, o) })
	}
	read := func(epoch int32) (State, *kerr.Error) { return do(Read, State{LeaderEpoch: epoch}) }
	write := func(over State, start int64) (State, *kerr.Error) {
		over.Saved = sharedelivery.Saved{Start: start}
		return do(Write, over)
	}
	_, err := s.ask(func(o Outcome) { s.Do(1, Command{Act: Read, Key: key, There: true}, o) })
	if err != kerr.GroupIDNotFound || len(s.states) > 0 {
		t.Errorf("what is not there is read: %v, %d are there", err, len(s.states))
	}
	if _, err := write(State{}, 1); err != kerr.FencedStateEpoch {
		t.Errorf("a write of what is not there: %v", err)
	}
	first, err := read(5)
	if err != nil || first.Start != Unset {
		t.Errorf("the first leader finds %+v, %v", first, err)
	}
	wrote, err := write(first, 7)
	if err != nil || wrote.Start != 7 {
		t.Errorf("written as %+v, %v", wrote, err)
	}
	if _, err := write(first, 6); err != kerr.FencedLeaderEpoch {
		t.Errorf("a write that was under way for long: %v", err)
	}
	again, err := read(5)
	if err != nil || again.Start != 7 {
		t.Errorf("the same leader finds %+v, %v", again, err)
	}
	if _, err := write(wrote, 6); err != kerr.FencedLeaderEpoch {
		t.Errorf("a write from before the state was read again: %v", err)
	}
	next, err := read(6)
	if err != nil || next.Start != 7 {
		t.Errorf("the next leader finds %+v, %v", next, err)
	}
	if _, err := write(again, 8); err != kerr.FencedLeaderEpoch {
		t.Errorf("the leader before writes: %v", err)
	}
	if _, err := read(5); err != kerr.FencedLeaderEpoch {
		t.Errorf("the leader before reads: %v", err)
	}
	set, err := do(Set, State{Saved: sharedelivery.Saved{Start: 2}})
	if _, fenced := write(next, 9); err != nil || set.StateEpoch != 1 || fenced != kerr.FencedStateEpoch {
		t.Errorf("set to %+v, %v, and then %v", set, err, fenced)
	}
	other := New(Config{})
	for _, r := range s.log {
		if err := other.Replay(coordination.NoProducer, r); err != nil {
			t.Fatal(err)
		}
	}
	if !reflect.DeepEqual(other.states, s.states) {
		t.Errorf("the next coordinator knows %+v", other.states[key])
	}
	if _, err := do(Delete, State{}); err != nil || s.memory.Used() != 0 {
		t.Errorf("%v, %d bytes are left", err, s.memory.Used())
	}
	if _, err := do(Look, State{}); err != kerr.GroupIDNotFound {
		t.Errorf("after its end: %v", err)
	}
}

// purse has so many bytes.
type purse struct{ left int64 }

func (p *purse) Charge(bytes int64) { p.left -= bytes }
func (p *purse) Available() int64   { return p.left }

// A state may grow as long as there is memory, or it is small, and shrink in any case.
func TestStatesGrowIntoWhatIsLeft(t *testing.T) {
	memory := &purse{32 << 10}
	s := &script{Coordinator: New(Config{Budget: memory})}
	do := func(a Act, is State) (State, *kerr.Error) {
		return s.ask(func(o Outcome) { s.Do(1, Command{Act: a, Key: key, Is: is}, o) })
	}
	is, err := do(Read, State{})
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		batches int
		left    int64
		want    *kerr.Error
	}{{2000, memory.left, NoRoom}, {500, memory.left, nil}, {400, -1, nil}, {401, -1, NoRoom}, {50, -1, nil}, {100, -1, nil}} {
		memory.left = step.left
		next := is
		next.Saved = sharedelivery.Saved{Batches: make([]sharedelivery.Batch, step.batches)}
		got, err := do(Write, next)
		if err != step.want {
			t.Errorf("%+v: %v", step, err)
		}
		if err == nil {
			is = got
		}
	}
}

// What is left of topics that were deleted goes, but not at once: the news of a topic may be late.
func TestStatesGoAfterTheirTopics(t *testing.T) {
	gone := false
	s := &script{Coordinator: New(Config{Gone: func([16]byte) bool { return gone }, Check: func(Key, int32) {}})}
	s.Do(1, Command{Act: Read, Key: key}, func(State, *kerr.Error) {})
	for _, step := range []struct {
		now  int64
		gone bool
		left int
	}{{goneMS * 2, false, 1}, {goneMS, true, 1}, {goneMS * 2, true, 0}} {
		gone = step.gone
		if s.ApplyRetention(step.now); len(s.states) != step.left {
			t.Errorf("%+v: %d are left", step, len(s.states))
		}
	}
}

// What records wait for later is kept in a tag of Troupe's own, which Kafka's tools pass over.
func TestWhatWaitsIsKept(t *testing.T) {
	s := &State{Saved: sharedelivery.Saved{Start: 4, Delay: &sharedelivery.DelayState{DueWatermark: 1, EnforcedFrom: 2, Deferred: []sharedelivery.DeferredRange{{First: 3, Last: 4, Due: 5, Done: 6}}}}}
	r := key.is(s)
	const want = "02000400000000e80731" + "0000000000000001" + "0000000000000002" + "02" + "0000000000000003" + "0000000000000004" + "0000000000000005" + "0000000000000006"
	if got := hex.EncodeToString(r.Value); !strings.HasSuffix(got, want) {
		t.Errorf("%s, want …%s", got, want)
	}
	c := New(Config{})
	if err := c.Replay(coordination.NoProducer, r); err != nil || !reflect.DeepEqual(c.states[key], s) {
		t.Errorf("read as %+v, %v", c.states[key], err)
	}
	for n := range r.Value {
		if err := c.Replay(coordination.NoProducer, coordination.Record{Key: r.Key, Value: r.Value[:n]}); err == nil {
			t.Errorf("%d bytes of %d are read", n, len(r.Value))
		}
	}
}

// What is left of groups that are gone, or never were, goes too, unless somebody reads meanwhile.
// All are looked for by and by.
func TestStatesGoAfterTheirGroups(t *testing.T) {
	type asked struct {
		Key
		snapshot int32
	}
	var all []asked
	s := &script{Coordinator: New(Config{Gone: func([16]byte) bool { return false }, Check: func(k Key, snapshot int32) { all = append(all, asked{k, snapshot}) }})}
	read := func(k Key) {
		if _, err := s.ask(func(o Outcome) { s.Do(1, Command{Act: Read, Key: k}, o) }); err != nil {
			t.Fatal(err)
		}
	}
	const states = 2*mostChecked + 10
	for n := range int32(states) {
		read(Key{"g", [16]byte{1}, n})
	}
	if s.ApplyRetention(goneMS); len(all) > 0 {
		t.Errorf("%d groups are looked for at once", len(all))
	}
	looked := make(map[Key]bool)
	for range 3 {
		all = nil
		if s.ApplyRetention(2 * goneMS); len(all) != mostChecked {
			t.Errorf("%d groups are looked for", len(all))
		}
		for _, d := range all {
			looked[d.Key] = true
		}
	}
	if len(looked) != states {
		t.Errorf("%d of %d groups were looked for", len(looked), states)
	}
	read(all[0].Key)
	for _, d := range all[:2] {
		s.Forsake(d.Key, d.snapshot)
	}
	if s.states[all[0].Key] == nil || s.states[all[1].Key] != nil {
		t.Errorf("one was read again, the other not: %v %v", s.states[all[0].Key], s.states[all[1].Key])
	}
}
