package deadletter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// hurried is a clock without waiting.
type hurried struct{ actors.Goroutines }

func (hurried) After(_ time.Duration, f func()) actors.Timer {
	f()
	return time.NewTimer(0)
}

// desk has a topic of ten records in two batches, of which the last is large, and takes letters.
type desk struct {
	*testing.T
	w         *Writer
	image     *metadata.Image
	settings  map[string]string
	failures  []error // of the next attempts
	appended  []batch.Batch
	partition int32
	leads     bool
	lost      error // why letters were given up
}

const group, source, target = "g", "jobs", "dlq.jobs"

func newDesk(t *testing.T) *desk {
	of := func(name string, id byte, configs map[string]string) *metadata.Topic {
		return &metadata.Topic{Name: name, ID: metadata.TopicID{id}, Configs: configs, Partitions: make([]*metadata.Partition, 2)}
	}
	jobs, dead := of(source, 1, nil), of(target, 2, map[string]string{topicSetting: "true", "max.message.bytes": "2000"})
	d := &desk{T: t, leads: true, settings: map[string]string{prefixSetting: "dlq."}}
	d.image = &metadata.Image{Topics: map[string]*metadata.Topic{source: jobs, target: dead}, ByID: map[metadata.TopicID]*metadata.Topic{jobs.ID: jobs, dead.ID: dead}}
	d.w = New(Options{
		Runtime: hurried{}, Logger: slog.New(slog.DiscardHandler), Context: context.Background(), Do: func(f func()) bool { go f(); return true },
		Image: func() *metadata.Image { return d.image },
		Setting: func(name string) configdef.Value {
			return metadata.LocalConfig{Static: configdef.StoredValues(configdef.Broker, d.settings)}.Setting(d.image, name)
		},
		Create: func(_ context.Context, name string, configs map[string]string) error {
			d.image.Topics[name] = of(name, 3, configs)
			return nil
		},
		Append: func(_ context.Context, _ string, partition int32, b batch.Batch) error {
			if len(d.failures) > 0 {
				err := d.failures[0]
				d.failures = d.failures[1:]
				return err
			}
			d.appended, d.partition = append(d.appended, b), partition
			return nil
		},
	})
	return d
}

func (d *desk) read(offset int64) (batch.Batch, error) {
	var records []batch.Record
	for i := range 5 {
		r := batch.Record{Value: fmt.Append(nil, "job ", i), Headers: []batch.Header{{Key: "mine"}, {Key: HeaderTopic, Value: []byte("elsewhere")}}}
		if offset >= 5 && i == 4 {
			r.Value = make([]byte, 3000)
		}
		records = append(records, r)
	}
	b := batch.Build(records)
	b.SetBaseOffset(offset / 5 * 5)
	return b, nil
}

// write returns up to where the letters of an order are done with.
func (d *desk) write(to Destination, all ...sharedelivery.DeadLetter) int64 {
	d.Helper()
	done := make(chan int64, 2)
	d.w.Write(Order{Key: sharestate.Key{Group: group, Topic: [16]byte{1}, Partition: 5}, Leads: func() bool { return d.leads }, Read: d.read, To: to, Letters: all, Lost: func(err error) { d.lost = err }}, func(upto int64) { done <- upto })
	return <-done
}

func letter(first, last int64) sharedelivery.DeadLetter {
	return sharedelivery.DeadLetter{Batch: sharedelivery.Batch{First: first, Last: last, State: sharedelivery.Archiving, Count: 3}, Rejected: true}
}

// written are the offsets and values of the letters.
func (d *desk) written() (all []string) {
	for _, b := range d.appended {
		records, err := b.Records()
		if err != nil {
			d.Fatal(err)
		}
		for _, r := range records {
			all = append(all, string(r.Headers[2].Value)+" "+string(r.Value))
		}
	}
	return all
}

