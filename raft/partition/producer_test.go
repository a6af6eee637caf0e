package partition

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The rules of Kafka's ProducerAppendInfo.checkSequence and ProducerStateEntry.findDuplicateBatch.
func TestProducerSequences(t *testing.T) {
	const id = 7
	for name, test := range map[string]struct {
		before      []batchSpec
		send        batchSpec
		want        *kerr.Error
		duplicateOf int64 // offset of the original batch; 0 if new
	}{
		"unknown producer may start at any sequence": {send: batchSpec{producer: id, seq: 41}},
		"next sequence": {before: []batchSpec{{seq: 0, records: 3}}, send: batchSpec{seq: 3}},
		"sequence gap": {
			before: []batchSpec{{seq: 0, records: 3}},
			send:   batchSpec{seq: 4},
			want:   kerr.OutOfOrderSequenceNumber,
		},
		"suffix of last batch": {
			before: []batchSpec{{seq: 0, records: 3}},
			send:   batchSpec{seq: 2},
			want:   kerr.OutOfOrderSequenceNumber,
		},
		"superset of last batch": {
			before: []batchSpec{{seq: 0, records: 3}},
			send:   batchSpec{seq: 0, records: 4},
			want:   kerr.OutOfOrderSequenceNumber,
		},
		"duplicate of last batch": {
			before:      []batchSpec{{seq: 0}, {seq: 1, records: 2}},
			send:        batchSpec{seq: 1, records: 2},
			duplicateOf: 2,
		},
		"duplicate of fifth-last batch": {
			before:      []batchSpec{{seq: 0}, {seq: 1}, {seq: 2}, {seq: 3}, {seq: 4}, {seq: 5}},
			send:        batchSpec{seq: 1},
			duplicateOf: 2,
		},
		"duplicate of sixth-last batch": {
			before: []batchSpec{{seq: 0}, {seq: 1}, {seq: 2}, {seq: 3}, {seq: 4}, {seq: 5}},
			send:   batchSpec{seq: 0},
			want:   kerr.OutOfOrderSequenceNumber,
		},
		"an older epoch": {
			before: []batchSpec{{epoch: 2}},
			send:   batchSpec{epoch: 1, seq: 1},
			want:   kerr.InvalidProducerEpoch,
		},
		"a newer epoch begins at 0": {
			before: []batchSpec{{seq: 0}, {seq: 1}},
			send:   batchSpec{epoch: 1, seq: 0},
		},
		"new epoch with nonzero sequence": {
			before: []batchSpec{{seq: 0}, {seq: 1}},
			send:   batchSpec{epoch: 1, seq: 2},
			want:   kerr.OutOfOrderSequenceNumber,
		},
		"new epoch reuses a sequence": {before: []batchSpec{{seq: 0}}, send: batchSpec{epoch: 1, seq: 0}},
		"sequence wraparound":         {before: []batchSpec{{seq: math.MaxInt32}}, send: batchSpec{seq: 0}},
		"wraparound within a batch": {
			before: []batchSpec{{seq: math.MaxInt32 - 1, records: 4}},
			send:   batchSpec{seq: 2},
		},
		"duplicate in new epoch": {
			before:      []batchSpec{{seq: 5}, {epoch: 1, seq: 0}},
			send:        batchSpec{epoch: 1, seq: 0},
			duplicateOf: 2,
		},
		"duplicate across wraparound": {
			before:      []batchSpec{{seq: math.MaxInt32 - 1, records: 4}},
			send:        batchSpec{seq: math.MaxInt32 - 1, records: 4},
			duplicateOf: 1,
		},
	} {
		for _, phase := range phases {
			s := newSingleReplica(t, Limits{})
			s.commit(plainBatch("so that no offset is 0"))
			for _, b := range test.before {
				b.producer = id
				s.stage(b)
			}
			s.advanceTo(phase)
			end := s.p.staged.next

			test.send.producer = id
			at, err := s.p.Stage(test.send.batch(), StageOptions{AppendTime: -1})

			if !isKafkaError(err, test.want) {
				t.Errorf("%s, %s: got error %v, want %v", name, phase, err, test.want)
				continue
			}
			if test.want != nil {
				continue
			}

			if test.duplicateOf == 0 {
				if at.BaseOffset != end {
					t.Errorf("%s, %s: offset = %v, want %v", name, phase, at.BaseOffset, end)
				}
				continue
			}

			originalEnd := test.duplicateOf + int64(max(test.send.records, 1))
			if at.BaseOffset != test.duplicateOf {
				t.Errorf("%s, %s: base offset of the duplicate = %v, want %v",
					name, phase, at.BaseOffset, test.duplicateOf)
			}
			if at.EndOffset != originalEnd {
				t.Errorf("%s, %s: end offset of the duplicate = %v, want %v", name, phase, at.EndOffset, originalEnd)
			}
			if s.p.staged.next != end {
				t.Errorf("%s, %s: log end after the duplicate = %v, want %v", name, phase, s.p.staged.next, end)
			}
		}
	}
}

