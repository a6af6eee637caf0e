//go:build !with_tla

package raft

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// tracer is empty without the with_tla build tag.
type tracer struct{}

// configureTracing is a no-op without the with_tla build tag.
func (r *Replica) configureTracing(*raft.Config) {}

// traceAppend is a no-op without the with_tla build tag.
func (*tracer) traceAppend(*raftpb.Message) {}
