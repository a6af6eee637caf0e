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
		before []batchSpec
		send   batchSpec
		want   *kerr.Error
		again  int64 // offset of the batch that this one repeats; 0 if it is new
	}{
		"an unknown producer begins anywhere":   {nil, batchSpec{producer: id, seq: 41}, nil, 0},
		"the next":                              {[]batchSpec{{seq: 0, records: 3}}, batchSpec{seq: 3}, nil, 0},
		"a gap":                                 {[]batchSpec{{seq: 0, records: 3}}, batchSpec{seq: 4}, kerr.OutOfOrderSequenceNumber, 0},
		"a part of the last":                    {[]batchSpec{{seq: 0, records: 3}}, batchSpec{seq: 2}, kerr.OutOfOrderSequenceNumber, 0},
		"more than the last":                    {[]batchSpec{{seq: 0, records: 3}}, batchSpec{seq: 0, records: 4}, kerr.OutOfOrderSequenceNumber, 0},
		"the last again":                        {[]batchSpec{{seq: 0}, {seq: 1, records: 2}}, batchSpec{seq: 1, records: 2}, nil, 2},
		"the fifth last again":                  {[]batchSpec{{seq: 0}, {seq: 1}, {seq: 2}, {seq: 3}, {seq: 4}, {seq: 5}}, batchSpec{seq: 1}, nil, 2},
		"the sixth last again":                  {[]batchSpec{{seq: 0}, {seq: 1}, {seq: 2}, {seq: 3}, {seq: 4}, {seq: 5}}, batchSpec{seq: 0}, kerr.OutOfOrderSequenceNumber, 0},
		"an older epoch":                        {[]batchSpec{{epoch: 2}}, batchSpec{epoch: 1, seq: 1}, kerr.InvalidProducerEpoch, 0},
		"a newer epoch begins at 0":             {[]batchSpec{{seq: 0}, {seq: 1}}, batchSpec{epoch: 1, seq: 0}, nil, 0},
		"a newer epoch begins elsewhere":        {[]batchSpec{{seq: 0}, {seq: 1}}, batchSpec{epoch: 1, seq: 2}, kerr.OutOfOrderSequenceNumber, 0},
		"a newer epoch repeats an older":        {[]batchSpec{{seq: 0}}, batchSpec{epoch: 1, seq: 0}, nil, 0},
		"behind the largest number":             {[]batchSpec{{seq: math.MaxInt32}}, batchSpec{seq: 0}, nil, 0},
		"a batch across the largest number":     {[]batchSpec{{seq: math.MaxInt32 - 1, records: 4}}, batchSpec{seq: 2}, nil, 0},
		"the first of a newer epoch again":      {[]batchSpec{{seq: 5}, {epoch: 1, seq: 0}}, batchSpec{epoch: 1, seq: 0}, nil, 2},
		"the same range across the largest one": {[]batchSpec{{seq: math.MaxInt32 - 1, records: 4}}, batchSpec{seq: math.MaxInt32 - 1, records: 4}, nil, 1},
	} {
		for _, where := range []string{"staged", "in the log", "committed", "restored"} {
			s := newSingleReplica(t, Limits{})
			s.commit(plainBatch("so that no offset is 0"))
			for _, b := range test.before {
				b.producer = id
				s.stage(b)
			}
			s.bring(where)
			end := s.p.staged.next
			test.send.producer = id
			at, err := s.p.Stage(test.send.batch(), StageOptions{AppendTime: -1})
			switch {
			case test.want != nil && (err == nil || err.Kafka != test.want):
				t.Errorf("%s, %s: %v, want %v", name, where, err, test.want)
			case test.want != nil:
			case err != nil:
				t.Errorf("%s, %s: %v", name, where, err)
			case test.again > 0 && (at.BaseOffset != test.again || at.EndOffset != test.again+int64(max(test.send.records, 1))):
				t.Errorf("%s, %s: %+v, want the place of the original at %d", name, where, at, test.again)
			case test.again > 0 && s.p.staged.next != end:
				t.Errorf("%s, %s: the repetition was appended again", name, where)
			case test.again == 0 && at.BaseOffset != end:
				t.Errorf("%s, %s: staged at %d, want %d", name, where, at.BaseOffset, end)
			}
		}
	}
}

// bring takes what is staged to where the name says.
func (s *singleReplica) bring(where string) {
	s.t.Helper()
	if where == "staged" {
		return
	}
	s.propose()
	if where == "in the log" {
		s.becomeLeader(s.term + 1)
		return
	}
	s.apply()
	if where == "restored" {
		p := New(Limits{})
		if err := p.Restore(s.p.Snapshot()); err != nil {
			s.t.Fatal(err)
		}
		s.p = p
		s.becomeLeader(s.term + 1)
	}
}