// advanceTo moves the staged entries to the named phase: "staged", "in the log", "committed" or
// "restored".
func (s *singleReplica) advanceTo(phase string) {
	s.t.Helper()
	if phase == "staged" {
		return
	}

	s.propose()
	if phase == "in the log" {
		s.becomeLeader(s.term + 1)
		return
	}

	s.apply()
	if phase == "restored" {
		p := New(Limits{})
		if err := p.Restore(s.p.Snapshot()); err != nil {
			s.t.Fatal(err)
		}
		s.p = p
		s.becomeLeader(s.term + 1)
	}
}

// advanceClock commits a clock entry if one is due.
func (s *singleReplica) advanceClock(now, expiration int64) (due bool) {
	s.t.Helper()
	if due = s.p.ClockDue(now, expiration); due {
		s.p.StageClock(now, expiration)
		s.propose()
		s.apply()
	}
	return due
}

// Idle producers expire by the leader's clock, never early and regardless of client timestamps.
func TestProducerExpiresByLeaderClock(t *testing.T) {
	const expiration = 1000
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 1, time: 5})
	s.commit(batchSpec{producer: 2, time: 5})
	s.commit(batchSpec{producer: -1, time: 1 << 60}) // far-future client timestamp

	// Producer 1 is idle from the first clock entry, and producer 2 from the second.
	if !s.advanceClock(10_000, expiration) {
		t.Fatal("no clock entry to start the idle timers")
	}
	s.commit(batchSpec{producer: 2, seq: 1, time: 5})
	if s.advanceClock(10_100, expiration) {
		t.Fatal("clock entry due before 1/8 of the expiration")
	}

	for now := int64(10_125); now <= 11_000; now += 125 {
		s.advanceClock(now, expiration)
		s.becomeLeader(s.term + 1)
		if s.p.Producers() != 2 {
			t.Fatalf("got %d producers at time %d, want 2", s.p.Producers(), now)
		}
	}

	// Only producer 1 expires, after which it may restart at any sequence.
	if !s.advanceClock(11_001, expiration) {
		t.Fatal("no clock entry to expire producer 1")
	}
	if got := s.p.producers[1]; got != nil {
		t.Fatalf("state of expired producer 1 = %v, want nil", got)
	}
	if s.p.producers[2] == nil {
		t.Fatal("producer 2 expired early")
	}
	at := s.stage(batchSpec{producer: 1, seq: 17})
	if at.BaseOffset != s.p.next {
		t.Fatalf("offset of the restarted producer's batch = %v, want %v", at.BaseOffset, s.p.next)
	}
	s.p.DiscardStagedEntries()

	if !s.advanceClock(11_126, expiration) {
		t.Fatal("no clock entry to expire producer 2")
	}
	if got := s.p.Producers(); got != 0 {
		t.Fatalf("producers after both expired = %v, want 0", got)
	}

	if s.advanceClock(1<<40, expiration) {
		t.Fatal("unnecessary clock entry")
	}
}

// Producers do not expire because of a clock regression.
func TestProducerExpirationToleratesClockRegression(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 1, time: 7})

	for _, now := range []int64{1 << 41, 5, 1 << 40, 0, 1 << 41} {
		s.advanceClock(now, 1<<41)
		s.restart()
		if s.p.Producers() != 1 {
			t.Fatalf("got %d producers at time %d, want 1", s.p.Producers(), now)
		}
	}

	if _, idle := (*producer)(nil).withBatch(batchSpec{producer: 1, time: 1 << 60}.batch()).idleSince(); idle {
		t.Fatal("far-future timestamp was interpreted as an idle time")
	}
}

