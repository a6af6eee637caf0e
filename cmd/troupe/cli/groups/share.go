package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

const shareType = "share"

// describeShare populates g and returns true if it is a share group (KIP-932).
func describeShare(ctx context.Context, s *cli.Session, g *GroupDescription) bool {
	all, _ := s.Admin.DescribeShareGroups(ctx, g.Group)
	d, ok := all[g.Group]
	if !ok || d.Err != nil {
		return false
	}
	g.State, g.Type, g.Assignor = d.GroupState, shareType, d.Assignor
	g.setCoordinator(d.Coordinator)
	for _, m := range d.Members {
		g.addMember(memberRow{m.MemberID, nil, m.ClientID, m.ClientHost, nil, nil}, m.Assignment)
	}
	return true
}

// fetchCommitted returns a group's committed offsets, or the start offsets of a share group.
func fetchCommitted(ctx context.Context, s *cli.Session, g *GroupDescription) (kadm.OffsetResponses, error) {
	if g.Type != shareType {
		return s.Admin.FetchOffsets(ctx, g.Group)
	}
	all, err := s.Admin.DescribeShareGroupOffsets(ctx, g.Group)
	if err == nil {
		err = all[g.Group].Err
	}
	g.shareOffsets = all[g.Group].Offsets
	return ShareStartOffsets(all[g.Group]), err
}

// partitionLag returns the lag in offsets. For a share group it prefers the broker's value, which
// excludes completed records after the start offset.
func (g *GroupDescription) partitionLag(topic string, partition int32, from, end int64) int64 {
	if o, ok := g.shareOffsets[topic][partition]; ok && o.Err == nil && o.Lag >= 0 {
		return o.Lag
	}
	return max(end-from, 0)
}

// ShareStartOffsets converts a share group's start offsets, before which all records are complete,
// to committed offsets.
func ShareStartOffsets(d kadm.DescribedShareGroupOffsets) kadm.OffsetResponses {
	committed := kadm.OffsetResponses{}
	for _, o := range d.Offsets.Sorted() {
		committed.Add(kadm.OffsetResponse{
			Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset, LeaderEpoch: -1},
			Err:    o.Err,
		})
	}
	return committed
}

// commitOffsets sets the offsets of a group of any type. The returned function looks up each
// partition's error.
func commitOffsets(
	ctx context.Context, s *cli.Session, g *GroupDescription, to kadm.Offsets,
) (outcome func(string, int32) error, err error) {
	if g.Type != shareType {
		results, err := s.Admin.CommitOffsets(ctx, g.Group, to)
		return func(topic string, p int32) error {
			one, _ := results.Lookup(topic, p)
			return one.Err
		}, err
	}
	results, err := s.Admin.AlterShareGroupOffsets(ctx, g.Group, to)
	return func(topic string, p int32) error {
		err, _ := results.Lookup(topic, p)
		return err
	}, err
}