// read puts a reading of the clock into the log if one is due.
func (s *singleReplica) read(now, expiration int64) (due bool) {
	s.t.Helper()
	if due = s.p.ClockDue(now, expiration); due {
		s.p.StageClock(now, expiration)
		s.propose()
		s.apply()
	}
	return due
}

// A silent producer is forgotten after its time by the clocks of the leaders, never earlier, and
// not by the timestamps that clients write.
func TestSilentProducersAreForgottenByTheClock(t *testing.T) {
	const expiration = 1000
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 1, time: 5})
	s.commit(batchSpec{producer: 2, time: 5})
	s.commit(batchSpec{producer: -1, time: 1 << 60}) // the log's time is ahead by ages
	if !s.read(10_000, expiration) {
		t.Fatal("nobody's silence is noted")
	}
	s.commit(batchSpec{producer: 2, seq: 1, time: 5})
	if s.read(10_100, expiration) {
		t.Fatal("an eighth of the time has not passed yet")
	}
	for now := int64(10_125); now <= 11_000; now += 125 {
		s.read(now, expiration)
		s.becomeLeader(s.term + 1)
		if s.p.Producers() != 2 {
			t.Fatalf("%d producers are left at %d", s.p.Producers(), now)
		}
	}
	if !s.read(11_001, expiration) || s.p.producers[1] != nil || s.p.producers[2] == nil {
		t.Fatalf("the one that was silent for longer is not forgotten, or the other is: %v", s.p.producers)
	}
	if at := s.stage(batchSpec{producer: 1, seq: 17}); at.BaseOffset != s.p.next {
		t.Fatalf("one that was forgotten may not begin anywhere: %+v", at)
	}
	s.p.Unstage()
	if !s.read(11_126, expiration) || s.p.Producers() != 0 {
		t.Fatalf("%d producers are left after all were silent for longer", s.p.Producers())
	}
	if s.read(1<<40, expiration) {
		t.Fatal("a reading is put into a log in which it changes nothing")
	}
}

// A clock that goes back or stands still forgets nobody, and a snapshot of an older build, which
// says when a producer wrote by the log's own time, does not either.
func TestReadingsOfWrongClocksForgetNobody(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 1, time: 7})
	for _, now := range []int64{1 << 41, 5, 1 << 40, 0, 1 << 41} {
		s.read(now, 1<<41)
		s.restart()
		if s.p.Producers() != 1 {
			t.Fatalf("forgotten at %d", now)
		}
	}
	if _, idle := (&producer{activity: 1_700_000_000_000}).idleSince(); idle {
		t.Fatal("the log's time is taken for a reading of the clock")
	}
	if _, idle := (*producer)(nil).withBatch(batchSpec{producer: 1, time: 1 << 60}.batch(), 1<<60).idleSince(); idle {
		t.Fatal("a timestamp ahead by ages is taken for a reading of the clock")
	}
}

