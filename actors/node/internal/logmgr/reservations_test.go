package logmgr

import (
	"context"
	"math"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

const mib = 1 << 20

// A new compaction is limited by other reservations and by each follower's headroom.
func TestCompactionRespectsReservations(t *testing.T) {
	for _, c := range []struct {
		name  string
		peers map[metadata.NodeID]spaceReport
		own   int64 // bytes reserved by another local compaction
		fits  bool
	}{
		{"no reservations", map[metadata.NodeID]spaceReport{2: {headroom: 15 * mib}}, 0, true},
		{"reservation by a follower's node",
			map[metadata.NodeID]spaceReport{2: {headroom: 15 * mib, reserved: 10 * mib}}, 0, false},
		{"reservation by another node", map[metadata.NodeID]spaceReport{
			2: {headroom: 15 * mib}, 3: {headroom: 100 * mib, reserved: 10 * mib},
		}, 0, false},
		{"local reservation", map[metadata.NodeID]spaceReport{2: {headroom: 15 * mib}}, 10 * mib, false},
		{"enough space for both", map[metadata.NodeID]spaceReport{2: {headroom: 20 * mib, reserved: 10 * mib}},
			0, true},
		{"follower lacks space", map[metadata.NodeID]spaceReport{2: {headroom: 9 * mib}}, 0, false},
		{"a follower with unlimited space", map[metadata.NodeID]spaceReport{2: {headroom: math.MaxInt64}}, 0, true},
	} {
		s := testReplicas{newTestLeader(t, 256)}
		worker := s.newWorker(20 * mib)
		for peer, w := range c.peers {
			if _, err := worker.Space.handleSpaceReport(peer, w); err != nil {
				t.Fatal(err)
			}
		}
		if c.own > 0 {
			worker.Space.reservations.set(257, c.own)
		}
		if fits := worker.hasSpaceFor(s[0].ref, 10*mib, false); fits != c.fits {
			t.Errorf("%s: unexpected hasSpaceFor(10 MiB) = %v", c.name, fits)
		}
		if !worker.hasSpaceFor(s[0].ref, 10*mib, true) {
			t.Errorf("%s: started compaction was denied space", c.name)
		}
	}
}

// directTransport dispatches RPCs directly to a peer's registry.
type directTransport struct {
	transport.Transport
	from metadata.NodeID
	node *rpc.Registry
}

func (directTransport) Up(metadata.NodeID) bool { return true }

func (t directTransport) Call(_ context.Context, _ metadata.NodeID, kind string, body []byte) (resp []byte, err error) {
	t.node.Dispatch(t.from, kind, body, func(b []byte, e error) { resp, err = b, e })
	return resp, err
}

// If two simultaneous compactions have space for only one, exactly one starts.
func TestConcurrentCompactionsDoNotOvercommit(t *testing.T) {
	longtest.Require(t)
	for range 20 {
		var workers [2]*compactionWorker
		var tables [2]*rpc.Registry
		for i := range workers {
			c := testReplicas{newTestLeader(t, storage.RaftGroupID(256+i))}.newWorker(15 * mib)
			c.nodeCtx.ID, c.nodeCtx.InitialMembers =
				metadata.NodeID(i+1), map[metadata.NodeID]transport.Address{1: {}, 2: {}}
			workers[i], tables[i] = c, rpc.NewRegistry(c.nodeCtx)
			c.Space.RegisterRPCs(tables[i])
		}
		var begins [2]bool
		var calls []func()
		for i, c := range workers {
			c.nodeCtx.Transport = directTransport{from: c.nodeCtx.ID, node: tables[1-i]}
			calls = append(calls, func() { begins[i] = c.reserveSpace(c.Replicas.All()[0], 10*mib, false) })
		}
		if actors.RunConcurrently(actors.Goroutines{}, calls...); begins[0] == begins[1] {
			t.Fatalf("started = %v, want exactly one", begins)
		}
		for i, c := range workers {
			c.releaseSpace(storage.RaftGroupID(256 + i))
			c.nodeCtx.Stop()
			c.nodeCtx.WaitForTasks()
		}
	}
}

func TestSpaceReportEncoding(t *testing.T) {
	want := spaceReport{diskspace.Low, -5, 7, true}
	b, err := spaceRPC.Request.Encode(want)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := spaceRPC.Request.Decode(append(b, "a future field"...)); got != want || err != nil {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	if got, err := spaceRPC.Request.Decode(b[:len(b)-1]); err == nil {
		t.Errorf("truncated report was decoded as %+v", got)
	}
}
