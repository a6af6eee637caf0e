package membership

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// A disk that gave itself up is declared lost without the operator only if nothing on it is needed:
// every shard that it had a voter of is led elsewhere, by one that has a majority in sync without
// it. A majority has all that was acknowledged. Who leads is asked, for what is known of it may be
// of before.

// missed returns the shards whose voters on a node are needed: that none of the others said it
// leads and can do without. In order of the metadata.
func missed(i *metadata.Image, id metadata.NodeID, expendableRaftGroups []storage.RaftGroupID) (needed []string) {
	health.ForEachPartition(i, func(p *metadata.Partition) {
		votes := slices.ContainsFunc(p.Members(), func(r metadata.Replica) bool { return r.Node == id && r.Role == metadata.Voter && !r.Lost })
		if votes && !slices.Contains(expendableRaftGroups, p.RaftGroup) {
			needed = append(needed, health.PartitionName(p))
		}
	})
	return needed
}

// expendableHere returns the shards that this node leads and that can do without what a node holds.
func (m *Membership) expendableHere(id metadata.NodeID) []storage.RaftGroupID {
	i := m.here.Image()
	expendableRaftGroups := []storage.RaftGroupID{}
	m.Replicas.Each(func(ref *replica.Ref) {
		v := ref.View()
		p := i.RaftGroup(ref.RaftGroup)
		if v.Role == replica.Leader && p != nil && health.HasQuorumWithout(m.Hosting.Electorates(ref), m.Leaders.LiveNodesOf(ref.RaftGroup, v.InSync), id) {
			expendableRaftGroups = append(expendableRaftGroups, ref.RaftGroup)
		}
	})
	return expendableRaftGroups
}

// expendableQuestion asks for the shards that the asked node leads and that can do without what a
// node holds.
var expendableQuestion = rpc.Method[metadata.NodeID, []storage.RaftGroupID]{Name: "spared"}

func (m *Membership) answerExpendable(_ metadata.NodeID, id metadata.NodeID) ([]storage.RaftGroupID, error) {
	return m.expendableHere(id), nil
}

// sparing is what a leader said of what it can do without. It names all of its shards at once, and
// thousands may be asked about: so it holds for a moment, as does that no answer came.
type sparing struct {
	at         time.Time
	raftGroups []storage.RaftGroupID
	known      bool
}

// sparingHolds is how old such a word may be.
const sparingHolds = time.Second

// Spared reports whether a shard can do without what this node holds of it, by the word of who
// leads it; not known if nobody else is known to lead, or it does not tell. To be called by one
// goroutine.
func (m *Membership) Spared(s storage.RaftGroupID) (spared, known bool) {
	leader := m.Leaders.LeaderOf(s)
	if !leader.Known || leader.Node == m.here.ID {
		return false, false
	}
	said, ok := m.sparing[leader.Node]
	if !ok || m.here.Now().Sub(said.at) > sparingHolds {
		ctx, cancel := m.here.Timeout(m.here.Context, enterTimeout/3)
		defer cancel()
		raftGroups, err := expendableQuestion.Call(ctx, m.here.Transport, leader.Node, m.here.ID)
		said = sparing{m.here.Now(), raftGroups, err == nil}
		m.sparing[leader.Node] = said
	}
	return slices.Contains(said.raftGroups, s), said.known
}

// Needs tells why the cluster cannot do without what a node's disk held; empty if it can.
func (m *Membership) Needs(id metadata.NodeID) string {
	ctx, cancel := m.here.Timeout(m.here.Context, enterTimeout/3)
	defer cancel()
	expendableRaftGroups := m.expendableHere(id)
	var mu sync.Mutex
	var each []func()
	for _, peer := range m.here.Peers() {
		if peer == id || !m.here.Transport.Up(peer) {
			continue
		}
		each = append(each, func() {
			more, err := expendableQuestion.Call(ctx, m.here.Transport, peer, id)
			if err != nil {
				m.here.Log.Warn("a node did not tell what it leads", "peer", peer, "error", err)
			}
			mu.Lock()
			defer mu.Unlock()
			expendableRaftGroups = append(expendableRaftGroups, more...)
		})
	}
	actors.RunConcurrently(m.here, each...)
	needed := missed(m.here.Image(), id, expendableRaftGroups)
	if len(needed) == 0 {
		return ""
	}
	shown := needed[:min(len(needed), 5)]
	more := ""
	if n := len(needed) - len(shown); n > 0 {
		more = fmt.Sprintf(" and %d more", n)
	}
	return fmt.Sprintf("the disk that node %d gave up may hold what is nowhere else: without it no majority is in sync of %s%s. Bring the other nodes back, or restore the disk; "+
		"if it is lost for good, troupe cluster replace %d", id, strings.Join(shown, ", "), more, id)
}
