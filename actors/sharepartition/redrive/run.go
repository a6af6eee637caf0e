package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/adminclient"
)

// run is an order that is being carried out.
type run struct {
	Client
	Order
	out    Outcome // but for Topics
	counts map[string]Count
	taken  int64 // letters
	tell   func(Outcome)

	topics          map[string]topic
	read, originals window
	begun           *kadm.ShareOffsets // of the group; nil until they are needed

	held []sending // for one topic, and of one partition of letters
	due  time.Time // when the rate allows the next record
	// tried are the partitions of letters of which a record was sent. The first goes alone and is
	// remembered at once: what has ended the order before may end this one too, and all that went
	// with it would be written once more each time.
	tried map[int32]bool
	// remembered is what is committed, and how many records were written until then
	remembered map[int32]int64
	settled    int64
	forgetful  bool // a commit has failed: nothing more is written
}

// Run carries out an order. The error is of what has ended all of it, as an interruption; the
// outcome holds in any case. tell, unless it is nil, learns of it now and then on the way.
func (c Client) Run(ctx context.Context, o Order, tell func(Outcome)) (Outcome, error) {
	r := &run{
		Client: c, Order: o, tell: tell, counts: map[string]Count{}, topics: map[string]topic{}, remembered: map[int32]int64{},
		out: Outcome{Next: map[int32]int64{}}, read: window{bytes: 512 << 10}, originals: window{bytes: 64 << 10},
		tried: map[int32]bool{},
	}
	for _, s := range slices.Backward(o.Spans) {
		r.out.Next[s.Partition] = s.From
	}
	err := r.recall(ctx)
	for i, s := range o.Spans {
		if err == nil && !r.enough() && !r.stuck(s.Partition) {
			err = r.span(ctx, s, i+1 == len(o.Spans) || o.Spans[i+1].Partition != s.Partition)
		}
	}
	// that something is not remembered matters more than an interruption
	err = cmp.Or(r.remember(ctx), err)
	return r.outcome(), err
}

func (r *run) enough() bool { return r.forgetful || r.Most > 0 && r.taken >= r.Most }

func (r *run) stuck(partition int32) bool {
	return slices.ContainsFunc(r.out.Stuck, func(s Stuck) bool { return s.Partition == partition })
}

// outcome is what has come of the order so far; it shares nothing with the run.
func (r *run) outcome() Outcome {
	out := r.out
	out.Next, out.Stuck, out.Topics = maps.Clone(out.Next), slices.Clone(out.Stuck), []Count{}
	for _, name := range slices.Sorted(maps.Keys(r.counts)) {
		out.Topics = append(out.Topics, r.counts[name])
	}
	return out
}

// span goes through the letters of a span, up to the first that holds up the others. Unless
// it is the last of its partition, what is held may be sent with the records of the next.
func (r *run) span(ctx context.Context, s Span, last bool) error {
	at := Place{r.Letters, s.Partition, max(s.From, r.remembered[s.Partition])}
	for told := time.Now(); at.Offset < s.Upto && !r.enough() && !r.stuck(s.Partition) && ctx.Err() == nil; {
		next, more := r.step(ctx, at, s.Upto)
		if at.Offset = next; !more {
			break
		}
		if r.tell != nil && time.Since(told) >= toldEvery {
			told = time.Now()
			r.tell(r.outcome())
		}
	}
	if at.Offset < s.Upto {
		r.send(ctx, at)
		return ctx.Err()
	}
	if last || r.enough() {
		r.send(ctx, at)
	}
	return nil
}

// toldEvery is how often it is told how far an order is, while letters are read.
const toldEvery = 250 * time.Millisecond

// step takes some letters from a place on. It returns the first offset that it has not taken, and
// whether there may be more to take.
func (r *run) step(ctx context.Context, at Place, upto int64) (next int64, more bool) {
	all, next, err := r.letters(ctx, at, upto)
	for _, letter := range all {
		if r.enough() || !r.take(ctx, letter) {
			return letter.Offset, false
		}
	}
	if err != nil {
		r.stick(ctx, Stuck{Place: Place{at.Topic, at.Partition, next}, Err: err})
	}
	return next, err == nil && next > at.Offset
}

