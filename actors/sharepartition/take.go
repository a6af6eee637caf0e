package sharepartition

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/partition"
)

// Settings are those of a group, as they are when a member asks.
type Settings struct {
	sharedelivery.Config
	// Where a group begins that has not been here: with the log (Earliest), with the first record of
	// so long ago, or else behind the log.
	Earliest  bool
	Ago       time.Duration
	Committed bool // only what was committed is handed out
	Dead      deadletter.Destination
}

// Take asks for records for a member.
type Take struct {
	Member string
	Settings
	MaxBytes   int // of batches; one is handed out in any case
	MaxRecords int64
	// Aligned has the last batch handed out whole even if that is more than MaxRecords.
	Aligned bool
	// Held is called before Done if records were acquired, with what Done brings once a majority has
	// confirmed the leader. Nothing of it may reach the member. It must not block, and may be nil.
	Held func(Taken)
	// Done is called once. It must not block.
	Done func(Taken)

	arrival
}

// Taken is what a member has from now on; nothing if there is nothing to take.
type Taken struct {
	Err      *protocol.Error
	Records  []byte // whole batches, in which those records are
	Acquired []sharedelivery.Batch
	Traced   []tracing.Span // of the traced ones among them; whoever answers the member knows since when
}

// Report says what became of records that a member has.
type Report struct {
	Member string
	Settings
	Verdicts []sharedelivery.AckBatch
	// Done is called once. It must not block.
	Done func(*protocol.Error)

	arrival
}

func (t *Take) settings() Settings { return t.Settings }

// refuse gives nothing. Members are told only errors that Kafka has for them, and end with others:
// of what passes by itself they hear nothing, and come again.
func (t *Take) refuse(err *protocol.Error) {
	switch err.Kafka {
	case kerr.CoordinatorNotAvailable, kerr.OffsetNotAvailable, kerr.OffsetOutOfRange:
		err = nil
	}
	t.Done(Taken{Err: err})
}

// OnUndelivered implements actors.Asking.
func (t *Take) OnUndelivered() { t.refuse(errUnled) }

// unready gives nothing at once: the member has records of other partitions, whose time runs out
// while it waits. It is woken when there is something.
func (t *Take) unready(p *actor) {
	err := p.unknown
	if p.unknown = nil; err != nil {
		t.refuse(err)
		return
	}
	t.Done(Taken{})
}

func (r *Report) settings() Settings         { return r.Settings }
func (r *Report) refuse(err *protocol.Error) { r.Done(err) }

// OnUndelivered implements actors.Asking.
func (r *Report) OnUndelivered() { r.refuse(errUnled) }

// unready has the report wait: its member must learn whether it counts.
func (r *Report) unready(p *actor) { p.early = append(p.early, r) }

func (r *Report) run(now int64, p *actor) {
	if err := p.core.Acknowledge(now, r.Member, r.Verdicts); err != nil {
		r.refuse(&protocol.Error{Kafka: err})
		return
	}
	p.traces.reported(now, r)
	p.confirmRenewal(r)
	p.unsaved, p.wakeWaiters = append(p.unsaved, r.Done), true
}

// mostLooks is how often a turn reads on if there was nothing to hand out in what it read.
const mostLooks = 16

func (t *Take) run(now int64, p *actor) {
	v := p.place.Replica.View()
	p.core.Trim(v.LogStart)
	p.traces.trim(v.LogStart)
	var out Taken
	for range mostLooks {
		more, err := t.look(now, p, v, &out)
		if err != nil {
			t.refuse(err)
			return
		}
		if !more || len(out.Acquired) > 0 {
			p.traces.acquired(now, t, v, &out)
			p.hand(t, out)
			return
		}
	}
	p.wakeWaiters = true // the next turn goes on
	t.Done(out)
}

// look reads from the first record on that may be handed out; more if there may be others behind.
func (t *Take) look(now int64, p *actor, v *replica.View, out *Taken) (more bool, _ *protocol.Error) {
	limits := logreader.Limits{MaxBytes: t.MaxBytes, MinOne: true, Upto: v.HighWatermark}
	if t.Committed {
		limits.Upto = v.LastStable
	}
	next, ok := p.core.Next()
	if !ok || next >= limits.Upto {
		return false, nil
	}
	var chunks []logreader.Chunk
	var aborted []partition.Aborted
	var err error
	if t.Committed {
		chunks, aborted, err = v.ReadCommitted(next, limits)
	} else {
		chunks, err = v.Read(next, limits)
	}
	if err != nil {
		return false, protocol.Errorf(kerr.TypedErrorForCode(protocol.Code(err)), "%v", err)
	}
	fetch := &sharedelivery.Fetch{Member: t.Member}
	for _, c := range chunks {
		for rest := []byte(c); len(rest) > 0; {
			b, after, whole := batch.Next(rest)
			if !whole || !t.batch(now, p.core, fetch, b, next, aborted, out) {
				return whole && t.room(out) > 0, nil
			}
			next, rest = b.NextOffset(), after
		}
	}
	return len(chunks) > 0, nil
}

// room is how many more records the member may get.
func (t *Take) room(out *Taken) int64 {
	room := t.MaxRecords
	for _, a := range out.Acquired {
		room -= a.Last - a.First + 1
	}
	return room
}

// batch takes of a batch what there is from an offset on; false if the member has enough, or the
// batch is to be looked at again.
func (t *Take) batch(
	now int64, core *sharedelivery.Partition, fetch *sharedelivery.Fetch,
	b batch.Batch, from int64, aborted []partition.Aborted, out *Taken,
) bool {
	if b.BaseOffset() > from { // what was between was cleaned
		core.Skip(from, b.BaseOffset()-1)
		from = b.BaseOffset()
	}
	if b.Control() || b.Count() == 0 || wasAborted(b, aborted) {
		core.Skip(from, b.LastOffset())
		return true
	}
	upto := times(now, core, b, from)
	room := t.room(out)
	if room <= 0 {
		return false
	}
	if t.Aligned {
		room = max(room, b.LastOffset()-from+1)
	}
	if got := core.Acquire(now, fetch, from, upto-1, room); len(got) > 0 {
		out.Records, out.Acquired = append(out.Records, b...), append(out.Acquired, got...)
	}
	return upto == b.NextOffset() && !fetch.Full()
}

func wasAborted(b batch.Batch, aborted []partition.Aborted) bool {
	return b.Transactional() && slices.ContainsFunc(aborted, func(a partition.Aborted) bool {
		return a.ProducerID == b.ProducerID() && a.First <= b.BaseOffset() && b.BaseOffset() < a.Last
	})
}
