package clientmetrics

import (
	"encoding/binary"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// step is one request, so long after the first.
type step struct {
	after time.Duration
	get   bool
	push  Push
	want  *kerr.Error
}

// everySecond are subscriptions to x. with that interval.
func everySecond(version int) *Subscriptions {
	return Subscribe(map[string]map[string]string{"a": {"metrics": "x.", "interval.ms": "1000"}}, version)
}

func TestWhenAClientMayAskAndPush(t *testing.T) {
	s := everySecond(1)
	choice := s.Choose(java())
	id, ms := choice.wanted, time.Millisecond
	good, last := Push{Wanted: id}, Push{Wanted: id, Last: true}
	for what, steps := range map[string][]step{
		"it asks and pushes":                         {{0, true, Push{}, nil}, {500 * ms, false, good, nil}, {1500 * ms, false, good, nil}},
		"the first push after it asked is in time":   {{0, true, Push{}, nil}, {1 * ms, false, good, nil}, {2 * ms, false, good, kerr.ThrottlingQuotaExceeded}},
		"it asked another node":                      {{0, false, good, nil}, {999 * ms, false, good, kerr.ThrottlingQuotaExceeded}, {1000 * ms, false, good, nil}},
		"it asks too often":                          {{0, true, Push{}, nil}, {999 * ms, true, Push{}, kerr.ThrottlingQuotaExceeded}, {1000 * ms, true, Push{}, nil}},
		"it asks too soon after a push":              {{0, false, good, nil}, {999 * ms, true, Push{}, kerr.ThrottlingQuotaExceeded}},
		"it is told to ask anew":                     {{0, false, Push{Wanted: id + 1}, kerr.UnknownSubscriptionID}, {1 * ms, true, Push{}, nil}, {2 * ms, false, good, nil}},
		"it is told to compress otherwise":           {{0, false, Push{Wanted: id, Codec: 9}, kerr.UnsupportedCompressionType}, {1 * ms, true, Push{}, nil}, {2 * ms, false, good, nil}},
		"no codec has a number below zero":           {{0, false, Push{Wanted: id, Codec: -1}, kerr.UnsupportedCompressionType}},
		"it sends too much":                          {{0, false, Push{Wanted: id, Metrics: make([]byte, 101)}, kerr.TelemetryTooLarge}, {1 * ms, true, Push{}, kerr.ThrottlingQuotaExceeded}},
		"it ends whenever it likes, and that is all": {{0, true, Push{}, nil}, {1 * ms, false, good, nil}, {2 * ms, false, last, nil}, {1100 * ms, false, good, kerr.InvalidRequest}, {1200 * ms, false, last, kerr.InvalidRequest}},
		"it is forgotten after a minute":             {{0, false, last, nil}, {time.Minute, false, good, nil}},
	} {
		i, began := NewInstances(), time.Unix(1e9, 0)
		for n, one := range steps {
			caller, now := Caller{Instance: java().Instance, Choice: choice}, began.Add(one.after)
			got := (*protocol.Error)(nil)
			if one.get {
				got = i.Get(now, caller)
			} else {
				got = i.Push(now, caller, one.push, 100)
			}
			if (got == nil) != (one.want == nil) || got != nil && got.Kafka != one.want {
				t.Errorf("%s: request %d is told %v, want %v", what, n+1, got, one.want)
			}
		}
	}
}

// Whatever is sent by whomever in whatever order, no more instances are remembered than there may
// be, one that does not ask in between is heard once in an interval, and nothing is left of
// connections that have ended.
func TestInstancesAreBounded(t *testing.T) {
	s := everySecond(1)
	rapid.Check(t, func(t *rapid.T) {
		i, now, taken := NewInstances(), time.Unix(1e9, 0), make(map[InstanceID]time.Time)
		owners := []chan struct{}{make(chan struct{}), make(chan struct{})}
		for range rapid.IntRange(1, 60).Draw(t, "requests") {
			now = now.Add(time.Duration(rapid.IntRange(0, 700).Draw(t, "ms")) * time.Millisecond)
			c := Caller{Instance: InstanceID{rapid.Byte().Draw(t, "id") % 3}, Owner: owners[rapid.IntRange(0, 1).Draw(t, "connection")]}
			w := s.Choose(&Client{Instance: c.Instance})
			c.Choice = w
			if rapid.Bool().Draw(t, "asks") {
				if i.Get(now, c) == nil {
					delete(taken, c.Instance)
				}
				continue
			}
			if i.Push(now, c, Push{Wanted: w.wanted}, 100) != nil {
				continue
			}
			if before, ok := taken[c.Instance]; ok && now.Sub(before) < time.Second {
				t.Fatalf("%v pushes again after %v", c.Instance, now.Sub(before))
			}
			taken[c.Instance] = now
		}
		for _, o := range owners {
			i.Leave(o)
		}
		if i.Len() != 0 || i.used.Len() != 0 {
			t.Fatalf("%d and %d are left", i.Len(), i.used.Len())
		}
	})
}

// discard takes metrics that are not "bad".
type discard struct{ taken [][]byte }

func (d *discard) Take(_ *Client, metrics []byte) error {
	if string(metrics) == "bad" {
		return errors.New("bad")
	}
	d.taken = append(d.taken, metrics)
	return nil
}

// A client may make up as many ids as it likes: what is remembered of them is bounded, counted, and
// goes with its connection.
func TestInventedInstancesHarmNobody(t *testing.T) {
	books := &inflight.Counters{}
	k, closed, now := NewKeeper(&discard{}, books), make(chan struct{}), time.Unix(1e9, 0)
	for n := range mostInstances + 1000 {
		c := java()
		binary.BigEndian.PutUint32(c.Instance[:], uint32(n))
		if _, err := k.Get(now, &metadata.Image{}, c, closed); err != nil {
			t.Fatal(err)
		}
	}
	if n := k.Read().Instances; n != mostInstances || books.Read()["instance_bytes"] != int64(n*instanceBytes) {
		t.Errorf("%d instances, in flight %s", n, books.Read().Outstanding())
	}
	if k.Leave(closed); books.Read().Outstanding() != "" {
		t.Errorf("left: %s", books.Read().Outstanding())
	}
}

func TestSubscriptionsThatChangeCountAtOnce(t *testing.T) {
	k, now := NewKeeper(&discard{}, nil), time.Unix(1e9, 0)
	image := func(index uint64, metrics string) *metadata.Image {
		return &metadata.Image{Index: index, ClientMetrics: map[string]map[string]string{"a": {"metrics": metrics}}}
	}
	get := func(i *metadata.Image) (Wanted, *protocol.Error) { return k.Get(now, i, java(), nil) }
	first, err := get(image(1, "x."))
	if err != nil || len(first.Metrics) != 1 {
		t.Fatal(first, err)
	}
	if _, err := get(image(2, "x.")); err == nil {
		t.Error("it may ask again though only something else has changed")
	}
	second, err := get(image(3, "y."))
	if err != nil || second.ID == first.ID {
		t.Errorf("%v, %v", second, err)
	}
	if err := k.Push(now, image(3, "y."), java(), Push{Wanted: first.ID}, 100, nil); err == nil || err.Kafka != kerr.UnknownSubscriptionID {
		t.Errorf("a push by what was wanted before: %v", err)
	}
}

func TestWhatIsPushed(t *testing.T) {
	bomb := []byte{0xff, 0x7f, 0} // snappy that says it has 16,383 bytes
	for what, one := range map[string]struct {
		push Push
		want *kerr.Error
		n    int
	}{
		"metrics":       {Push{Metrics: []byte("good")}, nil, 1},
		"nothing":       {Push{Last: true}, nil, 0},
		"no metrics":    {Push{Metrics: []byte("bad")}, kerr.InvalidRecord, 0},
		"no gzip":       {Push{Codec: 1, Metrics: []byte("good")}, kerr.InvalidRecord, 0},
		"too much":      {Push{Metrics: make([]byte, 1001)}, kerr.TelemetryTooLarge, 0},
		"more inflated": {Push{Codec: 2, Metrics: append(bomb, make([]byte, 997)...)}, kerr.TelemetryTooLarge, 0},
	} {
		to := &discard{}
		k := NewKeeper(to, nil)
		s := Subscribe(nil, 1)
		one.push.Wanted = s.Choose(java()).wanted
		err := k.Push(time.Unix(1e9, 0), &metadata.Image{}, java(), one.push, 1000, nil)
		if (err == nil) != (one.want == nil) || err != nil && err.Kafka != one.want || len(to.taken) != one.n {
			t.Errorf("%s: %v, %d taken", what, err, len(to.taken))
		}
	}
}

// An instance is forgotten with the connection that it used last, and nothing is kept of either.
func TestInstancesEndWithTheirConnection(t *testing.T) {
	i, now, a, b := NewInstances(), time.Unix(1000, 0), make(chan struct{}), make(chan struct{})
	for n := range 3 {
		_ = i.Get(now, Caller{Instance: InstanceID{byte(n + 1)}, Owner: a})
	}
	_ = i.Get(now, Caller{Instance: InstanceID{1}, Owner: b}) // has gone over to another one
	if i.Leave(a); i.Len() != 1 {
		t.Errorf("%d are remembered, one has another connection", i.Len())
	}
	if i.Leave(b); i.Len() != 0 || i.used.Len() != 0 || len(i.of) != 0 {
		t.Errorf("%d are remembered, %d in order, of %d connections", i.Len(), i.used.Len(), len(i.of))
	}
}

// A connection that had many instances once takes no more memory than those that it has now.
func TestConnectionsKeepNothingOfInstancesThatAreGone(t *testing.T) {
	const connections = 32
	i, now, before := NewInstances(), time.Unix(1000, 0), heap()
	var kept []Caller
	for n := range connections {
		c := Caller{Instance: InstanceID{15: byte(n)}, Owner: make(chan struct{})}
		for id := range uint32(mostInstances - 2*connections) {
			binary.BigEndian.PutUint32(c.Instance[:], id)
			if _ = i.Get(now, c); id < 2 {
				kept = append(kept, c)
			}
		}
		for _, c := range kept {
			_ = i.Get(now, c)
		}
	}
	if took, counted := heap()-before, int64(i.Len()*instanceBytes); took > counted {
		t.Errorf("%d instances of %d connections take %d bytes, and %d are counted", i.Len(), len(i.of), took, counted)
	}
}

func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
