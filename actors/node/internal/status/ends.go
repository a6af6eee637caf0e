package status

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	// placesAsked is of how many places a node is asked at once. How many there are is up to clients,
	// which make groups; a question is bounded, and heartbeats go the same way.
	placesAsked = 4096
	// atEnd is a place that no log reaches: its end tells where the log begins and ends, and takes no
	// reading.
	atEnd = math.MaxInt64
)

// found is what leaders said of places.
type found struct {
	mu   sync.Mutex
	ends map[place]end
}

func (f *found) put(p place, e end) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ends[p] = e
}

// gatherEnds asks the leaders of all partitions that groups have offsets for, each node by itself,
// until ctx ends. Those that do not answer are left out.
func (o *Observer) gatherEnds(ctx context.Context, groups []offsets.Surveyed) map[place]end {
	all := found{ends: make(map[place]end)}
	o.askEach(o.placesOf(groups), func(node metadata.NodeID, places []place) { o.askEnds(ctx, node, places, &all) })
	return all.ends
}

// Ends implements handler.LeaderClient.
func (o *Observer) Ends(ctx context.Context, raftGroups []storage.RaftGroupID) map[storage.RaftGroupID]int64 {
	asks, seen := make(map[metadata.NodeID][]place), make(map[storage.RaftGroupID]bool)
	for _, s := range raftGroups {
		if l := o.Leaders.LeaderOf(s); l.Known && !seen[s] {
			seen[s] = true
			asks[l.Node] = append(asks[l.Node], place{s, atEnd})
		}
	}
	all := found{ends: make(map[place]end)}
	o.askEach(asks, func(node metadata.NodeID, places []place) { o.askInPieces(ctx, node, places, all.put) })
	ends := make(map[storage.RaftGroupID]int64, len(all.ends))
	for p, e := range all.ends {
		if e.Known { // it may lead no more
			ends[p.RaftGroup] = e.End
		}
	}
	return ends
}

// askEach asks all nodes at the same time, each of its places.
func (o *Observer) askEach(asks map[metadata.NodeID][]place, ask func(metadata.NodeID, []place)) {
	var each []func()
	for _, node := range slices.Sorted(maps.Keys(asks)) {
		each = append(each, func() { ask(node, asks[node]) })
	}
	actors.RunConcurrently(o.here, each...)
}

// placesOf returns where groups stand, by the node that leads there: a place of each group first,
// then a second one of each, so that a group with many does not keep the others from being told of.
func (o *Observer) placesOf(groups []offsets.Surveyed) map[metadata.NodeID][]place {
	image, seen := o.here.Image(), make(map[place]bool)
	asks := make(map[metadata.NodeID][]place)
	left := slices.Clone(groups)
	for i := 0; len(left) > 0; i++ {
		left = slices.DeleteFunc(left, func(g offsets.Surveyed) bool { return len(g.Offsets) <= i })
		for _, g := range left {
			p := image.Partition(g.Offsets[i].Topic, g.Offsets[i].Partition)
			if p == nil {
				continue
			}
			at := place{p.RaftGroup, g.Offsets[i].Offset}
			if l := o.Leaders.LeaderOf(p.RaftGroup); l.Known && !seen[at] {
				seen[at] = true
				asks[l.Node] = append(asks[l.Node], at)
			}
		}
	}
	return asks
}

// askEnds asks one node: first where its logs end, which tells how many records lie behind every
// place, then for the times of those that have some.
func (o *Observer) askEnds(ctx context.Context, node metadata.NodeID, places []place, all *found) {
	logs := make(map[storage.RaftGroupID]end)
	var raftGroups []place
	for _, p := range places {
		if _, known := logs[p.RaftGroup]; !known {
			logs[p.RaftGroup] = end{}
			raftGroups = append(raftGroups, place{p.RaftGroup, atEnd})
		}
	}
	o.askInPieces(ctx, node, raftGroups, func(p place, e end) { logs[p.RaftGroup] = e })
	var behind []place
	for _, p := range places {
		e := logs[p.RaftGroup]
		all.put(p, e)
		if e.lag(p.Offset) > 0 {
			behind = append(behind, p)
		}
	}
	o.askInPieces(ctx, node, behind, func(p place, e end) {
		if e.Known { // it may lead no more
			all.put(p, e)
		}
	})
}

// askInPieces asks a node of places until it does not answer or ctx ends.
func (o *Observer) askInPieces(ctx context.Context, node metadata.NodeID, places []place, take func(place, end)) {
	for piece := range slices.Chunk(places, placesAsked) {
		ends := o.endsAt(ctx, node, piece)
		if ends == nil {
			return
		}
		for i, e := range ends {
			take(piece[i], e)
		}
	}
}

// endsAt asks one node, which may be this one; nil if it does not answer.
func (o *Observer) endsAt(ctx context.Context, node metadata.NodeID, places []place) []end {
	if ctx.Err() != nil {
		return nil
	}
	if node == o.here.ID {
		return o.lagTimes.endsUntil(ctx, o.led, places)
	}
	all, err := endsQuestion.Call(ctx, o.here.Transport, node, places)
	if err != nil || len(all) != len(places) {
		return nil
	}
	return all
}
