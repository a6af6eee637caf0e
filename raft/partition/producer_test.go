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
		"unknown producer may start at any sequence": {nil, batchSpec{producer: id, seq: 41}, nil, 0},
		"next sequence": {[]batchSpec{{seq: 0, records: 3}}, batchSpec{seq: 3}, nil, 0},
		"sequence gap": {[]batchSpec{{seq: 0, records: 3}}, batchSpec{seq: 4},
			kerr.OutOfOrderSequenceNumber, 0},
		"suffix of last batch": {[]batchSpec{{seq: 0, records: 3}}, batchSpec{seq: 2},
			kerr.OutOfOrderSequenceNumber, 0},
		"superset of last batch": {[]batchSpec{{seq: 0, records: 3}}, batchSpec{seq: 0, records: 4},
			kerr.OutOfOrderSequenceNumber, 0},
		"duplicate of last batch": {[]batchSpec{{seq: 0}, {seq: 1, records: 2}},
			batchSpec{seq: 1, records: 2}, nil, 2},
		"duplicate of fifth-last batch": {[]batchSpec{{seq: 0}, {seq: 1}, {seq: 2}, {seq: 3}, {seq: 4}, {seq: 5}},
			batchSpec{seq: 1}, nil, 2},
		"duplicate of sixth-last batch": {[]batchSpec{{seq: 0}, {seq: 1}, {seq: 2}, {seq: 3}, {seq: 4}, {seq: 5}},
			batchSpec{seq: 0}, kerr.OutOfOrderSequenceNumber, 0},
		"an older epoch": {[]batchSpec{{epoch: 2}}, batchSpec{epoch: 1, seq: 1},
			kerr.InvalidProducerEpoch, 0},
		"a newer epoch begins at 0": {[]batchSpec{{seq: 0}, {seq: 1}}, batchSpec{epoch: 1, seq: 0}, nil, 0},
		"new epoch with nonzero sequence": {[]batchSpec{{seq: 0}, {seq: 1}}, batchSpec{epoch: 1, seq: 2},
			kerr.OutOfOrderSequenceNumber, 0},
		"new epoch reuses a sequence": {[]batchSpec{{seq: 0}}, batchSpec{epoch: 1, seq: 0}, nil, 0},
		"sequence wraparound":         {[]batchSpec{{seq: math.MaxInt32}}, batchSpec{seq: 0}, nil, 0},
		"wraparound within a batch": {[]batchSpec{{seq: math.MaxInt32 - 1, records: 4}},
			batchSpec{seq: 2}, nil, 0},
		"duplicate in new epoch": {[]batchSpec{{seq: 5}, {epoch: 1, seq: 0}},
			batchSpec{epoch: 1, seq: 0}, nil, 2},
		"duplicate across wraparound": {[]batchSpec{{seq: math.MaxInt32 - 1, records: 4}},
			batchSpec{seq: math.MaxInt32 - 1, records: 4}, nil, 1},
	} {
		for _, phase := range []string{"staged", "in the log", "committed", "restored"} {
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
			switch {
			case test.want != nil && (err == nil || err.Kafka != test.want):
				t.Errorf("%s, %s: %v, want %v", name, phase, err, test.want)
			case test.want != nil:
			case err != nil:
				t.Errorf("%s, %s: %v", name, phase, err)
			case test.duplicateOf > 0 && (at.BaseOffset != test.duplicateOf ||
				at.EndOffset != test.duplicateOf+int64(max(test.send.records, 1))):
				t.Errorf("%s, %s: got %+v, want original offset %d", name, phase, at, test.duplicateOf)
			case test.duplicateOf > 0 && s.p.staged.next != end:
				t.Errorf("%s, %s: duplicate was appended", name, phase)
			case test.duplicateOf == 0 && at.BaseOffset != end:
				t.Errorf("%s, %s: staged at %d, want %d", name, phase, at.BaseOffset, end)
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
	if !s.advanceClock(11_001, expiration) || s.p.producers[1] != nil || s.p.producers[2] == nil {
		t.Fatalf("got producers %v, want only producer 2", s.p.producers)
	}
	if at := s.stage(batchSpec{producer: 1, seq: 17}); at.BaseOffset != s.p.next {
		t.Fatalf("expired producer could not restart at an arbitrary sequence: %+v", at)
	}
	s.p.DiscardStagedEntries()
	if !s.advanceClock(11_126, expiration) || s.p.Producers() != 0 {
		t.Fatalf("got %d producers after expiration, want 0", s.p.Producers())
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
			t.Fatalf("producer expired at time %d", now)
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
	rejected := 0
	for id := range int64(5 * limit) {
		_, err := s.p.Stage(batchSpec{producer: id}.batch(), o)
		if err != nil && (err != ErrTooManyProducers || !err.Kafka.Retriable) {
			t.Fatal(err)
		}
		if err != nil {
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
	if s.p.Producers() != limit || rejected != 4*limit+1 {
		t.Fatalf("unexpected counts: %d producers tracked, %d rejected", s.p.Producers(), rejected)
	}
	if at, err := s.p.Stage(first.batch(), o); err != nil || at.BaseOffset != 0 {
		t.Fatalf("duplicate staged at %+v, error %v; want offset 0", at, err)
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
	s.p.DiscardStagedEntries()
	s.advanceClock(1000, 100)
	s.advanceClock(2000, 100)
	if _, err := s.p.Stage(batchSpec{producer: 1 << 41}.batch(), o); err != nil {
		t.Fatalf("new producer was rejected below the limit: %v", err)
	}
	if n := len(s.p.Snapshot()); n > limit*50 {
		t.Fatalf("snapshot is too large: %d bytes", n)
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
	s.commit(txnBatch(1<<40, 0, 0))
	addProducers(0, 100)
	if advance(minute); s.p.ProducerExpiration(now, day, limit) != day {
		t.Fatal("expiration was shortened despite free capacity")
	}
	addProducers(100, 60)
	advance(10 * minute)
	if accepted := addProducers(1000, 2*limit); accepted != limit-161 {
		t.Fatalf("accepted %d producers, want 95", accepted)
	}
	if advance(minute); s.p.producers[99] != nil || s.p.producers[100] == nil || s.p.producers[1000] == nil ||
		s.p.Producers() != limit-100 {
		t.Fatalf("got %d producers, want only the oldest 100 expired", s.p.Producers())
	}
	again, err := s.p.Stage(batchSpec{producer: 99}.batch(), o)
	if err != nil || again.BaseOffset != 100 || again.NewProducer {
		t.Fatalf("duplicate from an expired producer was not detected: %+v, %v", again, err)
	}
	if accepted := addProducers(2000, 2*limit); accepted != 100 {
		t.Fatalf("accepted %d producers, want 100", accepted)
	}
	for range 5 {
		if advance(minute); s.p.producers[1000] == nil || s.p.producers[2000] == nil {
			t.Fatal("producer expired within the client retry period")
		}
	}
	if advance(minute); s.p.producers[1000] != nil || addProducers(3000, 1) != 1 || s.p.producers[1<<40] == nil {
		t.Fatalf("unexpected producer set after the retry period: %d producers", s.p.Producers())
	}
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
		"last batch":             {batchSpec{seq: 1, records: 2}, nil, 4},
		"previous batch":         {batchSpec{seq: 0}, kerr.DuplicateSequenceNumber, 0},
		"oldest tracked batch":   {batchSpec{seq: last - 1, records: 2}, kerr.DuplicateSequenceNumber, 0},
		"untracked batch":        {batchSpec{seq: last - 2}, ErrTooManyProducers.Kafka, 0},
		"superset of last batch": {batchSpec{seq: 1, records: 3}, ErrTooManyProducers.Kafka, 0},
		"next sequence":          {batchSpec{seq: 3}, ErrTooManyProducers.Kafka, 0},
		"next epoch":             {batchSpec{seq: 0, epoch: 1}, ErrTooManyProducers.Kafka, 0},
	} {
		s := newSingleReplica(t, Limits{})
		s.commit(plainBatch("so that no offset is 0"))
		for _, b := range []batchSpec{{seq: last - 1, records: 2}, {seq: 0}, {seq: 1, records: 2}} {
			b.producer = 7
			s.commit(b)
		}
		s.advanceClock(1000, 100)
		s.commit(batchSpec{producer: 8})
		s.commit(batchSpec{producer: 9})
		before := len(s.p.Snapshot())
		s.advanceClock(2000, 100)
		if s.p.Producers() != limit || len(s.p.Snapshot()) >= before {
			t.Fatalf("producer did not expire: %d producers, snapshot of %d bytes, previously %d",
				s.p.Producers(), len(s.p.Snapshot()), before)
		}
		test.send.producer = 7
		at, err := s.p.Stage(test.send.batch(), StageOptions{AppendTime: -1, MaxProducers: limit})
		switch {
		case test.want == nil && (err != nil || at.BaseOffset != test.at):
			t.Errorf("%s: %+v, %v", name, at, err)
		case test.want != nil && (err == nil || err.Kafka != test.want):
			t.Errorf("%s: %v, want %v", name, err, test.want)
		}
		for now := int64(3000); now < 5000; now += 1000 {
			s.advanceClock(now, 100)
		}
		if len(s.p.expired) > s.p.Producers() {
			t.Errorf("got %d expired producers, want at most %d", len(s.p.expired), s.p.Producers())
		}
	}
}
