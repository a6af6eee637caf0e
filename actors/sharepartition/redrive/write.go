package redrive

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// sending is the record of a letter, on its way.
type sending struct {
	letter Place
	record *kgo.Record
}

// How many records are sent at a time at most, and after how many that is remembered: together they
// are what may be written twice if the process is killed.
const heldRecords, rememberedEvery = 100, 400

// write has a record sent when the rate allows it, with others for its topic; false if the letter
// is left.
func (r *run) write(ctx context.Context, letter Place, record *kgo.Record) bool {
	asking, cancel := context.WithTimeout(ctx, r.Patience)
	to, err := r.topic(asking, record.Topic)
	if cancel(); err == nil && len(to.leaders) == 0 {
		err = ErrNoTopic
	}
	if err != nil {
		r.stick(ctx, Stuck{letter, record.Topic, err})
		return false
	}
	record.Partition %= int32(len(to.leaders))
	if (time.Now().Before(r.due) || !r.fits(record)) && !r.send(ctx, letter) || r.pace(ctx) != nil {
		return false
	}
	r.held = append(r.held, sending{letter, record})
	return true
}

// fits reports whether a record is sent together with those that are held. One for another topic is
// not: if the first topic refuses something, nothing is written that is behind it.
func (r *run) fits(record *kgo.Record) bool {
	bytes := 0
	for _, s := range r.held {
		bytes += sizeOf(s.record)
	}
	most := heldRecords
	if r.Rate > 0 {
		most = min(most, r.Rate/int(time.Second/slack))
	}
	return len(r.held) == 0 ||
		r.tried[r.held[0].letter.Partition] && len(r.held) < most && bytes < heldBytes && r.held[0].record.Topic == record.Topic
}

// slack is how much time that was lost is made up for: that of a write, not that of a search.
const slack = 100 * time.Millisecond

// pace keeps to the rate.
func (r *run) pace(ctx context.Context) error {
	if r.Rate <= 0 {
		return ctx.Err()
	}
	now := time.Now()
	if r.due.IsZero() {
		r.due = now
	}
	behind := min(now.Sub(r.due), slack)
	r.due = now.Add(time.Second/time.Duration(r.Rate) - behind)
	return wait(ctx, -behind)
}

// send writes what is held, which are all letters before a place. It reports whether they are done
// with; else their partition is stuck.
func (r *run) send(ctx context.Context, before Place) bool {
	held := r.held
	if r.held = nil; r.stuck(before.Partition) {
		return false
	}
	if stuck := r.deliver(ctx, held); stuck != nil {
		r.out.Next[before.Partition], r.out.Stuck = stuck.Offset, append(r.out.Stuck, *stuck)
		return false
	}
	r.out.Next[before.Partition] = before.Offset
	if r.tell != nil && len(held) > 0 {
		r.tell(r.outcome())
	}
	if len(held) > 0 && !r.tried[before.Partition] {
		r.tried[before.Partition] = true
	} else if r.out.Written-r.settled < rememberedEvery {
		return true
	}
	err := r.remember(ctx)
	if r.forgetful = err != nil; r.forgetful {
		r.out.Stuck = append(r.out.Stuck, Stuck{Place: before, Err: err})
	}
	return err == nil
}

// deliver returns the first letter whose record could not be written, nil if all were. What is
// refused is sent again one by one: a batch is refused as a whole, for one of its records or
// because together they are too large.
func (r *run) deliver(ctx context.Context, all []sending) (first *Stuck) {
	for i, err := range r.produce(ctx, all) {
		if first == nil && final(err) && len(all) > 1 {
			err = r.produce(ctx, all[i:i+1])[0]
		}
		if err == nil {
			r.out.Written, r.out.Last = r.out.Written+1, placeOf(all[i].record)
		} else if first == nil {
			first = &Stuck{all[i].letter, all[i].record.Topic, err}
		}
	}
	return first
}

// produce sends records and tells what became of each. An interruption does not take them back.
func (r *run) produce(ctx context.Context, all []sending) []error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Patience)
	defer cancel()
	type answer struct {
		of  int
		err error
	}
	errs, answers := make([]error, len(all)), make(chan answer, len(all))
	for i, s := range all {
		// a record that is sent again has the context of the time before
		errs[i], s.record.Context = context.DeadlineExceeded, ctx
		r.Kafka.Produce(ctx, s.record, func(_ *kgo.Record, err error) { answers <- answer{i, err} })
	}
	for range all {
		select {
		case a := <-answers:
			errs[a.of] = a.err
		case <-ctx.Done(): // the client does not give up what may have been written
			return errs
		}
	}
	return errs
}