// letters reads some records of the letters' topic, and tells up to which offset that is all.
func (r *run) letters(ctx context.Context, at Place, upto int64) ([]*kgo.Record, int64, error) {
	b, err := r.batchAt(ctx, &r.read, at)
	if errors.Is(err, kerr.OffsetOutOfRange) { // they may have been trimmed
		start, err := r.start(ctx, at.Partition)
		return nil, max(at.Offset, min(start, upto)), err
	}
	if b == nil {
		return nil, at.Offset, err
	}
	return r.open(ctx, b, at, upto)
}

// stick notes a letter that cannot be written, after those before it are. One that was interrupted
// is only left.
func (r *run) stick(ctx context.Context, s Stuck) {
	if ctx.Err() == nil && r.send(ctx, s.Place) {
		r.out.Stuck = append(r.out.Stuck, s)
	}
}

// What is known of topics is bounded: whoever may write letters chooses their names.
const mostTopics, longestName = 1000, 249

// take has the record of a letter written if that is meant; false if the letter is left.
func (r *run) take(ctx context.Context, letter *kgo.Record) bool {
	l, ok := deadletter.ParseOrigin(letter)
	if !ok || l.Group != r.Group || len(l.Topic) > longestName || r.Matches != nil && !r.Matches(letter) {
		return true
	}
	count, known := r.counts[l.Topic]
	if !known && len(r.counts) == mostTopics {
		r.stick(ctx, Stuck{Place: placeOf(letter), Err: fmt.Errorf("the letters are of more than %d topics", mostTopics)})
		return false
	}
	record, err := r.recordOf(ctx, l, letter)
	if err != nil {
		r.stick(ctx, Stuck{Place: placeOf(letter), Err: err})
		return false
	}
	if record == nil {
		count.Gone++
	} else if !r.Plan && !r.write(ctx, placeOf(letter), record) {
		return false
	}
	count.Topic, count.To = l.Topic, cmp.Or(r.To, l.Topic)
	count.Letters++
	r.counts[l.Topic], r.taken = count, r.taken+1
	return true
}

// recordOf is what is written for a letter, nil if there is nothing left of its record.
func (r *run) recordOf(ctx context.Context, l deadletter.Origin, letter *kgo.Record) (*kgo.Record, error) {
	if err := r.believes(ctx, l); err != nil {
		return nil, err
	}
	var original *kgo.Record
	if l.HeadersOnly {
		var err error
		if original, err = r.original(ctx, Place{l.Topic, l.Partition, l.Offset}); original == nil {
			return nil, err
		}
	}
	record := deadletter.NewRedriveRecord(letter, original)
	record.Topic, record.Partition = cmp.Or(r.To, l.Topic), l.Partition
	return record, nil
}

// recall asks how far earlier orders have come.
func (r *run) recall(ctx context.Context) error {
	if !r.Remember {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	known, err := adminclient.New(r.Kafka).FetchOffsets(ctx, deadletter.RedriveGroupID(r.Group))
	if err = cmp.Or(err, known.Error()); err != nil {
		r.Remember = false // or what is committed might be taken back
		return fmt.Errorf("which letters were written again already is not known: %w", err)
	}
	for partition, o := range known[r.Letters] {
		r.remembered[partition] = o.At
	}
	return nil
}

// remember commits how far the order has come, also after an interruption: or all would be written
// again.
func (r *run) remember(ctx context.Context) error {
	var done kadm.Offsets
	for partition, next := range r.out.Next {
		if next > r.remembered[partition] {
			done.AddOffset(r.Letters, partition, next, -1)
		}
	}
	if !r.Remember || r.Plan || len(done) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Patience)
	defer cancel()
	if err := kadm.NewClient(r.Kafka).CommitAllOffsets(ctx, deadletter.RedriveGroupID(r.Group), done); err != nil {
		return fmt.Errorf("%d records were written again, but it could not be remembered that they were: %w", r.out.Written-r.settled, err)
	}
	done.Each(func(o kadm.Offset) { r.remembered[o.Partition] = o.At })
	r.settled = r.out.Written
	return nil
}
