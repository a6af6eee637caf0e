package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// joinRequest is what a node tells that asks to become a member of a cluster that is there already,
// or to be a whole one again. JSON on the wire.
type joinRequest struct {
	Node metadata.Node `json:"Node"`
	// of the cluster that its disk is of; nil on an empty one
	Founders map[metadata.NodeID]uint64 `json:"Founders,omitempty"`
	// Gave is the incarnation that the node's disk gave up, so that it is gone, by the word of the one
	// who had it.
	Gave uint64 `json:"Gave,omitempty"`
	// LostMeta says that the disk holds no usable replica of the metadata any more: another one is to
	// take its place. Lost is the one, or a question that comes late would replace the one after it;
	// 0 from a node of before.
	LostMeta bool              `json:"LostMeta,omitempty"`
	Lost     storage.ReplicaID `json:"Lost,omitempty"`
}

// joinResponse is the answer: all that the node needs to receive the metadata.
type joinResponse struct {
	// why the node should ask again; the rest is then empty
	Again    string                     `json:"Again,omitempty"`
	Founders map[metadata.NodeID]uint64 `json:"Founders,omitempty"`
	Nodes    []*metadata.Node           `json:"Nodes,omitempty"`
	Meta     *metadata.Partition        `json:"Meta,omitempty"`
}

const (
	enterTimeout = 3 * time.Second // for one node to answer
	enterAgain   = 200 * time.Millisecond
)

// enterQuestion asks to be let in: by a node that nobody can have verified.
var enterQuestion = rpc.Method[joinRequest, joinResponse]{Name: "enter", AllowUnverified: true}

// answerEnter answers a node that asks to be let in. That this one stops is no refusal: it asks
// again.
func (m *Membership) answerEnter(from metadata.NodeID, e joinRequest, reply func(joinResponse, error)) {
	if !m.here.StartTask(func() { reply(m.admit(from, e)) }) {
		reply(joinResponse{Again: nodectx.ErrStopping.Error()}, nil)
	}
}

// admit enters a node into the metadata. An error is a refusal.
func (m *Membership) admit(_ metadata.NodeID, e joinRequest) (joinResponse, error) {
	me := m.here.Identity()
	switch {
	case e.Founders != nil && me.BootstrapMembers != nil && !maps.Equal(e.Founders, me.BootstrapMembers):
		return joinResponse{}, fmt.Errorf("the data directory of node %d is of another cluster than this one, %s: have it join that cluster, or give it an empty directory",
			e.Node.ID, m.here.Image().ClusterID)
	case m.here.Image().ClusterID == "" || me.BootstrapMembers == nil:
		return joinResponse{Again: "the cluster has not formed yet"}, nil
	}
	commands, again := m.admitting(e)
	if again != "" {
		return joinResponse{Again: again}, nil
	}
	for _, c := range commands {
		ctx, cancel := m.here.Timeout(m.here.Context, enterTimeout/2)
		r, err := m.Submit(ctx, c)
		cancel()
		switch {
		case err != nil:
			return joinResponse{Again: err.Error()}, nil
		case r.Err != nil:
			return joinResponse{}, r.Err
		}
	}
	i := m.here.Image()
	a := joinResponse{Founders: me.BootstrapMembers, Meta: i.Meta}
	for _, id := range slices.Sorted(maps.Keys(i.Nodes)) {
		a.Nodes = append(a.Nodes, i.Nodes[id])
	}
	return a, nil
}

// admitting returns what changes in the metadata when a node enters; again says why it has to wait.
func (m *Membership) admitting(e joinRequest) (commands []metadata.Command, again string) {
	i := m.here.Image()
	if have := i.Nodes[e.Node.ID]; have != nil && have.Incarnation == e.Gave && e.Gave != 0 && have.State != metadata.Replacing {
		if why := m.Needs(e.Node.ID); why != "" {
			return nil, why
		}
		commands = append(commands, metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: e.Node.ID, Incarnation: e.Gave}})
	}
	commands = append(commands, metadata.Command{RegisterNode: &metadata.RegisterNode{Node: e.Node}})
	p, ok := m.here.Image().MetaReplicaOnNode(e.Node.ID, e.Node.Incarnation)
	if ok && e.LostMeta && (e.Lost == 0 || e.Lost == p.Replica.ID) {
		commands = append(commands, metadata.Command{ReplaceReplica: &metadata.ReplaceReplica{RaftGroup: metadata.MetaRaftGroup, Replica: p.Replica.ID}})
	}
	return commands, ""
}