// A letter names its record, and has what it had unless that is too large; what does not fit into
// one batch is left for the next.
func TestLettersAreComposed(t *testing.T) {
	d := newDesk(t)
	all := []sharedelivery.DeadLetter{letter(1, 1), letter(3, 6), letter(9, 9)}
	if upto := d.write(Destination{target, true}, all...); upto != 10 || d.partition != 1 {
		t.Errorf("done up to %d, in partition %d", upto, d.partition)
	}
	if got, want := d.written(), []string{"1 job 1", "3 job 3", "4 job 4", "5 job 0", "6 job 1", "9 "}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	first, _ := d.appended[0].Records()
	want := []batch.Header{
		{Key: HeaderTopic, Value: []byte(source)}, {Key: HeaderPartition, Value: []byte("5")}, {Key: HeaderOffset, Value: []byte("1")}, {Key: HeaderGroup, Value: []byte(group)},
		{Key: HeaderCount, Value: []byte("3")}, {Key: HeaderMessage, Value: []byte(rejected)}, {Key: "mine"},
	}
	if !slices.EqualFunc(first[0].Headers, want, func(a, b batch.Header) bool { return a.Key == b.Key && string(a.Value) == string(b.Value) }) {
		t.Errorf("headers %q", first[0].Headers)
	}
	d.appended = nil
	upto := d.write(Destination{Topic: target}, letter(0, 99))
	if got := d.written(); upto >= 99 || int(upto) != len(got) || got[0] != "0 " || len(d.appended[0]) > 2000 {
		t.Errorf("done up to %d with %d letters in %d bytes", upto, len(got), len(d.appended[0]))
	}
	if got, want := d.w.Read(), (Written{Letters: 6 + upto}); got != want {
		t.Errorf("counted %+v, want %+v", got, want)
	}
}

// What may pass is tried again, for a while; what does not is given up at once, and neither holds
// the group up for ever.
func TestLettersAreGivenUp(t *testing.T) {
	away := protocol.Errorf(kerr.LeaderNotAvailable, "")
	for what, c := range map[string]struct {
		change func(*desk)
		to     string
		upto   int64
		want   Written
	}{
		"a leader comes":          {func(d *desk) { d.failures = []error{away, errors.New("no answer"), away} }, target, 1, Written{1, 0}},
		"no leader comes":         {func(d *desk) { d.failures = slices.Repeat([]error{away}, attempts) }, target, 1, Written{0, 1}},
		"it is refused":           {func(d *desk) { d.failures = []error{protocol.Errorf(kerr.InvalidRecord, "")} }, target, 1, Written{0, 1}},
		"no topic":                {nil, "dlq.other", 1, Written{0, 1}},
		"no topic, which is made": {func(d *desk) { d.settings[createSetting] = "true" }, "dlq.other", 1, Written{1, 0}},
		"another prefix":          {func(d *desk) { d.settings[prefixSetting] = "dead." }, target, 1, Written{0, 1}},
		"not meant for letters":   {func(d *desk) { d.settings[prefixSetting] = ""; d.image.Topics["t"] = &metadata.Topic{Name: "t"} }, "t", 1, Written{0, 1}},
		"the records' own topic": {func(d *desk) {
			d.settings[prefixSetting] = ""
			d.image.Topics[source].Configs = map[string]string{topicSetting: "true"}
		}, source, 1, Written{0, 1}},
		"a topic that keeps one of each key": {func(d *desk) { d.image.Topics[target].Configs["cleanup.policy"] = "delete,compact" }, target, 1, Written{0, 1}},
		"the group has none left":            {nil, "", 1, Written{0, 1}},
		"somebody else leads here":           {func(d *desk) { d.leads = false }, target, 0, Written{}},
	} {
		t.Run(what, func(t *testing.T) {
			d := newDesk(t)
			if c.change != nil {
				c.change(d)
			}
			if upto := d.write(Destination{c.to, true}, letter(0, 0)); upto != c.upto || d.w.Read() != c.want {
				t.Errorf("done up to %d, counted %+v", upto, d.w.Read())
			}
			if (d.lost != nil) != (c.want.Failed > 0) {
				t.Errorf("whoever ordered the letter is told that it is lost: %v", d.lost)
			}
		})
	}
}

