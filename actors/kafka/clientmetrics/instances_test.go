package clientmetrics

import (
	"encoding/binary"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// step is a request at a time offset from the first request.
type step struct {
	after time.Duration
	get   bool
	push  Push
	want  *kerr.Error
}

// oneSecondSubscriptions subscribes to the prefix "x." with a one-second interval.
func oneSecondSubscriptions(version int) *Subscriptions {
	return NewSubscriptions(map[string]map[string]string{"a": {"metrics": "x.", "interval.ms": "1000"}}, version)
}

func TestRequestSequences(t *testing.T) {
	s := oneSecondSubscriptions(1)
	selection := s.Select(javaClient())
	id, ms := selection.subscriptionID, time.Millisecond
	good, last := Push{SubscriptionID: id}, Push{SubscriptionID: id, Terminating: true}
	for name, steps := range map[string][]step{
		"get then push": {{0, true, Push{}, nil}, {500 * ms, false, good, nil},
			{1500 * ms, false, good, nil}},
		"immediate first push": {{0, true, Push{}, nil}, {1 * ms, false, good, nil},
			{2 * ms, false, good, kerr.ThrottlingQuotaExceeded}},
		"subscription from another node": {{0, false, good, nil},
			{999 * ms, false, good, kerr.ThrottlingQuotaExceeded}, {1000 * ms, false, good, nil}},
		"get too frequent": {{0, true, Push{}, nil},
			{999 * ms, true, Push{}, kerr.ThrottlingQuotaExceeded}, {1000 * ms, true, Push{}, nil}},
		"get too soon after push": {{0, false, good, nil},
			{999 * ms, true, Push{}, kerr.ThrottlingQuotaExceeded}},
		"unknown subscription ID": {{0, false, Push{SubscriptionID: id + 1},
			kerr.UnknownSubscriptionID}, {1 * ms, true, Push{}, nil}, {2 * ms, false, good, nil}},
		"unsupported codec": {{0, false, Push{SubscriptionID: id, Codec: 9},
			kerr.UnsupportedCompressionType}, {1 * ms, true, Push{}, nil}, {2 * ms, false, good, nil}},
		"negative codec": {{0, false, Push{SubscriptionID: id, Codec: -1},
			kerr.UnsupportedCompressionType}},
		"payload too large": {{0, false, Push{SubscriptionID: id, Metrics: make([]byte, 101)},
			kerr.TelemetryTooLarge}, {1 * ms, true, Push{}, kerr.ThrottlingQuotaExceeded}},
		"terminating push is unthrottled and final": {{0, true, Push{}, nil}, {1 * ms, false, good, nil},
			{2 * ms, false, last, nil}, {1100 * ms, false, good, kerr.InvalidRequest},
			{1200 * ms, false, last, kerr.InvalidRequest}},
		"instance expires after a minute": {{0, false, last, nil}, {time.Minute, false, good, nil}},
	} {
		i, began := NewInstances(), time.Unix(1e9, 0)
		for n, tc := range steps {
			caller, now := Caller{Instance: javaClient().Instance, Selection: selection}, began.Add(tc.after)
			got := (*protocol.Error)(nil)
			if tc.get {
				got = i.Get(now, caller)
			} else {
				got = i.Push(now, caller, tc.push, 100)
			}
			if (got == nil) != (tc.want == nil) || got != nil && got.Kafka != tc.want {
				t.Errorf("%s: request %d: got %v, want %v", name, n+1, got, tc.want)
			}
		}
	}
}

// For any request sequence, an instance can push once per interval unless it fetches its
// subscription in between, and closed connections leave no state.
func TestInstancesAreBounded(t *testing.T) {
	s := oneSecondSubscriptions(1)
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		i, now, lastPush := NewInstances(), time.Unix(1e9, 0), make(map[InstanceID]time.Time)
		owners := []chan struct{}{make(chan struct{}), make(chan struct{})}
		for range rapid.IntRange(1, 60).Draw(t, "requests") {
			now = now.Add(time.Duration(rapid.IntRange(0, 700).Draw(t, "ms")) * time.Millisecond)
			c := Caller{
				Instance: InstanceID{rapid.Byte().Draw(t, "id") % 3},
				Owner:    owners[rapid.IntRange(0, 1).Draw(t, "connection")],
			}
			w := s.Select(&Client{Instance: c.Instance})
			c.Selection = w
			if rapid.Bool().Draw(t, "asks") {
				if i.Get(now, c) == nil {
					delete(lastPush, c.Instance)
				}
				continue
			}
			if i.Push(now, c, Push{SubscriptionID: w.subscriptionID}, 100) != nil {
				continue
			}
			if before, ok := lastPush[c.Instance]; ok && now.Sub(before) < time.Second {
				t.Fatalf("%v pushed again after %v, want at least 1s", c.Instance, now.Sub(before))
			}
			lastPush[c.Instance] = now
		}
		for _, o := range owners {
			i.RemoveConnection(o)
		}
		if i.Len() != 0 || i.lru.Len() != 0 {
			t.Fatalf("got %d instances and %d LRU entries, want 0", i.Len(), i.lru.Len())
		}
	})
}