// enter has this node let in and takes up what it is told. It returns this node's replica of
// __meta.
func (m *Membership) enter(lostMeta bool) (metadata.PlacedReplica, error) {
	a, err := m.askToJoin(0)
	if err == nil && lostMeta {
		a, err = m.replaceMeta(a)
	}
	if err != nil {
		return metadata.PlacedReplica{}, err
	}
	return m.takeUp(a)
}

// replaceMeta has another replica take the place of the one that this node is told it has, which
// its disk has lost.
func (m *Membership) replaceMeta(a joinResponse) (joinResponse, error) {
	p, ok := m.metaIn(a)
	if !ok {
		return a, nil
	}
	return m.askToJoin(p.Replica.ID)
}

// metaIn returns this node's replica of __meta by a join response.
func (m *Membership) metaIn(a joinResponse) (metadata.PlacedReplica, bool) {
	return (&metadata.Image{Meta: a.Meta}).MetaReplicaOnNode(m.here.ID, m.here.Identity().Incarnation)
}

// joinRequest is what this node asks to be let in by. It names the replica of __meta that the
// disk has lost, if any.
func (m *Membership) joinRequest(lost storage.ReplicaID) joinRequest {
	id := m.here.Identity()
	return joinRequest{
		Node: m.Describe(), Founders: id.BootstrapMembers, Gave: id.RetiredIncarnation, LostMeta: lost != 0, Lost: lost,
	}
}

// askToJoin asks to be let in until some node answers.
func (m *Membership) askToJoin(lost storage.ReplicaID) (joinResponse, error) {
	if len(m.Join) == 0 && len(m.here.ConfiguredPeers()) == 0 {
		return joinResponse{}, errors.New("there is no usable replica of the metadata in the data directory, and no other node to ask for it (join, peers): restore the directory")
	}
	e := m.joinRequest(lost)
	reported := m.here.Now()
	if e.Gave != 0 && e.Founders == nil && m.here.Wait(noticeTime, m.here.Stopping) == 0 {
		return joinResponse{}, context.Canceled
	}
	for {
		a, err := m.ask(e)
		var refused *transport.RemoteError
		switch {
		case errors.As(err, &refused):
			return joinResponse{}, fmt.Errorf("the cluster does not let this node in: %s", refused.Text)
		case err == nil && a.Again == "":
			return a, nil
		case err == nil:
			err = errors.New(a.Again)
		}
		if m.here.Now().Sub(reported) > waitReport {
			m.here.Log.Warn("waiting to be let into the cluster", "join", m.Join, "error", err)
			reported = m.here.Now()
		}
		m.outside.Store(new(err.Error()))
		if m.here.Wait(enterAgain, m.here.Stopping) == 0 {
			return joinResponse{}, context.Canceled
		}
	}
}

// ask puts the request to the nodes this one was told of, until one lets it in or refuses it for
// good.
func (m *Membership) ask(e joinRequest) (a joinResponse, err error) {
	for _, seed := range m.seeds() {
		a, err = m.askAt(seed, e)
		if err == nil && a.Again == "" || errors.As(err, new(*transport.RemoteError)) {
			break
		}
	}
	return a, err
}

// seed is a way to a node that this one was told of.
type seed func(ctx context.Context, body []byte) ([]byte, error)

// seeds are the nodes that this one was told of.
func (m *Membership) seeds() (all []seed) {
	for _, at := range m.Join {
		all = append(all, func(ctx context.Context, body []byte) ([]byte, error) {
			return m.here.Transport.AskAt(ctx, at, enterQuestion.Name, body)
		})
	}
	for _, peer := range m.here.ConfiguredPeers() {
		all = append(all, func(ctx context.Context, body []byte) ([]byte, error) {
			return m.here.Transport.Call(ctx, peer, enterQuestion.Name, body)
		})
	}
	return all
}

func (m *Membership) askAt(at seed, e joinRequest) (joinResponse, error) {
	ctx, cancel := m.here.Timeout(m.here.Context, enterTimeout)
	defer cancel()
	return enterQuestion.CallWith(e, func(body []byte) ([]byte, error) { return at(ctx, body) })
}

