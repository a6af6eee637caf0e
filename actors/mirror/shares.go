package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Shares routes commands to the share coordinators.
type Shares interface {
	ExecuteStateCommand(sharestate.Command, sharestate.Callback)
}

// sharePartition is a share group's start offset for a mirror partition on the source.
type sharePartition struct {
	group string
	key   source.Key
	topic *metadata.Topic
	start int64
}

// sharePartitions returns the mirror partitions for which a share group has state, in order.
func (s *syncer) sharePartitions(groups diff.Groups) (all []sharePartition) {
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		if g := groups[id]; g.Share && g.Err == nil {
			for _, k := range diff.SortedKeys(g.Offsets) {
				if t := s.topics[k.Topic]; t != nil && k.Index >= 0 && int(k.Index) < len(t.Partitions) {
					all = append(all, sharePartition{id, k, t, g.Offsets[k].At})
				}
			}
		}
	}
	return all
}

// readShareOffsets adds the local start offsets of the source's share partitions to local.
func (s *syncer) readShareOffsets(ctx context.Context, all []sharePartition, local diff.Groups) {
	if s.node.Image().Topics[metadata.ShareGroupState] == nil {
		return
	}
	states := make([]sharestate.State, len(all))
	results := s.runCommands(ctx, len(all), func(i int) (err error) {
		states[i], err = s.executeShare(ctx, all[i], sharestate.Command{})
		return err
	})
	for i, p := range all {
		switch err := results[i]; {
		case errors.Is(err, kerr.GroupIDNotFound):
		case err != nil:
			s.report(diff.GroupSubject(p.group), err)
		case states[i].Start != sharestate.Unset:
			if !local[p.group].Share {
				local[p.group] = diff.Group{Share: true, Offsets: make(map[source.Key]diff.Offset)}
			}
			local[p.group].Offsets[p.key] = diff.Offset{At: states[i].Start}
		}
	}
}

// copyShareOffsets sets the start offsets that do not exist locally. Only a promotion calls it,
// because a copied start offset cannot be distinguished from the progress of local consumers.
func (s *syncer) copyShareOffsets(ctx context.Context, all []sharePartition, from, to diff.Snapshot) {
	all = slices.DeleteFunc(slices.Clone(all), func(p sharePartition) bool {
		_, exists := to.Groups[p.group].Offsets[p.key]
		return p.start < 0 || exists && to.Groups[p.group].Share
	})
	if len(all) == 0 {
		return
	}
	if _, err := s.internalTopic(ctx, metadata.ShareGroupState); err != nil {
		s.report("share groups", err)
		return
	}
	results := s.runCommands(ctx, len(all), func(i int) error {
		p := all[i]
		err := callCoordinator(ctx, s.Service, shareRPC, p.group, shareRequest{p.group, p.topic.ID})
		if err == nil {
			state := sharestate.State{Snapshot: sharedelivery.Snapshot{Start: min(p.start, from.Logs[p.key].End)}}
			_, err = s.executeShare(ctx, p, sharestate.Command{Op: sharestate.Set, State: state})
		}
		return err
	})
	for i, err := range results {
		if errors.Is(err, kerr.GroupIDNotFound) {
			err = errors.New("a local group of another type has this ID: delete it, or use --exclude-groups")
		}
		s.report(diff.GroupSubject(all[i].group), err)
	}
}

func (s *Service) executeShare(ctx context.Context, p sharePartition, c sharestate.Command) (sharestate.State, error) {
	var state sharestate.State
	var result *kerr.Error
	done := make(chan struct{})
	c.Key = sharestate.Key{Group: p.group, Topic: p.topic.ID, Partition: p.key.Index}
	s.options.Shares.ExecuteStateCommand(c, func(got sharestate.State, err *kerr.Error) {
		state, result = got, err
		close(done)
	})
	if s.node.Wait(actors.Forever, done, ctx.Done()) == 1 {
		return sharestate.State{}, ctx.Err()
	}
	if result != nil {
		return state, result
	}
	return state, nil
}
