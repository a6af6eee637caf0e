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
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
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
	local *sharestate.State // set by readShareStates; nil if this cluster has no state
}

// sharePartitions returns the mirror partitions for which a share group has state, in order.
func (s *syncer) sharePartitions(groups diff.Groups) (all []sharePartition) {
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		if g := groups[id]; g.Share && g.Err == nil {
			for _, k := range diff.SortedKeys(g.Offsets) {
				if t := s.topics[k.Topic]; t != nil && k.Index >= 0 && int(k.Index) < len(t.Partitions) {
					all = append(all, sharePartition{group: id, key: k, topic: t, start: g.Offsets[k].At})
				}
			}
		}
	}
	return all
}

// readShareStates returns the share partitions of groups with their local states. It reports and
// omits those whose state is unavailable.
func (s *syncer) readShareStates(ctx context.Context, groups diff.Groups) (read []sharePartition) {
	all := s.sharePartitions(groups)
	if s.node.Image().Topics[metadata.ShareGroupState] == nil {
		return all
	}

	results := s.runCommands(ctx, len(all), func(i int) error {
		state, err := s.executeShare(ctx, all[i], sharestate.Command{})
		if err == nil {
			all[i].local = &state
		}
		return err
	})

	for i, err := range results {
		if err == nil || errors.Is(err, kerr.GroupIDNotFound) {
			read = append(read, all[i])
		} else {
			s.report(diff.GroupSubject(all[i].group), err)
		}
	}
	return read
}

// hasLocalStart reports whether this cluster has a start offset that the mirror must not replace.
func (p sharePartition) hasLocalStart() bool {
	return p.local != nil && p.local.Start != sharestate.Unset && !p.local.Mirrored()
}

// addLocalStarts adds the start offsets that a promotion does not replace to local.
func addLocalStarts(all []sharePartition, local diff.Groups) {
	for _, p := range all {
		if !p.hasLocalStart() {
			continue
		}
		if !local[p.group].Share {
			local[p.group] = diff.Group{Share: true, Offsets: make(map[source.Key]diff.Offset)}
		}
		local[p.group].Offsets[p.key] = diff.Offset{At: p.local.Start}
	}
}

// addUnmatchedStarts adds the start offsets that exist only on this cluster to local, such as those
// of a group that the source deleted after they were copied.
func (s *syncer) addUnmatchedStarts(ctx context.Context, from, local diff.Groups) {
	for _, p := range s.readShareStates(ctx, local) {
		if _, onSource := from[p.group].Offsets[p.key]; !onSource && p.local != nil {
			local[p.group].Offsets[p.key] = diff.Offset{At: p.local.Start, Copied: p.local.Mirrored()}
		}
	}
}

// syncShareOffsets copies the start offsets that changed, limited to the copied records. If the end
// of a partition is unknown, a new state starts at 0, because a group without state skips records.
func (s *syncer) syncShareOffsets(ctx context.Context, groups diff.Groups, ends map[source.Key]int64) {
	var changed []sharePartition
	for _, p := range s.readShareStates(ctx, groups) {
		end, known := ends[p.key]
		p.start = min(p.start, end)
		isNew := p.local == nil
		isOutdated := !isNew && known && p.local.Mirrored() && p.local.Start != p.start
		if p.start >= 0 && (isNew || isOutdated) {
			changed = append(changed, p)
		}
	}
	s.writeShareOffsets(ctx, sharestate.Mirror, changed)
}

// limitShareOffsets lowers the copied start offsets of the local groups to the copied records.
func (s *syncer) limitShareOffsets(ctx context.Context, local diff.Groups, ends map[source.Key]int64) {
	var changed []sharePartition
	for _, p := range s.readShareStates(ctx, local) {
		if end, known := ends[p.key]; known && p.local != nil && p.local.Start > end {
			p.start = end
			changed = append(changed, p)
		}
	}
	s.writeShareOffsets(ctx, sharestate.Mirror, changed)
}

// finalizeShareOffsets sets the start offsets for a promotion. A delayed pass cannot change them.
func (s *syncer) finalizeShareOffsets(ctx context.Context, all []sharePartition, logs map[source.Key]diff.Log) {
	var changed []sharePartition
	for _, p := range all {
		p.start = min(p.start, logs[p.key].End)
		if p.start >= 0 && !p.hasLocalStart() {
			changed = append(changed, p)
		}
	}
	s.writeShareOffsets(ctx, sharestate.Set, changed)
}

func (s *syncer) writeShareOffsets(ctx context.Context, op sharestate.Op, all []sharePartition) {
	if len(all) == 0 {
		return
	}
	if _, err := s.internalTopic(ctx, metadata.ShareGroupState); err != nil {
		s.report("share groups", err)
		return
	}

	results := s.runCommands(ctx, len(all), func(i int) error {
		p := all[i]
		err := callCoordinator(ctx, s.Service, shareRPC, p.group, shareRequest{Group: p.group, Topic: p.topic.ID})
		if err == nil {
			state := sharestate.State{Snapshot: sharedelivery.Snapshot{Start: p.start}}
			_, err = s.executeShare(ctx, p, sharestate.Command{Op: op, State: state})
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
