package deadletter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// writerFixture serves ten source records in two batches, the last record oversized, and captures
// dead-letter writes.
type writerFixture struct {
	*testing.T
	w         *Writer
	image     *metadata.Image
	settings  map[string]string
	failures  []error // returned by the next appends
	appended  []batch.Batch
	partition int32
	isLeader  bool
	logStart  int64
	readErr   error // returned by all reads
}

const group, source, target = "g", "jobs", "dlq.jobs"

func newWriterFixture(t *testing.T) *writerFixture {
	newTopic := func(name string, id byte, configs map[string]string) *metadata.Topic {
		return &metadata.Topic{
			Name:       name,
			ID:         metadata.TopicID{id},
			Configs:    configs,
			Partitions: make([]*metadata.Partition, 2),
		}
	}
	jobs, dead := newTopic(source, 1, nil),
		newTopic(target, 2, map[string]string{topicSetting: "true", "max.message.bytes": "2000"})
	d := &writerFixture{T: t, isLeader: true, settings: map[string]string{prefixSetting: "dlq."}}
	d.image = &metadata.Image{
		Topics:       map[string]*metadata.Topic{source: jobs, target: dead},
		ByID:         map[metadata.TopicID]*metadata.Topic{jobs.ID: jobs, dead.ID: dead},
		GroupConfigs: map[string]map[string]string{},
	}
	d.w = New(Options{
		Runtime: actors.Goroutines{},
		Logger:  slog.New(slog.DiscardHandler),
		Context: context.Background(),
		Do:      func(f func()) bool { go f(); return true },
		Image:   func() *metadata.Image { return d.image },
		Setting: func(name string) configdef.Value {
			return metadata.LocalConfig{Static: configdef.StoredValues(configdef.Broker, d.settings)}.Setting(d.image,
				name)
		},
		SyncMetadata: func() error { return nil },
		Authorizer:   func() authz.Authorizer { return authz.AllowAll{} },
		Create: func(_ context.Context, name string, configs map[string]string) error {
			d.image.Topics[name] = newTopic(name, 3, configs)
			return nil
		},
		Submit: func(_ context.Context, c metadata.Command) (metadata.Result, error) {
			d.image.GroupConfigs[group] = metadata.MergeConfigs(d.image.GroupConfigs[group], c.AlterGroup.Set, false)
			return metadata.Result{}, nil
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

func (f *writerFixture) read(offset int64) (batch.Batch, error) {
	var records []batch.Record
	for i := range 5 {
		r := batch.Record{
			Value:   fmt.Append(nil, "job ", i),
			Headers: []batch.Header{{Key: "mine"}, {Key: HeaderTopic, Value: []byte("elsewhere")}},
		}
		if offset >= 5 && i == 4 {
			r.Value = make([]byte, 3000)
		}
		records = append(records, r)
	}
	b := batch.Build(records)
	b.SetBaseOffset(offset / 5 * 5)
	return b, f.readErr
}

// configure sets the dead-letter settings of a group.
func (f *writerFixture) configure(group, topic string, copyRecords bool) {
	f.image.GroupConfigs[group] = map[string]string{
		configdef.DeadLetterTopic: topic, copySetting: strconv.FormatBool(copyRecords),
	}
}

// write submits a request and returns its result.
func (f *writerFixture) write(all ...sharedelivery.DeadLetter) Result {
	f.Helper()
	done := make(chan Result, 2)
	f.w.Write(Request{
		Key:      sharestate.Key{Group: group, Topic: [16]byte{1}, Partition: 5},
		IsLeader: func() bool { return f.isLeader },
		Read:     f.read,
		LogStart: f.logStart,
		Ranges:   all,
	}, func(r Result) { done <- r })
	return <-done
}

func rejectedRange(first, last int64) sharedelivery.DeadLetter {
	return sharedelivery.DeadLetter{
		Batch:    sharedelivery.Batch{First: first, Last: last, State: sharedelivery.Archiving, Count: 3},
		Rejected: true,
	}
}

// written returns the source offset and value of each dead-letter record.
func (f *writerFixture) written() (all []string) {
	for _, b := range f.appended {
		records, err := b.Records()
		if err != nil {
			f.Fatal(err)
		}
		for _, r := range records {
			all = append(all, string(r.Headers[2].Value)+" "+string(r.Value))
		}
	}
	return all
}

// A dead-letter record identifies its source and copies it unless it is too large. Records beyond
// one batch are left for the next request.
func TestWriterBuildsRecords(t *testing.T) {
	d := newWriterFixture(t)
	all := []sharedelivery.DeadLetter{rejectedRange(1, 1), rejectedRange(3, 6), rejectedRange(9, 9)}
	d.configure(group, target, true)
	if upto := d.write(all...).Upto; upto != 10 || d.partition != 1 {
		t.Errorf("got end offset %d in partition %d, want 10 in 1", upto, d.partition)
	}
	if got, want :=
		d.written(), []string{"1 job 1", "3 job 3", "4 job 4", "5 job 0", "6 job 1", "9 "}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	first, _ := d.appended[0].Records()
	want := []batch.Header{
		{Key: HeaderTopic, Value: []byte(source)}, {Key: HeaderPartition, Value: []byte("5")},
		{Key: HeaderOffset, Value: []byte("1")}, {Key: HeaderGroup, Value: []byte(group)},
		{Key: HeaderCount, Value: []byte("3")}, {Key: HeaderMessage, Value: []byte(causeRejected)}, {Key: "mine"},
	}
	if !slices.EqualFunc(first[0].Headers, want, func(a, b batch.Header) bool {
		return a.Key == b.Key && string(a.Value) == string(b.Value)
	}) {
		t.Errorf("unexpected headers %q", first[0].Headers)
	}
	last := first[len(first)-1].Headers
	if got := string(last[len(last)-1].Value); got != causeRejected+tooLargeNotice {
		t.Errorf("got the message %q for a record that is too large to copy", got)
	}

	d.appended = nil
	d.configure(group, target, false)
	upto := d.write(rejectedRange(0, 99)).Upto
	if got := d.written(); upto >= 99 || int(upto) != len(got) || got[0] != "0 " || len(d.appended[0]) > 2000 {
		t.Errorf("got end offset %d with %d records in %d bytes, want a partial write of at most 2000 bytes",
			upto, len(got), len(d.appended[0]))
	}
	if got, want := d.w.Stats(), (Stats{Written: 6 + upto}); got != want {
		t.Errorf("got stats %+v, want %+v", got, want)
	}
}

// A failure leaves the record pending, whether or not it is transient.
func TestWriterRetainsRecordsAfterFailure(t *testing.T) {
	failAppend := func(err error) func(*writerFixture) {
		return func(d *writerFixture) { d.failures = []error{err} }
	}
	for want, change := range map[string]func(*writerFixture){
		"no leader":      failAppend(protocol.Errorf(kerr.LeaderNotAvailable, "no leader")),
		"no response":    failAppend(errors.New("no response")),
		"invalid record": failAppend(protocol.Errorf(kerr.InvalidRecord, "invalid record")),
		"read failed":    func(d *writerFixture) { d.readErr = errors.New("read failed") },
		"does not exist": func(d *writerFixture) { delete(d.image.Topics, target) },
		"does not begin": func(d *writerFixture) { d.settings[prefixSetting] = "dead." },
		"is not enabled": func(d *writerFixture) { delete(d.image.Topics[target].Configs, topicSetting) },
		"is compacted":   func(d *writerFixture) { d.image.Topics[target].Configs["cleanup.policy"] = "delete,compact" },
		"no dead letter fits": func(d *writerFixture) {
			d.image.Topics[target].Configs["max.message.bytes"] = "100"
		},
		"no quorum": func(d *writerFixture) {
			d.configure(group, "", false)
			d.w.options.SyncMetadata = func() error { return errors.New("no quorum") }
		},
	} {
		t.Run(want, func(t *testing.T) {
			d := newWriterFixture(t)
			d.configure(group, target, true)
			change(d)

			got := d.write(rejectedRange(3, 4))
			if got.Upto != 3 || got.Dropped != nil || !strings.Contains(fmt.Sprint(got.Err), want) {
				t.Errorf("got %+v, want no progress and an error with %q", got, want)
			}
			if stats := d.w.Stats(); stats != (Stats{}) {
				t.Errorf("got stats %+v, want none", stats)
			}
		})
	}
}

func TestWriterResolvesDestination(t *testing.T) {
	for name, c := range map[string]struct {
		to     string
		change func(*writerFixture)
		want   Result
		stats  Stats
	}{
		"created automatically": {
			to:     "dlq.other",
			change: func(d *writerFixture) { d.settings[createSetting] = "true" },
			want:   Result{Upto: 1}, stats: Stats{Written: 1},
		},
		"not yet in the local image": {
			change: func(d *writerFixture) {
				d.w.options.SyncMetadata = func() error { d.configure(group, target, true); return nil }
			},
			want: Result{Upto: 1}, stats: Stats{Written: 1},
		},
		"removed": {want: Result{Upto: 1, Dropped: errNotConfigured}, stats: Stats{Dropped: 1}},
		"source topic": {
			to: source,
			change: func(d *writerFixture) {
				d.settings[prefixSetting] = ""
				d.image.Topics[source].Configs = map[string]string{topicSetting: "true"}
			},
			want: Result{Upto: 1, Dropped: errSameTopic}, stats: Stats{Dropped: 1},
		},
		"leadership lost": {to: target, change: func(d *writerFixture) { d.isLeader = false }},
	} {
		t.Run(name, func(t *testing.T) {
			d := newWriterFixture(t)
			d.configure(group, c.to, true)
			if c.change != nil {
				c.change(d)
			}
			if got := d.write(rejectedRange(0, 0)); got != c.want || d.w.Stats() != c.stats {
				t.Errorf("got %+v and %+v, want %+v and %+v", got, d.w.Stats(), c.want, c.stats)
			}
		})
	}
}

// Retention can delete some records while their dead letters are pending.
func TestWriterCopiesOnlyRetainedRecords(t *testing.T) {
	d := newWriterFixture(t)
	d.configure(group, target, true)
	d.logStart = 2

	d.write(rejectedRange(1, 3))
	if got, want := d.written(), []string{"1 ", "2 job 2", "3 job 3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Many requests for a stalled topic do not delay other topics.
func TestWriterIsolatesStalledTopic(t *testing.T) {
	d := newWriterFixture(t)
	d.image.Topics["dlq.other"] = &metadata.Topic{
		Name:       "dlq.other",
		Configs:    d.image.Topics[target].Configs,
		Partitions: make([]*metadata.Partition, 1),
	}
	stuck := make(chan struct{})
	d.w.options.Append = func(_ context.Context, topic string, _ int32, _ batch.Batch) error {
		if topic == target {
			<-stuck
		}
		return nil
	}
	done := make(chan string, 100)
	for _, to := range []string{target, "dlq.other"} {
		d.configure(to, to, false) // Each group is named after its topic.
	}
	submit := func(to string) {
		d.w.Write(Request{
			Key:      sharestate.Key{Group: to, Topic: [16]byte{1}},
			IsLeader: func() bool { return true },
			Ranges:   []sharedelivery.DeadLetter{rejectedRange(0, 0)},
		}, func(Result) { done <- to })
	}
	for range 20 {
		submit(target)
	}
	submit("dlq.other")
	select {
	case to := <-done:
		if to != "dlq.other" {
			t.Errorf("got completion for %s, want dlq.other", to)
		}
	case <-time.After(polltest.HangTimeout):
		t.Error("timed out waiting for the write to dlq.other")
	}
	close(stuck)
	for range 20 {
		<-done
	}
}

// A record eventually leaves a cycle of dead-letter topics.
func TestWriterEnforcesHopLimit(t *testing.T) {
	d := newWriterFixture(t)
	d.image.Topics[source].Configs = map[string]string{topicSetting: "true"}
	read := func(int64) (batch.Batch, error) {
		var records []batch.Record
		for _, hops := range []string{"", "9", "10", "9223372036854775807", "-5"} {
			records = append(records, batch.Record{
				Value: []byte("x"), Headers: []batch.Header{{Key: headerHops, Value: []byte(hops)}},
			})
		}
		return batch.Build(records), nil
	}
	d.configure(group, target, false)
	var ends []int64
	for first := int64(0); first < 5; first = ends[len(ends)-1] {
		done := make(chan int64, 1)
		d.w.Write(Request{
			Key:      sharestate.Key{Group: group, Topic: [16]byte{1}},
			IsLeader: func() bool { return true },
			Read:     read,
			Ranges:   []sharedelivery.DeadLetter{rejectedRange(first, 4)},
		},
			func(r Result) { done <- r.Upto })
		ends = append(ends, <-done)
	}
	if want := (Stats{3, 2}); !slices.Equal(ends, []int64{2, 3, 4, 5}) || d.w.Stats() != want {
		t.Errorf("got end offsets %d and stats %+v, want [2 3 4 5] with 3 written and 2 dropped", ends, d.w.Stats())
	}
	var hops []string
	for _, b := range d.appended {
		records, _ := b.Records()
		for _, r := range records {
			hops = append(hops, string(r.Headers[len(r.Headers)-1].Value))
		}
	}
	if !slices.Equal(hops, []string{"1", "10", "1"}) {
		t.Errorf("got hop counts %q, want 1, 10, 1", hops)
	}
}

// A small batch can contain millions of headers, which must not all be decoded into memory.
func TestHeadersAreBounded(t *testing.T) {
	const headers, maxBytes = 1 << 20, 2000
	b := batch.Build([]batch.Record{{Headers: make([]batch.Header, headers)}, {Value: []byte("x")}})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	found, upto, err := readOriginals(Request{
		Ranges: []sharedelivery.DeadLetter{rejectedRange(0, 1)},
		Read:   func(int64) (batch.Batch, error) { return b, nil },
	}, maxBytes, maxBytes)
	runtime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}
	if took := after.TotalAlloc - before.TotalAlloc; took > headers {
		t.Errorf("allocated %d bytes, want at most 1 MiB", took)
	}
	if string(found[1].Value) != "x" || !found[0].isTooLarge || len(found[0].Headers) > 0 || upto != 2 {
		t.Errorf("got %+v and end offset %d, want a copy of only the second record, and 2", found, upto)
	}
}

func TestCheckTopicRequiresSpaceForOneLetter(t *testing.T) {
	d := newWriterFixture(t)
	check := func(maxBytes int) *protocol.Error {
		topic := &metadata.Topic{
			Configs: map[string]string{topicSetting: "true", "max.message.bytes": strconv.Itoa(maxBytes)},
		}
		return validateDestination(group, target, topic, false, d.w.options.Setting)
	}
	size := func(b batchBuilder, l sharedelivery.DeadLetter) int {
		b.add(l, l.First, sourceRecord{})
		return len(batch.Build(b.records))
	}

	smallest := size(batchBuilder{group: group, topic: "t"}, rejectedRange(0, 0))
	if err := check(smallest); err != nil {
		t.Errorf("a limit that fits the smallest dead letter: %v", err)
	}
	advised := sufficientLetterBytes(group)
	if err := check(smallest - 1); err == nil || !strings.HasSuffix(err.Detail, fmt.Sprint("at least ", advised)) {
		t.Errorf("got %v, want the advice to allow %d bytes", err, advised)
	}

	exhausted := rejectedRange(math.MaxInt64, math.MaxInt64)
	exhausted.Rejected, exhausted.Count = false, math.MaxInt16
	b := batchBuilder{group: group, topic: strings.Repeat("t", 249), partition: math.MaxInt32, countHops: true}
	if largest := size(b, exhausted); largest > advised {
		t.Errorf("a dead letter of %d bytes exceeds the advised %d", largest, advised)
	}
}
