package groups

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

const shareType = "share"

// describeShare tells the state and members of a group that shares records (KIP-932), and reports
// whether the group is one.
func describeShare(ctx context.Context, s *cli.Session, g *GroupDescription) bool {
	all, _ := s.Admin.DescribeShareGroups(ctx, g.Group)
	d, ok := all[g.Group]
	if !ok || d.Err != nil {
		return false
	}
	g.State, g.Type, g.Assignor = d.GroupState, shareType, d.Assignor
	g.coordinatedBy(d.Coordinator)
	for _, m := range d.Members {
		g.add(memberRow{m.MemberID, nil, m.ClientID, m.ClientHost, nil, nil}, m.Assignment)
	}
	return true
}

// committed is how far a group has read; a share group, up to where all records are done with.
func committed(ctx context.Context, s *cli.Session, g *GroupDescription) (kadm.OffsetResponses, error) {
	if g.Type != shareType {
		return s.Admin.FetchOffsets(ctx, g.Group)
	}
	all, err := s.Admin.DescribeShareGroupOffsets(ctx, g.Group)
	if err == nil {
		err = all[g.Group].Err
	}
	g.shared = all[g.Group].Offsets
	return DoneWith(all[g.Group]), err
}

// lagOf is how many offsets of a partition a group has yet to read. Of a share group the cluster
// knows better: records beyond where it is may be done with.
func (g *GroupDescription) lagOf(topic string, partition int32, from, end int64) int64 {
	if o, told := g.shared[topic][partition]; told && o.Err == nil && o.Lag >= 0 {
		return o.Lag
	}
	return max(end-from, 0)
}

// DoneWith is up to where a share group is done with all records.
func DoneWith(d kadm.DescribedShareGroupOffsets) kadm.OffsetResponses {
	committed := kadm.OffsetResponses{}
	for _, o := range d.Offsets.Sorted() {
		committed.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: o.Topic, Partition: o.Partition, At: o.StartOffset, LeaderEpoch: -1}, Err: o.Err})
	}
	return committed
}

// commit sets how far a group of any kind has read, and tells what became of each partition.
func commit(ctx context.Context, s *cli.Session, g *GroupDescription, to kadm.Offsets) (outcome func(string, int32) error, err error) {
	if g.Type != shareType {
		done, err := s.Admin.CommitOffsets(ctx, g.Group, to)
		return func(topic string, p int32) error { one, _ := done.Lookup(topic, p); return one.Err }, err
	}
	done, err := s.Admin.AlterShareGroupOffsets(ctx, g.Group, to)
	return func(topic string, p int32) error { err, _ := done.Lookup(topic, p); return err }, err
}