// At the limit, active producers are not evicted. New producers receive a retriable error until
// capacity is available.
func TestProducerLimitRejectsNewProducers(t *testing.T) {
	const limit = 256
	s := newSingleReplica(t, Limits{})
	o := StageOptions{AppendTime: -1, MaxProducers: limit}
	first := batchSpec{producer: 1 << 40, seq: 0, value: "the first"}
	s.commit(first)

	// The limit counts staged, appended and applied producers.
	rejected := 0
	for id := range int64(5 * limit) {
		_, err := s.p.Stage(batchSpec{producer: id}.batch(), o)
		if err != nil {
			if err != ErrTooManyProducers {
				t.Fatalf("producer %d: error = %v, want %v", id, err, ErrTooManyProducers)
			}
			if !err.Kafka.Retriable {
				t.Fatalf("error %v is not retriable", err)
			}
			rejected++
		}

		if id%3 == 0 {
			s.propose()
		}
		if id%7 == 0 {
			s.apply()
		}
	}

	s.propose()
	s.apply()
	if got := s.p.Producers(); got != limit {
		t.Fatalf("tracked producers = %v, want %v", got, limit)
	}
	if rejected != 4*limit+1 {
		t.Fatalf("rejected producers = %v, want %v", rejected, 4*limit+1)
	}

	// The limit affects only new idempotent producers.
	at, err := s.p.Stage(first.batch(), o)
	if err != nil {
		t.Fatalf("stage a duplicate: %v", err)
	}
	if at.BaseOffset != 0 {
		t.Fatalf("offset of the duplicate = %v, want 0", at.BaseOffset)
	}
	if _, err := s.p.Stage(batchSpec{producer: 7, seq: 1}.batch(), o); err != nil {
		t.Fatalf("known producer was rejected: %v", err)
	}
	if _, err := s.p.Stage(txnBatch(1<<41, 0, -1).batch(), o); err != nil {
		t.Fatalf("coordinator batch was rejected: %v", err)
	}
	if _, err := s.p.Stage(plainBatch("without an id").batch(), o); err != nil {
		t.Fatalf("non-idempotent batch was rejected: %v", err)
	}

	// Expiration frees capacity.
	s.p.DiscardStagedEntries()
	s.advanceClock(1000, 100)
	s.advanceClock(2000, 100)
	if _, err := s.p.Stage(batchSpec{producer: 1 << 41}.batch(), o); err != nil {
		t.Fatalf("new producer was rejected below the limit: %v", err)
	}
	if n := len(s.p.Snapshot()); n > limit*50 {
		t.Fatalf("the snapshot has %d bytes, want at most %d", n, limit*50)
	}
}

// Near the limit, the longest-idle producers expire early, but never within the client retry period
// or with an open transaction.
func TestProducerExpirationShortensNearLimit(t *testing.T) {
	const limit, day, minute = 256, 86_400_000, 60_000
	s := newSingleReplica(t, Limits{})
	o := StageOptions{AppendTime: -1, MaxProducers: limit}
	now := int64(1 << 40)
	advance := func(after int64) {
		s.p.DiscardStagedEntries()
		now += after
		s.advanceClock(now, s.p.ProducerExpiration(now, day, limit))
	}

	addProducers := func(from, n int64) (accepted int) {
		for id := from; id < from+n; id++ {
			if _, err := s.p.Stage(batchSpec{producer: id}.batch(), o); err == nil {
				accepted++
			}
		}
		s.propose()
		s.apply()
		return accepted
	}

	expectTracked := func(id int64, want bool) {
		t.Helper()
		if got := s.p.producers[id] != nil; got != want {
			t.Fatalf("producer %d: tracked = %t, want %t", id, got, want)
		}
	}

	// With free capacity, the configured expiration applies.
	const inTransaction = 1 << 40
	s.commit(txnBatch(inTransaction, 0, 0))
	addProducers(0, 100)
	advance(minute)
	if got := s.p.ProducerExpiration(now, day, limit); got != day {
		t.Fatalf("expiration with free capacity = %v, want %v", got, day)
	}

	// At the limit, only the oldest 100 producers expire.
	addProducers(100, 60)
	advance(10 * minute)
	accepted := addProducers(1000, 2*limit)
	if accepted != limit-161 {
		t.Fatalf("producers accepted up to the limit = %v, want %v", accepted, limit-161)
	}
	advance(minute)
	expectTracked(99, false)
	expectTracked(100, true)
	expectTracked(1000, true)
	if got := s.p.Producers(); got != limit-100 {
		t.Fatalf("producers after the early expiration = %v, want %v", got, limit-100)
	}

	// An expired producer's duplicate is still detected, and uses no capacity.
	again, err := s.p.Stage(batchSpec{producer: 99}.batch(), o)
	if err != nil {
		t.Fatalf("stage an expired producer's duplicate: %v", err)
	}
	if again.BaseOffset != 100 {
		t.Fatalf("offset of the duplicate = %v, want 100", again.BaseOffset)
	}
	if again.NewProducer {
		t.Fatal("the duplicate was attributed to a new producer")
	}
	accepted = addProducers(2000, 2*limit)
	if accepted != 100 {
		t.Fatalf("producers accepted after the early expiration = %v, want 100", accepted)
	}

	// No producer expires within the client retry period.
	for range 5 {
		advance(minute)
		expectTracked(1000, true)
		expectTracked(2000, true)
	}

	// After that period, they expire unless they have an open transaction.
	advance(minute)
	expectTracked(1000, false)
	accepted = addProducers(3000, 1)
	if accepted != 1 {
		t.Fatalf("producers accepted after the retry period = %v, want 1", accepted)
	}
	expectTracked(inTransaction, true)
}