// recordingReceiver records every payload except "bad", which it rejects.
type recordingReceiver struct{ received [][]byte }

func (r *recordingReceiver) Receive(_ *Client, metrics []byte) error {
	if string(metrics) == "bad" {
		return errors.New("bad")
	}
	r.received = append(r.received, metrics)
	return nil
}

// State for arbitrary instance IDs is bounded, accounted for and released with the connection.
func TestInstanceMemoryBounded(t *testing.T) {
	counters := &inflight.Counters{}
	k, closed, now := NewManager(&recordingReceiver{}, counters), make(chan struct{}), time.Unix(1e9, 0)
	for n := range maxInstances + 1000 {
		c := javaClient()
		binary.BigEndian.PutUint32(c.Instance[:], uint32(n))
		if _, err := k.Get(now, &metadata.Image{}, c, closed); err != nil {
			t.Fatal(err)
		}
	}
	if n := k.Stats().Instances; n != maxInstances || counters.Read()["instance_bytes"] != int64(n*instanceBytes) {
		t.Errorf("got %d instances and counters %s, want maxInstances with matching bytes",
			n, counters.Read().Outstanding())
	}
	if k.RemoveConnection(closed); counters.Read().Outstanding() != "" {
		t.Errorf("leaked %s", counters.Read().Outstanding())
	}
}

func TestSubscriptionChangeAppliesImmediately(t *testing.T) {
	k, now := NewManager(&recordingReceiver{}, nil), time.Unix(1e9, 0)
	image := func(index uint64, metrics string) *metadata.Image {
		return &metadata.Image{Index: index, ClientMetrics: map[string]map[string]string{"a": {"metrics": metrics}}}
	}
	get := func(i *metadata.Image) (ClientSubscription, *protocol.Error) { return k.Get(now, i, javaClient(), nil) }
	first, err := get(image(1, "x."))
	if err != nil || len(first.Metrics) != 1 {
		t.Fatal(first, err)
	}
	if _, err := get(image(2, "x.")); err == nil {
		t.Error("unrelated metadata change reset the throttle")
	}
	second, err := get(image(3, "y."))
	if err != nil || second.ID == first.ID {
		t.Errorf("%v, %v", second, err)
	}
	if err := k.Push(now, image(3, "y."), javaClient(), Push{SubscriptionID: first.ID}, 100, nil); err == nil ||
		err.Kafka != kerr.UnknownSubscriptionID {
		t.Errorf("push with old subscription ID: got %v, want UNKNOWN_SUBSCRIPTION_ID", err)
	}
}

