package replicamgr

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// Survivors tells what the replicas that run here have on disk, and which are damaged. It fails
// while some are still to be opened: a recovery takes what is not told of for lost, and goes on
// without it.
func (hs *Hosting) Survivors() ([]recovery.Survivor, error) {
	hosted, begun := hs.replicas.now(), hs.Disk.MaxCreatedReplica()
	states, err := hs.states() // after both: the disk knows whatever runs, and whatever was begun
	if err != nil {
		return nil, err
	}
	i := hs.here.Image() // after the disk: it knows of what was begun by then
	if err := hs.allOpen(i, hosted, begun, states); err != nil {
		return nil, err
	}
	var all []recovery.Survivor
	for _, s := range hosted.raftGroups {
		ref := hosted.byRaftGroup[s].ref
		state, ok := states[ref.Replica]
		if !ok {
			continue
		}
		one, err := hs.survivor(state, ref.View())
		if err != nil {
			return nil, fmt.Errorf("replica %d of shard %d: %w", ref.Replica, s, err)
		}
		all = append(all, one)
	}
	for _, l := range hs.Lost() {
		all = append(all, recovery.Survivor{RaftGroup: l.RaftGroup, Replica: l.Replica, Node: hs.here.ID, OutOfService: true})
	}
	asleep, err := hs.asleep(i, states)
	return append(all, asleep...), err
}

// asleep tells of replicas on disk that the image is too old to know: ids are given out in order,
// and a newer image has placed them. Of __meta a node that has just started knows no more than what
// was committed when it last wrote to it, and without a leader it learns no more.
func (hs *Hosting) asleep(i *metadata.Image, states map[storage.ReplicaID]storage.State) (all []recovery.Survivor, _ error) {
	for _, r := range slices.Sorted(maps.Keys(states)) {
		if r < i.NextReplica || states[r].RaftGroup == metadata.MetaRaftGroup {
			continue
		}
		one, err := hs.survivor(states[r], nil)
		switch {
		case errors.Is(err, errPassing):
			return nil, fmt.Errorf("replica %d of shard %d: %w", r, states[r].RaftGroup, err)
		case err != nil:
			hs.here.Log.Error("a damaged replica is not told of", "shard", states[r].RaftGroup, "replica", r, "error", err)
		default:
			all = append(all, one)
		}
	}
	return all, nil
}

var errReadsMetadata = errors.New("it has just started, and still reads the metadata: ask again in a while")

// allOpen tells why this node does not run all that it has, nil if it does. The image of one that
// has just started is that of a checkpoint, and that of one which was let in again is empty until
// it has the log of __meta: both place here less than there is.
func (hs *Hosting) allOpen(i *metadata.Image, hosted *running, begun storage.ReplicaID, states map[storage.ReplicaID]storage.State) error {
	if meta := hosted.byRaftGroup[metadata.MetaRaftGroup]; meta == nil || i.Index < meta.commit {
		return errReadsMetadata
	}
	left := 0
	for s, p := range i.ReplicasOnNode(hs.here.ID, hs.here.Identity().Incarnation) {
		r, h := p.Replica.ID, hosted.byRaftGroup[s]
		_, known := states[r]
		// an old image may name one that was deleted
		nothing := !known && (r <= begun || hs.Disk.IsRemoved(r))
		if runs := h != nil && h.ref.Replica == r; !runs && !nothing && !hs.lost.has(r) {
			left++
		}
	}
	if left > 0 {
		return fmt.Errorf("%d of its replicas are still to be opened: ask again in a while", left)
	}
	return nil
}

// survivor tells of one replica; shown is nil if it does not run. One that turns out to be damaged
// hears of it and is out of service from then on: it would hide the others each time.
func (hs *Hosting) survivor(state storage.State, shown *replica.View) (recovery.Survivor, error) {
	disk := hs.Store()
	checkpoint, err := disk.Checkpoint(state.Replica)
	if err != nil {
		return recovery.Survivor{}, err
	}
	conf, err := raft.MembersAtEnd(state, checkpoint, disk)
	if err != nil {
		return recovery.Survivor{}, err
	}
	commit, mark, err := committed(state, checkpoint, shown)
	if err != nil {
		return recovery.Survivor{}, err
	}
	asked, err := raft.MembersAt(min(commit, state.Last.Index), state, checkpoint, disk)
	if err != nil {
		return recovery.Survivor{}, err
	}
	return recovery.Survivor{
		RaftGroup: state.RaftGroup, Replica: state.Replica, Node: hs.here.ID,
		Term: state.Term, LastTerm: state.Last.Term, Last: state.Last.Index, Commit: commit, HighWatermark: mark,
		Voters: ReplicaIDs(conf.GetVoters()), Learners: ReplicaIDs(conf.GetLearners()), OutgoingVoters: ReplicaIDs(conf.GetVotersOutgoing()),
		Asked: ReplicaIDs(asked.GetVoters()), AskedToo: ReplicaIDs(asked.GetVotersOutgoing()),
	}, nil
}

// committed returns the last entry, and the first offset behind it, that a replica knows to be
// committed. Of one that does not run the offset is that of its checkpoint: there may be more.
func committed(state storage.State, c *storage.Checkpoint, shown *replica.View) (index uint64, mark int64, _ error) {
	if shown != nil {
		return max(state.Commit, shown.Applied()), shown.HighWatermark, nil
	}
	p := partition.New(partition.Limits{})
	if err := p.Restore(c.Machine); err != nil {
		return 0, 0, err
	}
	return max(state.Commit, c.Index), p.HighWatermark(), nil
}

// LeftQuestion asks what replicas of the asked node have on disk.
var LeftQuestion = rpc.Method[rpc.Empty, []recovery.Survivor]{Name: "left"}

func (hs *Hosting) leftAsked(metadata.NodeID, rpc.Empty) ([]recovery.Survivor, error) {
	return hs.Survivors()
}

// MetaLostQuestion asks whether the asked node is a member whose disk holds no usable replica of
// the metadata, or a blank one. It opens nothing before it has the metadata, which needs a leader
// of __meta. Nodes of before refuse to answer.
var MetaLostQuestion = rpc.Method[rpc.Empty, bool]{Name: "meta-lost"}

func (hs *Hosting) metaLostAsked(metadata.NodeID, rpc.Empty) (bool, error) {
	states, err := hs.Disk.Replicas()
	if err != nil {
		return false, err
	}
	has := func(s storage.State) bool { return s.RaftGroup == metadata.MetaRaftGroup && s.Last.Index > 0 }
	return hs.here.Identity().BootstrapMembers != nil && !slices.ContainsFunc(states, has), nil
}