// Some clients retry indefinitely, so duplicates from an expired producer are detected even at the
// producer limit. Its other batches are treated as those of a new producer, and snapshots omit it.
func TestExpiredProducerDuplicateDetection(t *testing.T) {
	const limit, last = 2, math.MaxInt32
	for name, test := range map[string]struct {
		send batchSpec
		want *kerr.Error
		at   int64 // 0 if it is new
	}{
		"last batch":     {send: batchSpec{seq: 1, records: 2}, at: 4},
		"previous batch": {send: batchSpec{seq: 0}, want: kerr.DuplicateSequenceNumber},
		"oldest tracked batch": {
			send: batchSpec{seq: last - 1, records: 2},
			want: kerr.DuplicateSequenceNumber,
		},
		"untracked batch":        {send: batchSpec{seq: last - 2}, want: ErrTooManyProducers.Kafka},
		"superset of last batch": {send: batchSpec{seq: 1, records: 3}, want: ErrTooManyProducers.Kafka},
		"next sequence":          {send: batchSpec{seq: 3}, want: ErrTooManyProducers.Kafka},
		"next epoch":             {send: batchSpec{seq: 0, epoch: 1}, want: ErrTooManyProducers.Kafka},
	} {
		s := newSingleReplica(t, Limits{})
		s.commit(plainBatch("so that no offset is 0"))
		for _, b := range []batchSpec{{seq: last - 1, records: 2}, {seq: 0}, {seq: 1, records: 2}} {
			b.producer = 7
			s.commit(b)
		}

		// Producer 7 expires, and two others reach the limit.
		s.advanceClock(1000, 100)
		s.commit(batchSpec{producer: 8})
		s.commit(batchSpec{producer: 9})
		before := len(s.p.Snapshot())
		s.advanceClock(2000, 100)
		if got := s.p.Producers(); got != limit {
			t.Fatalf("%s: producers = %v, want %v", name, got, limit)
		}
		if after := len(s.p.Snapshot()); after >= before {
			t.Fatalf("%s: the snapshot has %d bytes after the expiration, want less than %d", name, after, before)
		}

		test.send.producer = 7
		at, err := s.p.Stage(test.send.batch(), StageOptions{AppendTime: -1, MaxProducers: limit})
		if !isKafkaError(err, test.want) {
			t.Errorf("%s: got error %v, want %v", name, err, test.want)
		}
		if test.want == nil && at.BaseOffset != test.at {
			t.Errorf("%s: offset = %d, want %d", name, at.BaseOffset, test.at)
		}

		// The state of expired producers is bounded too.
		for now := int64(3000); now < 5000; now += 1000 {
			s.advanceClock(now, 100)
		}
		if len(s.p.expired) > s.p.Producers() {
			t.Errorf("got %d expired producers, want at most %d", len(s.p.expired), s.p.Producers())
		}
	}
}