// However many producers come: none that is alive is forgotten for another. The others are told to
// try again, and are taken when there is room.
func TestManyProducersPushOutNobody(t *testing.T) {
	const limit = 256
	s := newSingleReplica(t, Limits{})
	o := StageOptions{AppendTime: -1, MaxProducers: limit}
	first := batchSpec{producer: 1 << 40, seq: 0, value: "the first"}
	s.commit(first)
	refused := 0
	for id := range int64(5 * limit) {
		_, err := s.p.Stage(batchSpec{producer: id}.batch(), o)
		if err != nil && (err != ErrTooManyProducers || !err.Kafka.Retriable) {
			t.Fatal(err)
		}
		if err != nil {
			refused++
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
	if s.p.Producers() != limit || refused != 4*limit+1 {
		t.Fatalf("%d producers are remembered, %d were refused", s.p.Producers(), refused)
	}
	if at, err := s.p.Stage(first.batch(), o); err != nil || at.BaseOffset != 0 {
		t.Fatalf("the first producer's repetition is staged at %+v: %v", at, err)
	}
	if _, err := s.p.Stage(batchSpec{producer: 7, seq: 1}.batch(), o); err != nil {
		t.Fatalf("one that is known is refused: %v", err)
	}
	if _, err := s.p.Stage(in(1<<41, 0, -1).batch(), o); err != nil {
		t.Fatalf("what a coordinator writes for a producer is refused, and it would begin anew: %v", err)
	}
	if _, err := s.p.Stage(plainBatch("without an id").batch(), o); err != nil {
		t.Fatalf("one without an id is refused: %v", err)
	}
	s.p.Unstage()
	s.read(1000, 100)
	s.read(2000, 100)
	if _, err := s.p.Stage(batchSpec{producer: 1 << 41}.batch(), o); err != nil {
		t.Fatalf("there is room again, and a new one is refused: %v", err)
	}
	if n := len(s.p.Snapshot()); n > limit*50 {
		t.Fatalf("the snapshot takes %d bytes", n)
	}
}

// While too many come, those make room that have been silent for longest: never for less than the
// time in which clients repeat a batch, and nobody with an open transaction.
func TestTheLongestSilentMakeRoom(t *testing.T) {
	const limit, day, minute = 256, 86_400_000, 60_000
	s := newSingleReplica(t, Limits{})
	o := StageOptions{AppendTime: -1, MaxProducers: limit}
	now := int64(1 << 40)
	reading := func(after int64) {
		s.p.Unstage()
		now += after
		s.read(now, s.p.ProducerExpiration(now, day, limit))
	}
	come := func(from, n int64) (taken int) {
		for id := from; id < from+n; id++ {
			if _, err := s.p.Stage(batchSpec{producer: id}.batch(), o); err == nil {
				taken++
			}
		}
		s.propose()
		s.apply()
		return taken
	}
	s.commit(in(1<<40, 0, 0))
	come(0, 100)
	if reading(minute); s.p.ProducerExpiration(now, day, limit) != day {
		t.Fatal("somebody is to be forgotten, and there is room")
	}
	come(100, 60)
	reading(10 * minute)
	if taken := come(1000, 2*limit); taken != limit-161 {
		t.Fatalf("%d are taken", taken)
	}
	if reading(minute); s.p.producers[99] != nil || s.p.producers[100] == nil || s.p.producers[1000] == nil || s.p.Producers() != limit-100 {
		t.Fatalf("%d are remembered after the oldest were silent for eleven minutes", s.p.Producers())
	}
	again, err := s.p.Stage(batchSpec{producer: 99}.batch(), o)
	if err != nil || again.BaseOffset != 100 || again.NewProducer {
		t.Fatalf("the batch of one that was forgotten is staged again: %+v, %v", again, err)
	}
	if taken := come(2000, 2*limit); taken != 100 {
		t.Fatalf("%d are taken", taken)
	}
	for range 5 {
		if reading(minute); s.p.producers[1000] == nil || s.p.producers[2000] == nil {
			t.Fatal("one is forgotten that may repeat its batch")
		}
	}
	if reading(minute); s.p.producers[1000] != nil || come(3000, 1) != 1 || s.p.producers[1<<40] == nil {
		t.Fatalf("%d are remembered", s.p.Producers())
	}
}

// Some clients repeat a batch for as long as it takes: one that is in the log is not written again,
// though its producer was forgotten for others, however full it is now. All else of it is taken as
// of one that never was here, and a snapshot says nothing of it.
func TestWhatAForgottenProducerRepeats(t *testing.T) {
	const limit, last = 2, math.MaxInt32
	for name, test := range map[string]struct {
		send batchSpec
		want *kerr.Error
		at   int64 // 0 if it is new
	}{
		"the newest":            {batchSpec{seq: 1, records: 2}, nil, 4},
		"the one before":        {batchSpec{seq: 0}, kerr.DuplicateSequenceNumber, 0},
		"the oldest of five":    {batchSpec{seq: last - 1, records: 2}, kerr.DuplicateSequenceNumber, 0},
		"an older one":          {batchSpec{seq: last - 2}, ErrTooManyProducers.Kafka, 0},
		"more than the newest":  {batchSpec{seq: 1, records: 3}, ErrTooManyProducers.Kafka, 0},
		"the next":              {batchSpec{seq: 3}, ErrTooManyProducers.Kafka, 0},
		"one of the next epoch": {batchSpec{seq: 0, epoch: 1}, ErrTooManyProducers.Kafka, 0},
	} {
		s := newSingleReplica(t, Limits{})
		s.commit(plainBatch("so that no offset is 0"))
		for _, b := range []batchSpec{{seq: last - 1, records: 2}, {seq: 0}, {seq: 1, records: 2}} {
			b.producer = 7
			s.commit(b)
		}
		s.read(1000, 100)
		s.commit(batchSpec{producer: 8})
		s.commit(batchSpec{producer: 9})
		before := len(s.p.Snapshot())
		s.read(2000, 100)
		if s.p.Producers() != limit || len(s.p.Snapshot()) >= before {
			t.Fatalf("%d producers are remembered, the snapshot has %d bytes, and had %d", s.p.Producers(), len(s.p.Snapshot()), before)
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
			s.read(now, 100)
		}
		if len(s.p.expired) > s.p.Producers() {
			t.Errorf("%d producers are forgotten half, %d remembered", len(s.p.expired), s.p.Producers())
		}
	}
}
