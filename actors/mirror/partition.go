package mirror

import (
	"context"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// localPartition is a snapshot of a mirror partition that this node leads.
type localPartition struct {
	key   source.Key
	topic *metadata.Topic
	ref   *replica.Ref
	view  *replica.View
}

// ledPartitions returns the partitions of topics that this node leads, in order.
func (s *Service) ledPartitions(topics []*metadata.Topic) (all []localPartition) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if ref := s.options.Replicas.Get(p.RaftGroup); ref != nil {
				if view := ref.View(); view.Role == replica.Leader {
					key := source.Key{Topic: t.Name, Index: p.Index}
					all = append(all, localPartition{key: key, topic: t, ref: ref, view: view})
				}
			}
		}
	}
	return all
}

// topics returns the mirror's read-only topics, or nil if the mirror was deleted.
func (r *run) topics() []*metadata.Topic {
	image := r.node.Image()
	if m := image.Mirrors[r.mirror.Name]; m == nil || m.ID != r.mirror.ID {
		return nil
	}

	all := image.MirrorTopics(r.mirror.Name)
	return slices.DeleteFunc(all, func(t *metadata.Topic) bool { return t.Mirror.Promoted })
}

// sharedOffset returns the offset at which the import must have begun.
func (l localPartition) sharedOffset() int64 {
	if shared := l.topic.Mirror.Shared; int(l.key.Index) < len(shared) {
		return shared[l.key.Index]
	}
	return 0
}

// importedEnd returns the offset after the last copied batch.
func (l localPartition) importedEnd(m *metadata.Mirror) int64 {
	if state := l.view.Import; state.Session == m.ID && state.Phase != partition.Importing {
		return state.End
	}
	return l.view.HighWatermark
}

// commit sends an import request to the replica and waits for the result. ctx must have a deadline.
func (r *run) commit(ctx context.Context, l localPartition, request partition.ImportRequest) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	request.Session = r.mirror.ID
	var result *protocol.Error
	done := make(chan struct{})
	l.ref.Send(&replica.Import{
		ImportRequest: request,
		Epoch:         l.view.Epoch,
		Done: func(e *protocol.Error) {
			result = e
			close(done)
		},
	})

	if r.node.Wait(actors.Forever, done, ctx.Done()) == 1 {
		return ctx.Err()
	}
	if result != nil {
		return result
	}
	return nil
}
