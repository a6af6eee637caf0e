package membership

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Options are what the room needs of its neighbours.
type Options struct {
	// Join are the control addresses of nodes of a cluster that is there already; empty for founders.
	Join     []string
	Dir      string // data directory
	Disk     storage.Store
	Space    *logmgr.SpaceMonitor
	Leaders  *leadership.Manager
	Replicas *replicamgr.Replicas
	Submit   func(context.Context, metadata.Command) (metadata.Result, error)
	Describe func() metadata.Node // what the node says of itself to the metadata
	Serve    func()               // lets clients in, once the node is a member

	Hosting *replicamgr.Hosting // set before Begin
}

// Membership is this node's place in its cluster. Its methods are safe for any goroutine, but for
// what says that it is the reconciling one's.
type Membership struct {
	Options
	here      *nodectx.Node
	questions *rpc.Registry

	verified, verifying nodectx.NodeSet // peers seen to be of this cluster; peers being looked at
	unverified          waitingRoom     // what peers asked that are not verified yet
	peerRuns            peerRuns
	proved              atomic.Bool // the others have looked at this disk

	recording sync.Mutex // held while the node's record is changed
	recorded  uint64     // how far the store was with the newest record; by recording

	// greeting is what it founded by in this run; not to be changed
	greeting atomic.Pointer[map[metadata.NodeID]handshake]
	// reached is the reconciling goroutine's
	reached reached
	// sparing is of those who lead what is lost here; the goroutine's that replaces it
	sparing map[metadata.NodeID]expendableResponse
	// serving is since when clients are let in; set before the first of them is
	serving      time.Time
	unregistered logThrottle // of founders that have not registered
	// outside is why the cluster did not let the node in when it last asked
	outside     atomic.Pointer[string]
	accompanied atomic.Bool   // a leader of the metadata was known in this run
	commitBound atomic.Uint64 // see TakeCommitBound

	left  chan struct{} // closed once the node was removed from the cluster
	leave func()        // closes it
}

// New makes the room of a node that does not talk to anyone yet.
func New(nodeCtx *nodectx.Node, o Options) *Membership {
	m := &Membership{Options: o, here: nodeCtx, reached: reached{}, sparing: make(map[metadata.NodeID]expendableResponse), left: make(chan struct{})}
	m.leave = sync.OnceFunc(func() {
		nodeCtx.Log.Info("this node was removed from the cluster: it can be stopped for good, and its data directory deleted")
		close(m.left)
	})
	return m
}

// Answer has the room answer what other nodes ask of it, and hand on what they ask of others once
// they are verified.
func (m *Membership) Answer(t *rpc.Registry) {
	m.questions = t
	handshakeRPC.Handle(t, m.greeted)
	runQuestion.HandleAsync(t, m.answerRun)
	joinRPC.HandleAsync(t, m.handleJoin)
	expendableRPC.Handle(t, m.handleExpendable)
}

// Identify reads who the disk belongs to, or makes it this node's, and begins a run on it.
func (m *Membership) Identify() error {
	id, err := m.Disk.Node()
	switch {
	case errors.Is(err, storage.ErrNotFound):
		id = storage.Node{NodeID: m.here.ID, Incarnation: newIncarnation()}
	case err != nil:
		return fmt.Errorf("read whose data directory this is: %w", err)
	case id.NodeID != m.here.ID:
		return fmt.Errorf("the data directory %s belongs to node %d, but this node is %d: check node.id and the directory", m.Dir, id.NodeID, m.here.ID)
	}
	m.beginRun(&id)
	m.peerRuns.runs = make(map[metadata.NodeID]storage.Run)
	maps.Copy(m.peerRuns.runs, id.Peers)
	if err := m.Disk.WriteNode(id); err != nil {
		return fmt.Errorf("mark the data directory as node %d's: %w", m.here.ID, err)
	}
	m.here.SetIdentity(&id)
	return nil
}

func newIncarnation() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}