// Whoever has a topic that takes nothing now does not hold up the
// letters of others, however many of his there are.
func TestATopicThatIsStuckHoldsUpNoOther(t *testing.T) {
	d := newDesk(t)
	d.image.Topics["dlq.other"] = &metadata.Topic{Name: "dlq.other", Configs: d.image.Topics[target].Configs, Partitions: make([]*metadata.Partition, 1)}
	stuck := make(chan struct{})
	d.w.options.Append = func(_ context.Context, topic string, _ int32, _ batch.Batch) error {
		if topic == target {
			<-stuck
		}
		return nil
	}
	done := make(chan string, 100)
	order := func(to string) {
		d.w.Write(Order{Key: sharestate.Key{Group: group, Topic: [16]byte{1}}, Leads: func() bool { return true }, To: Destination{Topic: to}, Letters: []sharedelivery.DeadLetter{letter(0, 0)}}, func(int64) { done <- to })
	}
	for range 20 {
		order(target)
	}
	order("dlq.other")
	select {
	case to := <-done:
		if to != "dlq.other" {
			t.Errorf("a letter to %s was written", to)
		}
	case <-time.After(10 * time.Second):
		t.Error("nobody else has letters written")
	}
	close(stuck)
	for range 20 {
		<-done
	}
}

// Topics for letters that are read by groups with letters of their own may be a circle: a record
// that is in it comes out.
func TestLettersDoNotGoRoundForEver(t *testing.T) {
	d := newDesk(t)
	d.image.Topics[source].Configs = map[string]string{topicSetting: "true"}
	read := func(int64) (batch.Batch, error) {
		var records []batch.Record
		for _, times := range []string{"", "9", "10", "9223372036854775807", "-5"} {
			records = append(records, batch.Record{Value: []byte("x"), Headers: []batch.Header{{Key: headerTimes, Value: []byte(times)}}})
		}
		return batch.Build(records), nil
	}
	var ends []int64
	for first := int64(0); first < 5; first = ends[len(ends)-1] {
		done := make(chan int64, 1)
		d.w.Write(Order{Key: sharestate.Key{Group: group, Topic: [16]byte{1}}, Leads: func() bool { return true }, Read: read, To: Destination{Topic: target}, Letters: []sharedelivery.DeadLetter{letter(first, 4)}},
			func(upto int64) { done <- upto })
		ends = append(ends, <-done)
	}
	if want := (Written{3, 2}); !slices.Equal(ends, []int64{2, 3, 4, 5}) || d.w.Read() != want {
		t.Errorf("done up to %d, counted %+v", ends, d.w.Read())
	}
	var times []string
	for _, b := range d.appended {
		records, _ := b.Records()
		for _, r := range records {
			times = append(times, string(r.Headers[len(r.Headers)-1].Value))
		}
	}
	if !slices.Equal(times, []string{"1", "10", "1"}) {
		t.Errorf("the letters say that they were some %q times", times)
	}
}

// A small batch may have millions of headers, which are not all to be in memory at once.
func TestHeadersAreBounded(t *testing.T) {
	const headers, largest = 1 << 20, 2000
	b := batch.Build([]batch.Record{{Headers: make([]batch.Header, headers)}, {Value: []byte("x")}})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	found, upto := originals([]sharedelivery.DeadLetter{letter(0, 1)}, func(int64) (batch.Batch, error) { return b, nil }, largest, largest)
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > headers {
		t.Errorf("it took %d bytes", took)
	}
	if string(found[1].Value) != "x" || len(found) != 1 || upto != 2 {
		t.Errorf("found %d records up to %d", len(found), upto)
	}
}
