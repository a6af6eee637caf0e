package membership

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	greetTimeout = 500 * time.Millisecond // for one peer to answer a hello
	greetAgain   = 50 * time.Millisecond  // between two rounds
	waitReport   = 5 * time.Second        // between two lines that say who is waited for
)

// Begin opens this node's replica of __meta: founding it where that is safe, else as a new member
// of the cluster.
func (m *Membership) Begin() error {
	if m.here.Identity().BootstrapMembers != nil {
		if err := m.checkRollback(); err != nil {
			return err
		}
	}
	m.proved.Store(true)
	switch founded := m.here.Identity().BootstrapMembers != nil; {
	case founded && len(m.Join) > 0:
		m.here.StartTask(m.checkIn)
	case founded:
	case len(m.Join) > 0:
		if _, err := m.enter(false); err != nil {
			return err
		}
	default:
		if err := m.begin(); err != nil {
			return err
		}
	}
	return m.Hosting.OpenMeta()
}

// begin makes a node with an empty disk one of the founders; if the cluster was founded without
// this disk, a new member. A disk that was given up had been part of a cluster: it never founds
// another.
func (m *Membership) begin() error {
	if m.here.Identity().RetiredIncarnation != 0 {
		_, err := m.enter(false)
		return err
	}
	founders, err := m.agree()
	if foreign := (errForeignDisk{}); errors.As(err, &foreign) {
		m.here.Log.Info("the cluster was founded without this data directory: asking to be let in", "founder", foreign.founder)
		_, err = m.enter(false)
		return err
	}
	if err != nil {
		return err
	}
	return m.found(founders)
}

// hello is what this node tells of itself.
func (m *Membership) hello() hello {
	id := m.here.Identity()
	return hello{
		Node: m.here.ID, Incarnation: id.Incarnation,
		Peers: canonical(m.here.InitialMembers), Founders: id.BootstrapMembers, Clock: m.here.Now().UnixMilli(),
		Features: metadata.Features,
	}
}

// agree greets the peers until this node may found.
func (m *Membership) agree() (map[metadata.NodeID]uint64, error) {
	expected := m.expected()
	reported := m.here.Now()
	for {
		next := m.here.PeerConnChanged.Changed()
		answers := m.greet(expected)
		d, err := decide(m.hello(), expected, answers)
		if err != nil {
			return nil, err
		}
		if d.found {
			m.greeting.Store(&answers)
			return d.founders, nil
		}
		if m.here.Now().Sub(reported) > waitReport {
			m.here.Log.Info("waiting for nodes to form the cluster with", "nodes", d.wait, "peers", canonical(m.here.InitialMembers))
			reported = m.here.Now()
		}
		if m.here.Wait(greetAgain, next, m.here.Stopping) == 1 {
			return nil, context.Canceled
		}
	}
}

func (m *Membership) expected() []metadata.NodeID {
	expected := []metadata.NodeID{m.here.ID}
	return append(expected, m.here.ConfiguredPeers()...)
}

// greet says hello to all and returns the answers that came in time.
func (m *Membership) greet(nodes []metadata.NodeID) map[metadata.NodeID]hello {
	me := m.hello()
	answers := make(map[metadata.NodeID]hello)
	var mu sync.Mutex
	var each []func()
	for _, peer := range nodes {
		if peer == m.here.ID {
			continue
		}
		each = append(each, func() {
			if answer, ok := m.greetOne(peer, me); ok {
				mu.Lock()
				defer mu.Unlock()
				answers[peer] = answer
			}
		})
	}
	actors.RunConcurrently(m.here, each...)
	return answers
}

// Clocks greets nodes and returns what the clocks of those that answered show.
func (m *Membership) Clocks(nodes []metadata.NodeID) map[metadata.NodeID]int64 {
	all := make(map[metadata.NodeID]int64)
	for id, h := range m.greet(nodes) {
		all[id] = h.Clock
	}
	return all
}

// helloQuestion is how a node greets another: they recognise each other by it.
var helloQuestion = rpc.Method[hello, hello]{Name: "hello", AllowUnverified: true}

func (m *Membership) greetOne(peer metadata.NodeID, me hello) (hello, bool) {
	ctx, cancel := m.here.Timeout(m.here.Context, greetTimeout)
	defer cancel()
	h, err := helloQuestion.Call(ctx, m.here.Transport, peer, me)
	return h, err == nil
}

// found writes this node's replica of __meta and then who the founders are: a crash in between
// founds the same once more.
func (m *Membership) found(founders map[metadata.NodeID]uint64) error {
	if _, err := m.Hosting.State(metadata.MetaReplica(m.here.ID)); err != nil {
		m.Hosting.Write([]storage.Append{foundMeta(m.here.ID, founders)})
	}
	if err := m.updateRecord(func(id *storage.Node) { id.BootstrapMembers = founders }); err != nil {
		return err
	}
	m.here.Log.Info("founded the metadata", "founders", len(founders))
	return nil
}
