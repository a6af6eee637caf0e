package broker

import (
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Network connects brokers in one process by node ID, without sockets.
type Network = transport.Network

// NewNetwork returns an empty in-process network. Attach brokers with [WithNetwork].
func NewNetwork() *Network { return transport.NewNetwork() }

// InMemory returns a Config.Environment that stores data in s instead of on disk. The store
// outlives the broker, so a broker restarted with the same store recovers its data.
func InMemory(s *memory.Store) *node.Env {
	env := node.DefaultEnv()
	env.ScratchFiles = false
	env.Store = func(node.Config) (storage.Store, error) {
		s.Reopen()
		return s, nil
	}
	return &env
}

// WithNetwork returns a copy of env in which node id reaches its peers over the in-process network
// n. Kafka clients still connect over TCP.
func WithNetwork(env *node.Env, n *Network, id metadata.NodeID) *node.Env {
	result := *env
	result.Transport = func(o transport.Options) (transport.Transport, error) {
		return n.NewTransport(id, o.Fatal), nil
	}
	return &result
}