func TestPushPayloadValidation(t *testing.T) {
	bomb := []byte{0xff, 0x7f, 0} // snappy header declaring 16,383 bytes
	for name, tc := range map[string]struct {
		push Push
		want *kerr.Error
		n    int
	}{
		"metrics":         {Push{Metrics: []byte("good")}, nil, 1},
		"nothing":         {Push{Terminating: true}, nil, 0},
		"invalid metrics": {Push{Metrics: []byte("bad")}, kerr.InvalidRecord, 0},
		"invalid gzip":    {Push{Codec: 1, Metrics: []byte("good")}, kerr.InvalidRecord, 0},
		"too large":       {Push{Metrics: make([]byte, 1001)}, kerr.TelemetryTooLarge, 0},
		"too large decompressed": {Push{Codec: 2, Metrics: append(bomb, make([]byte, 997)...)},
			kerr.TelemetryTooLarge, 0},
	} {
		to := &recordingReceiver{}
		k := NewManager(to, nil)
		s := NewSubscriptions(nil, 1)
		tc.push.SubscriptionID = s.Select(javaClient()).subscriptionID
		err := k.Push(time.Unix(1e9, 0), &metadata.Image{}, javaClient(), tc.push, 1000, nil)
		if (err == nil) != (tc.want == nil) || err != nil && err.Kafka != tc.want || len(to.received) != tc.n {
			t.Errorf("%s: unexpected result: error %v, %d payloads received", name, err, len(to.received))
		}
	}
}

// An instance is deleted when its most recent connection closes.
func TestInstancesEndWithTheirConnection(t *testing.T) {
	i, now, a, b := NewInstances(), time.Unix(1000, 0), make(chan struct{}), make(chan struct{})
	for n := range 3 {
		_ = i.Get(now, Caller{Instance: InstanceID{byte(n + 1)}, Owner: a})
	}
	_ = i.Get(now, Caller{Instance: InstanceID{1}, Owner: b}) // moves to connection b
	if i.RemoveConnection(a); i.Len() != 1 {
		t.Errorf("got %d instances, want 1", i.Len())
	}
	if i.RemoveConnection(b); i.Len() != 0 || i.lru.Len() != 0 || len(i.byConnection) != 0 {
		t.Errorf("got %d instances, %d LRU entries and %d connections, want 0",
			i.Len(), i.lru.Len(), len(i.byConnection))
	}
}

// A connection's memory depends on its current instance count, not its peak.
func TestEvictedInstancesFreeConnectionMemory(t *testing.T) {
	connections := longtest.Size(8, 32)
	i, now, before := NewInstances(), time.Unix(1000, 0), heapBytes()
	var kept []Caller
	for n := range connections {
		c := Caller{Instance: InstanceID{15: byte(n)}, Owner: make(chan struct{})}
		for id := range uint32(maxInstances - 2*connections) {
			binary.BigEndian.PutUint32(c.Instance[:], id)
			if _ = i.Get(now, c); id < 2 {
				kept = append(kept, c)
			}
		}
		for _, c := range kept {
			_ = i.Get(now, c)
		}
	}
	if took, counted := heapBytes()-before, int64(i.Len()*instanceBytes); took > counted {
		t.Errorf("%d instances on %d connections use %d bytes, want at most %d",
			i.Len(), len(i.byConnection), took, counted)
	}
}

func heapBytes() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestInstanceBelongsToPrincipal(t *testing.T) {
	i, now := NewInstances(), time.Unix(1000, 0)
	for _, principal := range []string{"User:mallory", "User:alice"} {
		c := Caller{Instance: InstanceID{1}, Principal: principal}
		if err := i.Push(now, c, Push{Terminating: true}, 1); err != nil {
			t.Errorf("terminating push by %s: %v", principal, err)
		}
	}
}

// An evicted instance can push without subscribing again.
func TestTenantIsolationTelemetryInstances(t *testing.T) {
	i, now, selection := NewInstances(), time.Unix(1000, 0), oneSecondSubscriptions(1).Select(javaClient())
	callers := []Caller{
		{Principal: "User:alice", Selection: selection}, {Principal: "User:admin", Selection: selection},
	}
	for n := range maxInstances {
		callers = append(callers, Caller{Principal: "User:mallory", Instance: InstanceID{byte(n), byte(n >> 8)}})
	}
	for _, c := range callers {
		if err := i.Get(now, c); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range callers[:2] {
		if err := i.Push(now, c, Push{SubscriptionID: selection.subscriptionID}, 1); err != nil {
			t.Errorf("push by %s: %v", c.Principal, err)
		}
	}
	if i.Len() != maxInstances {
		t.Errorf("got %d instances, want %d", i.Len(), maxInstances)
	}
}
