// Package metasync determines whether the node's metadata image is current (ADR 65).
//
// It compares the image with the read index of __meta: the commit index, confirmed by a quorum.
// Syncer.Sync is the barrier that precedes every deletion based on configuration. Syncer.Monitor
// fences a node that persistently fails to apply committed metadata. Without a metadata quorum
// there is no read index, so no data is deleted and no node becomes fenced.
package metasync

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	retryInterval = time.Second
	maxAttempts   = 5
	// stepTimeout bounds an RPC to a peer, and the wait for the image to reach a read index.
	stepTimeout = maxAttempts * retryInterval
)

var errNoReadIndex = errors.New("the metadata quorum is unreachable; check the nodes and the network between them")

// Syncer checks the node's image against the metadata quorum. It is safe for concurrent use.
type Syncer struct{ node *nodectx.Node }

// New returns the Syncer of a node.
func New(node *nodectx.Node) *Syncer { return &Syncer{node} }

// readIndexRPC obtains a read index through a peer. Older builds reject it.
var readIndexRPC = rpc.Method[rpc.Empty, uint64]{Name: "metadata-read-index"}

// Register adds the package's RPC handler to t.
func (s *Syncer) Register(t *rpc.Registry) {
	readIndexRPC.HandleInGoroutine(t, func(metadata.NodeID, rpc.Empty) (uint64, error) { return s.directReadIndex() })
}

// Sync blocks until the image contains every change that was committed before the call. It retries
// for long enough to outlast an election, and then returns an error.
func (s *Syncer) Sync() error {
	for attempt := 1; ; attempt++ {
		err := s.syncOnce()
		if err == nil {
			return nil
		}
		if attempt == maxAttempts || s.node.Wait(retryInterval, s.node.Stopping) == 0 {
			return fmt.Errorf("confirm that metadata is current: %w", err)
		}
	}
}

func (s *Syncer) syncOnce() error {
	index, err := s.readIndex()
	if err != nil {
		return err
	}
	ctx, cancel := s.node.Timeout(s.node.Context, stepTimeout)
	defer cancel()
	if s.node.WaitUntil(ctx, &s.node.ImageChanged, func() bool { return s.node.Image().Index >= index }) != nil {
		return fmt.Errorf("applied index %d is below commit index %d; check the connection to the metadata leader",
			s.node.Image().Index, index)
	}
	return nil
}

// readIndex obtains a read index from the metadata leader, directly or else through a peer.
func (s *Syncer) readIndex() (uint64, error) {
	if index, err := s.directReadIndex(); err == nil {
		return index, nil
	}
	for _, peer := range s.node.Peers() {
		if s.node.Stopped() || !s.node.Alive(peer) {
			continue
		}
		ctx, cancel := s.node.Timeout(s.node.Context, stepTimeout)
		index, err := readIndexRPC.Call(ctx, s.node.Transport, peer, rpc.Empty{})
		cancel()
		if err == nil {
			return index, nil
		}
	}
	return 0, errNoReadIndex
}

// directReadIndex obtains a read index through the local replica of __meta. It accepts a late
// response to any attempt, and fails immediately if no leader is known.
func (s *Syncer) directReadIndex() (uint64, error) {
	var (
		once  sync.Once
		index uint64
	)
	done := make(chan struct{})
	deliver := func(i uint64) { once.Do(func() { index = i; close(done) }) }
	for attempt := 0; attempt < maxAttempts && s.node.MetaLeader() >= 0 && !s.node.Stopped(); attempt++ {
		var id [8]byte
		rand.Read(id[:]) // never fails
		s.node.MetaReplica().Send(&replica.ReadIndex{ID: binary.BigEndian.Uint64(id[:]), Done: deliver})
		if s.node.Wait(retryInterval, done, s.node.Stopping) == 0 {
			return index, nil
		}
	}
	return 0, errNoReadIndex
}
