package server

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// Three partial requests compete for a budget of 10 bytes.
func TestRequestBudgetAllowsOneRequestOverLimit(t *testing.T) {
	b := &requestBudget{limit: 10}
	one, two, three := &requestGrant{budget: b}, &requestGrant{budget: b}, &requestGrant{budget: b}
	checkAcquire := func(what string, c *requestGrant, n int64, want bool) {
		t.Helper()
		if got := c.tryAcquire(n) == nil; got != want {
			t.Fatalf("%s: unexpected result acquired=%v with %d bytes in use", what, got, b.inUse())
		}
	}
	checkAcquire("first request fits", one, 4, true)
	checkAcquire("second request fits", two, 4, true)
	checkAcquire("new request blocks", three, 4, false)
	checkAcquire("partial request may exceed the limit", one, 5, true)
	checkAcquire("same request may continue", one, 5, true)
	checkAcquire("second partial request blocks", two, 1, false)
	one.release()
	checkAcquire("second request proceeds after release", two, 8, true)
	checkAcquire("third request blocks", three, 1, false)
	two.release()
	checkAcquire("sole request may exceed the budget", three, 100, true)
	three.release()
	if b.inUse() != 0 {
		t.Fatalf("got %d bytes in use, want 0", b.inUse())
	}
}

// Waiting JoinGroup requests of several tenants can fill both the budget and its reserve.
func TestGuaranteedMemoryAdmitsHeartbeatToFullReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		s := startPipeServer(t, Options{InFlightBytes: limit}, echo)
		for id := range fairshare.ID(4) {
			joins := &requestGrant{budget: s.budget, tenant: fairshare.Tenant{ID: id + 1}, small: true}
			joins.resize(limit / 2)
		}
		before := s.budget.inUse()

		// The clients do not read, so an admitted request retains its memory.
		heartbeat := encode(&kmsg.HeartbeatRequest{Group: strings.Repeat("g", 1000)}, 0, 1)
		for range 2 * guaranteedRequestBytes / len(heartbeat) {
			s.dial().send(heartbeat)
		}
		synctest.Wait()

		heartbeatBytes := int64(len(heartbeat) - sizePrefixBytes)
		got := (s.budget.inUse() - before) / heartbeatBytes
		if want := guaranteedRequestBytes / heartbeatBytes; got != want {
			t.Errorf("admitted heartbeats of another tenant: got %d, want %d", got, want)
		}
	})
}

// Complete requests can fill the budget for a long time, for example while they wait for a replica.
// Overtaking does not apply to them, so heartbeats depend on the reserve.
func TestReserveAdmitsHeartbeatToFullBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		s := startPipeServer(t, Options{InFlightBytes: limit}, echo)
		complete := &requestGrant{budget: s.budget, small: true} // also uses up the guaranteed memory
		complete.resize(limit)

		// The clients do not read, so an admitted request retains its memory.
		s.dial().send(encodeProduce(100))
		s.dial().send(encode(kmsg.NewPtrHeartbeatRequest(), 0, 1))
		synctest.Wait()

		heartbeatBytes := len(encode(kmsg.NewPtrHeartbeatRequest(), 0, 1)) - sizePrefixBytes
		if got := s.budget.inUse() - limit; got != int64(heartbeatBytes) {
			t.Errorf("usage above the limit: got %d bytes, want only the heartbeat's %d", got, heartbeatBytes)
		}
	})
}

// Requests of random sizes acquire memory in random order, and some stall. Usage stays bounded, a
// request is blocked only by a stalled request of the same or a smaller class, and no memory leaks.
func TestRequestsOvertakeStalledLargerRequests(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		b := &requestBudget{limit: rapid.Int64Range(1<<20, 32<<20).Draw(t, "limit")}
		stopping := rapid.IntRange(mediumClass, largeClass).Draw(t, "smallest stalling class")
		var all []*requestGrant
		stopsAt := map[*requestGrant]int64{}
		for _, size := range rapid.SliceOfN(rapid.SampledFrom([]int{
			100, maxSmallRequestBytes, 1 << 20, maxMediumRequestBytes, 8 << 20, 100 << 20,
		}), 1, 40).Draw(t, "sizes") {
			c := &requestGrant{budget: b, size: size}
			if b.beginReceive(c); c.sizeClass() >= stopping && rapid.Bool().Draw(t, "stops") {
				stopsAt[c] = int64(size / 3)
			}
			all = append(all, c)
		}
		upperBound := b.limit + 100<<20 + 2*b.limit/overtakeDivisor + maxMediumRequestBytes + maxSmallRequestBytes
		for moved := true; moved; {
			moved = false
			for _, c := range rapid.Permutation(all).Draw(t, "order") {
				if moved = advanceRequest(c, stopsAt) || moved; b.inUse() > upperBound {
					t.Fatalf("got %d bytes in use, want at most %d", b.inUse(), upperBound)
				}
			}
		}
		for _, c := range all {
			if c.transferring && (c.sizeClass() < stopping || len(stopsAt) == 0) {
				t.Fatalf("request of %d bytes is stuck at %d", c.size, c.bytes)
			}
		}
		for _, c := range all {
			c.release()
		}
		if b.inUse() != 0 || b.overLimit.holder != nil || b.classes != [numSizeClasses]sizeClassState{} {
			t.Fatalf("leaked %d bytes; class state %+v", b.inUse(), b.classes)
		}
	})
}

// advanceRequest acquires more memory, finishes receiving or shrinks the grant, and reports whether
// c progressed.
func advanceRequest(c *requestGrant, stopsAt map[*requestGrant]int64) bool {
	const kept = 10
	at, stops := stopsAt[c]
	switch {
	case stops && c.bytes >= at, !c.transferring && c.bytes <= kept:
		return false
	case !c.transferring:
		c.shrink(kept)
	case c.bytes == int64(c.size):
		c.budget.endReceive(c)
	default:
		return c.tryAcquire(min(int64(c.size), max(4<<10, 4*c.bytes))-c.bytes) == nil
	}
	return true
}
