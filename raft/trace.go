//go:build !with_tla

package raft

import "go.etcd.io/raft/v3"

// configureTracing is a no-op without the with_tla build tag.
func (r *Replica) configureTracing(*raft.Config) {}
