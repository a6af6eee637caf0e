package replicamgr

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	settleEvery   = 2 * tickEvery
	settleTimeout = time.Second
)

// TellMembers tells __meta what members the shards have that this node leads, where that is news,
// until the node stops.
func (hs *Hosting) TellMembers() {
	var last *metadata.Image
	hs.here.Every(settleEvery, func(time.Time) { last = hs.tellNews(last) })
}

// tellNews tells what is news once. It takes and returns the last image by which all was told
// that there was to tell; nil if there is none.
func (hs *Hosting) tellNews(last *metadata.Image) *metadata.Image {
	i := hs.here.Image()
	seen, behind := hs.seen(i, i == last)
	if last = i; len(seen)+len(behind) > 0 {
		last = nil
	}
	if seen = hs.confirmed(append(seen, hs.stillLed(behind)...)); len(seen) > 0 {
		hs.tellSettled(seen)
	}
	return last
}

// seen returns the members of the led shards that differ from what the image says. If the last look
// was at the same image and all that it saw is told, those are left out whose replicas have rested
// since. What is as of no later entry than was told last would change nothing, unless the log went
// back: those shards are apart.
func (hs *Hosting) seen(i *metadata.Image, sameImage bool) (seen []metadata.MembershipReport, behind []sighting) {
	for _, ref := range hs.replicas.now().refs {
		v := ref.View()
		if rested := ref.StayedIdle(); rested && sameImage || v.Role != replica.Leader {
			continue
		}
		p, g := i.RaftGroup(ref.RaftGroup), ref.Membership()
		if p == nil || g == nil || g.Version != p.Version || !g.Durable || len(g.Conf.GetVotersOutgoing()) > 0 {
			continue
		}
		s := metadata.MembershipReport{RaftGroup: ref.RaftGroup, Version: g.Version, Index: asOf(v, g), Voters: ReplicaIDs(g.Conf.GetVoters()), Learners: ReplicaIDs(g.Conf.GetLearners())}
		switch {
		case !p.NeedsMembershipReport(s.Voters, s.Learners):
		case s.Index > p.ReportedIndex:
			seen = append(seen, s)
		case v.Conf == g.Conf && s.RaftGroup != metadata.MetaRaftGroup:
			s.Index = p.ReportedIndex + 1
			behind = append(behind, sighting{ref, v.Epoch, s})
		}
	}
	return seen, behind
}

// ReplicaIDs are raft's ids as the store's.
func ReplicaIDs(ids []uint64) []storage.ReplicaID {
	out := make([]storage.ReplicaID, len(ids))
	for i, id := range ids {
		out[i] = storage.ReplicaID(id)
	}
	return out
}

// confirmed keeps what a majority of the voters cannot forget any more. What leaves is deleted
// then, and must not be needed by a replica that forgot in a crash that it has left.
func (hs *Hosting) confirmed(seen []metadata.MembershipReport) []metadata.MembershipReport {
	if len(seen) == 0 {
		return nil
	}
	at := make(map[metadata.NodeID][]metadata.MembershipReport) // whom to ask about what
	votes := make(map[storage.RaftGroupID]int)
	for _, s := range seen {
		members := hs.here.Members(s.RaftGroup)
		for _, v := range s.Voters {
			if node := members.NodeOf(v); node == hs.here.ID {
				votes[s.RaftGroup]++
			} else {
				at[node] = append(at[node], s)
			}
		}
	}
	var mu sync.Mutex
	var asks []func()
	for _, node := range slices.Sorted(maps.Keys(at)) {
		asks = append(asks, func() {
			yes := hs.askGroup(node, at[node])
			mu.Lock()
			defer mu.Unlock()
			for _, s := range yes {
				votes[s]++
			}
		})
	}
	actors.RunConcurrently(hs.here, asks...)
	return slices.DeleteFunc(seen, func(s metadata.MembershipReport) bool { return votes[s.RaftGroup] <= len(s.Voters)/2 })
}

// askGroup asks a node which of the shards' members its replicas cannot forget.
func (hs *Hosting) askGroup(node metadata.NodeID, about []metadata.MembershipReport) (yes []storage.RaftGroupID) {
	if !hs.here.Transport.Up(node) {
		return nil
	}
	ctx, cancel := hs.here.Timeout(hs.here.Context, settleTimeout)
	defer cancel()
	yes, err := groupQuestion.Call(ctx, hs.here.Transport, node, about)
	if err != nil {
		return nil
	}
	return yes
}

// groupQuestion asks which members of shards the asked node cannot forget.
var groupQuestion = rpc.Method[[]metadata.MembershipReport, []storage.RaftGroupID]{Name: "group"}

func (hs *Hosting) confirm(_ metadata.NodeID, about []metadata.MembershipReport) ([]storage.RaftGroupID, error) {
	yes := []storage.RaftGroupID{}
	for _, s := range about {
		ref := hs.replicas.Get(s.RaftGroup)
		if ref == nil {
			continue
		}
		g := ref.Membership()
		if g != nil && g.Durable && len(g.Conf.GetVotersOutgoing()) == 0 &&
			same(g.Conf.GetVoters(), s.Voters) && same(g.Conf.GetLearners(), s.Learners) {
			yes = append(yes, s.RaftGroup)
		}
	}
	return yes, nil
}

// same reports whether two lists hold the same, in whatever order.
func same(a []uint64, b []storage.ReplicaID) bool {
	sorted := ReplicaIDs(a)
	slices.Sort(sorted)
	return slices.Equal(sorted, slices.Sorted(slices.Values(b)))
}

func (hs *Hosting) tellSettled(seen []metadata.MembershipReport) {
	ctx, cancel := hs.here.Timeout(hs.here.Context, nodectx.CommandTimeout)
	defer cancel()
	if _, err := hs.Submit.Submit(ctx, metadata.Command{SettleMembers: &metadata.SettleMembers{RaftGroups: seen}}); err != nil {
		if !hs.here.Stopped() {
			hs.here.Log.Debug("the metadata could not be told of members", "error", err)
		}
		return
	}
	for _, s := range seen {
		hs.here.Log.Info("the members of a shard changed", "partition", hs.here.RaftGroupName(s.RaftGroup), "voters", s.Voters, "learners", s.Learners)
	}
}

// Electorates returns the nodes of those that vote in a shard which this node leads, as the shard
// itself has them: one set, or two while members are exchanged. nil if they are not known.
func (hs *Hosting) Electorates(ref *replica.Ref) (sets [][]metadata.NodeID) {
	g := ref.Membership()
	if g == nil || g.Conf == nil {
		return nil
	}
	members := hs.here.Members(ref.RaftGroup)
	lost := func(id storage.ReplicaID) bool {
		p := hs.here.Image().RaftGroup(ref.RaftGroup)
		return p != nil && slices.ContainsFunc(p.Leaving, func(r metadata.Replica) bool { return r.ID == id && r.Lost })
	}
	for _, voters := range [][]uint64{g.Conf.GetVoters(), g.Conf.GetVotersOutgoing()} {
		var nodes []metadata.NodeID
		for _, id := range voters {
			node := metadata.NodeID(-1)
			at := slices.IndexFunc(members, func(m replica.Member) bool { return m.Replica == storage.ReplicaID(id) })
			if at >= 0 && !lost(members[at].Replica) {
				node = members[at].Node
			}
			nodes = append(nodes, node)
		}
		if len(nodes) > 0 {
			sets = append(sets, nodes)
		}
	}
	return sets
}