// takeUp takes up a join response: the links to the others, the beginning of a replica of __meta,
// and which cluster this is.
func (m *Membership) takeUp(a joinResponse) (metadata.PlacedReplica, error) {
	id := *m.here.Identity()
	for _, node := range a.Nodes {
		if node.ID != m.here.ID {
			m.here.Transport.SetPeer(node.ID, transport.Address{Control: node.Control, Bulk: node.Bulk})
			m.reached[node.ID] = transport.Address{Control: node.Control, Bulk: node.Bulk}
		}
	}
	placed, ok := m.metaIn(a)
	if !ok {
		return placed, errors.New("the cluster let this node in without a replica of the metadata")
	}
	if m.gaveUpDisk() {
		if err := m.distrust(placed.Replica.ID); err != nil {
			return placed, err
		}
	}
	if _, err := m.Hosting.State(placed.Replica.ID); errors.Is(err, storage.ErrNotFound) {
		m.Hosting.Write([]storage.Append{replicamgr.Begin(placed)})
	}
	if id.BootstrapMembers == nil {
		if err := m.updateRecord(func(id *storage.Node) { id.BootstrapMembers, id.RetiredBootstrapMembers = a.Founders, nil }); err != nil {
			return placed, err
		}
		m.here.Log.Info("joined the cluster", "nodes", len(a.Nodes))
	}
	return placed, nil
}

// checkIn tells the cluster that this node was told to join of its return, so that one that has no
// business there hears it. Until somebody answers.
func (m *Membership) checkIn() {
	a, err := m.askToJoin(0)
	if err == nil {
		m.meet(a.Nodes)
	} else if !m.here.Stopped() {
		m.here.FatalUnlessStopping(err)
	}
}

// inquire asks once where the other nodes are, as a node does that knows of no leader. One that was
// removed hears it by that.
func (m *Membership) inquire() {
	applied := m.here.Image().Index
	a, err := m.ask(m.joinRequest(0))
	var refused *transport.RemoteError
	switch {
	case errors.As(err, &refused):
		m.here.FatalUnlessStopping(fmt.Errorf("the cluster does not know this node any more: %s", refused.Text))
	case err == nil:
		m.meet(a.Nodes)
		if a.Again == "" { // the peer committed a RegisterNode command
			m.commitBound.Store(applied + 1)
		}
	}
}

// TakeCommitBound returns a lower bound of the metadata commit index if the node has registered
// through a peer since the last call, and 0 otherwise.
func (m *Membership) TakeCommitBound() uint64 { return m.commitBound.Swap(0) }

// meet links nodes that came while this one was away: one of them may lead by now, and is only
// heard if it is answered.
func (m *Membership) meet(nodes []*metadata.Node) {
	i := m.here.Image()
	for _, other := range nodes {
		if _, configured := m.here.InitialMembers[other.ID]; other.ID != m.here.ID && !configured && i.Nodes[other.ID] == nil {
			m.here.Transport.SetPeer(other.ID, transport.Address{Control: other.Control, Bulk: other.Bulk})
		}
	}
}

// MetaState returns what the disk holds of __meta and who its members are. If the disk holds
// nothing that can be used, or nothing yet, the cluster is asked.
func (m *Membership) MetaState() (state storage.State, members replica.Members, version uint64, err error) {
	all, err := m.Disk.Replicas()
	if err != nil {
		return state, nil, 0, err
	}
	for _, s := range all { // the newest has the highest id
		if s.RaftGroup == metadata.MetaRaftGroup && !m.gaveUpDisk() {
			state = s
		}
	}
	if state.Last.Index > 0 {
		return state, nodectx.MetaMembers(m.here.Identity().BootstrapMembers), 0, nil
	}
	placed, err := m.enter(state.Replica == 0)
	if err != nil {
		return state, nil, 0, err
	}
	state, err = m.Hosting.State(placed.Replica.ID)
	return state, replica.MembersOf(placed.Partition), placed.Partition.Version, err
}

// Refusal is why the cluster did not let this node in when it last asked, empty if it did.
func (m *Membership) Refusal() string {
	if why := m.outside.Load(); why != nil {
		return *why
	}
	return ""
}
