package troupetest

import (
	"errors"
	"log/slog"
	"slices"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// CorruptTail damages the end of a partition's log on the disk of a broker that was stopped: what
// was written last is not what was written. The broker finds that out when it is started again. It
// neither reads the replica nor votes with it any more, and is given another in its place by the
// others; a partition without others is lost.
//
// OnDisk the log is marked as one whose end was found to be damaged: a bit that is wrong in a file
// may cost the broker more than one log.
func (c *Cluster) CorruptTail(id int, topic string, partition int32) {
	c.t.Helper()
	c.note("CorruptTail", id, topic, partition)
	m := c.node(id)
	if m.broker != nil || m.image == nil {
		c.t.Fatalf("troupetest: node %d runs, or never did: Stop it before its disk is damaged", id)
	}
	p := m.image.Partition(topic, partition)
	if p == nil {
		c.t.Fatalf("troupetest: node %d knows no %s", id, name(topic, partition))
	}
	at := slices.IndexFunc(p.Replicas, func(r metadata.Replica) bool { return r.Node == metadata.NodeID(id) })
	if at < 0 {
		c.t.Fatalf("troupetest: node %d has no replica of %s", id, name(topic, partition))
	}
	damage := m.distrust
	if m.store != nil {
		damage = m.corrupt
	}
	if err := damage(p.Replicas[at].ID); err != nil {
		c.t.Fatalf("troupetest: node %d, %s: %v", id, name(topic, partition), err)
	}
}

var errNothing = errors.New("there is nothing that could be damaged")

// corrupt damages the last entry of a replica in memory.
func (m *member) corrupt(r storage.ReplicaID) error {
	state, ok := m.store.State(memory.Durable, r)
	if !ok || state.Last == state.Start {
		return errNothing
	}
	m.store.Corrupt(r, state.Last.Index)
	return nil
}

// distrust marks a replica on disk as damaged.
func (m *member) distrust(r storage.ReplicaID) error {
	var broken error
	store, err := m.world.Store(node.Config{Dir: m.dir, Logger: slog.New(slog.DiscardHandler), Fatal: func(err error) { broken = err }})
	if err != nil {
		return err
	}
	all, err := store.Replicas()
	if at := slices.IndexFunc(all, func(s storage.State) bool { return s.Replica == r }); at < 0 || all[at].Last == all[at].Start {
		err = errors.Join(err, errNothing)
	} else {
		err = store.Write([]storage.Append{{State: storage.State{RaftGroup: all[at].RaftGroup, Replica: r}, Quarantine: true}})
	}
	err = errors.Join(err, store.Close())
	return errors.Join(err, broken)
}
