package logmgr

import (
	"context"
	"math"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

const mib = 1 << 20

// What others have yet to write is not there for a cleaning that is to begin, nor is what a
// follower does not have.
func TestACleaningLeavesWhatOthersClaim(t *testing.T) {
	for _, c := range []struct {
		name  string
		peers map[metadata.NodeID]word
		own   int64 // what another cleaning has yet to write that is led here
		fits  bool
	}{
		{"nobody writes", map[metadata.NodeID]word{2: {spare: 15 * mib}}, 0, true},
		{"a follower's leader writes", map[metadata.NodeID]word{2: {spare: 15 * mib, claimed: 10 * mib}}, 0, false},
		{"another node writes", map[metadata.NodeID]word{2: {spare: 15 * mib}, 3: {spare: 100 * mib, claimed: 10 * mib}}, 0, false},
		{"this node writes", map[metadata.NodeID]word{2: {spare: 15 * mib}}, 10 * mib, false},
		{"there is space for all", map[metadata.NodeID]word{2: {spare: 20 * mib, claimed: 10 * mib}}, 0, true},
		{"a follower has less", map[metadata.NodeID]word{2: {spare: 9 * mib}}, 0, false},
		{"a follower of an older build", map[metadata.NodeID]word{2: {spare: math.MaxInt64}}, 0, true},
	} {
		s := several{lead(t, 256)}
		cleaner := s.cleaner(20 * mib)
		for peer, w := range c.peers {
			if _, err := cleaner.Space.hear(peer, w); err != nil {
				t.Fatal(err)
			}
		}
		if c.own > 0 {
			cleaner.Space.claims.set(257, c.own)
		}
		if fits := cleaner.fits(s[0].ref, 10*mib, false); fits != c.fits {
			t.Errorf("%s: 10 MiB fit: %v", c.name, fits)
		}
		if !cleaner.fits(s[0].ref, 10*mib, true) {
			t.Errorf("%s: a cleaning that has begun does not go on", c.name)
		}
	}
}

// to are links to a node that hears what it is told.
type to struct {
	transport.Links
	from metadata.NodeID
	node *rpc.Registry
}

func (to) Up(metadata.NodeID) bool { return true }

func (l to) Call(_ context.Context, _ metadata.NodeID, kind string, body []byte) (answer []byte, err error) {
	l.node.Dispatch(l.from, kind, body, func(b []byte, e error) { answer, err = b, e })
	return answer, err
}

// Of two cleanings that begin at the same moment, and have space for one, one writes.
func TestTwoCleaningsDoNotFillADisk(t *testing.T) {
	for range 20 {
		var cleaners [2]*cleaner
		var tables [2]*rpc.Registry
		for i := range cleaners {
			c := several{lead(t, storage.RaftGroupID(256+i))}.cleaner(15 * mib)
			c.here.ID, c.here.InitialMembers = metadata.NodeID(i+1), map[metadata.NodeID]transport.Address{1: {}, 2: {}}
			cleaners[i], tables[i] = c, rpc.NewRegistry(c.here)
			c.Space.Answer(tables[i])
		}
		var begins [2]bool
		var each []func()
		for i, c := range cleaners {
			c.here.Transport = to{from: c.here.ID, node: tables[1-i]}
			each = append(each, func() { begins[i] = c.claim(c.Replicas.All()[0], 10*mib, false) })
		}
		if actors.RunConcurrently(actors.Goroutines{}, each...); begins[0] == begins[1] {
			t.Fatalf("they begin: %v, want one of them to", begins)
		}
		for i, c := range cleaners {
			c.giveUp(storage.RaftGroupID(256 + i))
			c.here.Stop()
			c.here.WaitForTasks()
		}
	}
}

// Builds of before tell the level alone, and read no more of what they are told.
func TestAWordOfAnOlderBuild(t *testing.T) {
	w := word{diskspace.Low, -5, 7}
	b, err := spaceQuestion.Request.Encode(w)
	if err != nil || b[0] != byte(diskspace.Low) {
		t.Fatalf("% x, %v", b, err)
	}
	for _, c := range []struct {
		told []byte
		want word
	}{{b, w}, {b[:1], word{diskspace.Low, math.MaxInt64, 0}}, {nil, word{diskspace.Ample, math.MaxInt64, 0}}} {
		if got, err := spaceQuestion.Request.Decode(c.told); got != c.want || err != nil {
			t.Errorf("% x: %+v, %v", c.told, got, err)
		}
	}
}
