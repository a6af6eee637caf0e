package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	groupsPerRequest = 32
	// commitAttempts allows a coordinator to be elected and loaded.
	commitAttempts = 10
)

// syncOffsets copies the committed offsets of the selected groups. In the final pass before a
// promotion, it reports every offset that it cannot copy exactly.
func (s *syncer) syncOffsets(ctx context.Context, final bool) {
	if s.mirror.Options.Groups == "" || len(s.topics) == 0 || !s.hasACLs {
		return
	}
	image := s.node.Image()
	ends := make(map[source.Key]int64)
	for _, p := range s.collectStatus(ctx, image, s.mirror).Partitions {
		if p.State == Copying {
			ends[p.Key()] = p.End
		} else if final {
			s.report(p.Key().String(), fmt.Errorf("cannot copy offsets: the partition is %s", p.State))
		}
	}
	listed, err := s.client.ListGroups(ctx) // If a broker fails, the result contains the other brokers' groups.
	s.report("list groups", errors.Join(err, checkCoordinators(s.layout)))
	ids := slices.DeleteFunc(listed.Groups(), func(id string) bool {
		return !s.selector.MatchesGroup(id) || listed[id].ProtocolType == offsets.Share
	})
	for chunk := range slices.Chunk(ids, groupsPerRequest) {
		fetched := s.client.GroupOffsets(ctx, chunk, final)
		var groups []offsets.MirroredGroup
		for _, id := range chunk {
			translated, err := s.translate(fetched[id], ends)
			if s.report(groupSubject(id), err); len(translated) > 0 {
				groups = append(groups,
					offsets.MirroredGroup{ID: id, Since: s.mirror.Created, Version: image.Index, Offsets: translated})
			}
		}
		for i, err := range s.commitGroups(ctx, groups) {
			s.recordGroup(listed[groups[i].ID], err)
		}
	}
}

// checkCoordinators returns an error if some groups have no coordinator, because ListGroups omits
// them silently.
func checkCoordinators(l source.Layout) error {
	for _, p := range l.Topics[metadata.ConsumerOffsets].Partitions {
		if p.Address == "" {
			return fmt.Errorf("%s has no leader on the source, so the offsets of its groups are unavailable", p.Key)
		}
	}
	return nil
}

func groupSubject(id string) string { return fmt.Sprintf("group %.200q", id) }

// translate returns a group's offsets for the partitions in ends. An offset is limited to the
// copied records, because higher offsets belong to different records after a failover.
func (s *syncer) translate(
	fetched kadm.FetchOffsetsResponse, ends map[source.Key]int64,
) (all []offsets.MirroredOffset, _ error) {
	switch {
	case fetched.Group == "":
		return nil, source.ErrOmitted
	case errors.Is(fetched.Err, kerr.GroupIDNotFound):
		return nil, nil
	case fetched.Err != nil:
		return nil, fetched.Err
	}
	for _, o := range fetched.Fetched.Sorted() {
		end, ok := ends[source.Key{Topic: o.Topic, Index: o.Partition}]
		switch t := s.topics[o.Topic]; {
		case !ok || t == nil:
		case o.Err != nil:
			return nil, o.Err
		case o.At >= 0:
			all = append(all, offsets.MirroredOffset{
				Topic: o.Topic, TopicID: t.ID, Partition: o.Partition, Offset: min(o.At, end), Metadata: o.Metadata,
			})
		}
	}
	return all, nil
}

// commitGroups returns one result per group.
func (s *syncer) commitGroups(ctx context.Context, groups []offsets.MirroredGroup) []error {
	results := make([]error, len(groups))
	if s.dryRun {
		return results
	}
	commits := make([]func(), len(groups))
	for i, g := range groups {
		commits[i] = func() {
			for range commitAttempts {
				if results[i] = s.commitOffsets(ctx, g); !kerr.IsRetriable(results[i]) || !s.sleep(ctx, minBackoff) {
					return
				}
			}
		}
	}
	actors.RunConcurrently(s.node, commits...)
	return results
}

func (s *syncer) recordGroup(g kadm.ListedGroup, err error) {
	switch {
	case err == nil:
		s.status.Groups++
	case !errors.Is(err, kerr.NonEmptyGroup):
		s.report(groupSubject(g.Group), err)
	case len(s.status.MovedGroups) < maxListed:
		s.status.MovedGroups = append(s.status.MovedGroups, g.Group)
	}
	if g.State != "" && g.State != "Empty" && g.State != "Dead" {
		s.activeGroups = append(s.activeGroups, g.Group)
	}
}
