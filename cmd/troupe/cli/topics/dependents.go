package topics

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// loadDependents returns the clients and groups that use each topic. It prints a note for
// each list that is incomplete.
func loadDependents(
	ctx context.Context, s *cli.Session, names []string, bounds adminclient.Bounds,
) map[string]diagnosis.Dependents {
	report, _ := s.Traffic(ctx, traffic.Query{Topics: names, Usage: true, By: traffic.ByClientAndTopic})
	clients := report.EntriesByTopic()

	all := loadGroups(ctx, s, names, bounds, nil)
	for name, d := range all {
		d.AddTraffic(report, name, clients[name], time.Now())
		all[name] = d
	}
	return all
}

// DescribeUnread lists the groups that have not read the records before cutoffs. Each line starts
// with the topic's name, and the caller must escape it.
func DescribeUnread(ctx context.Context, s *cli.Session, cutoffs adminclient.Cutoffs) (lines []string) {
	if len(cutoffs) == 0 {
		return nil
	}

	// An unavailable coordinator must leave time for the change itself.
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout/3)
	defer cancel()

	names := slices.Sorted(maps.Keys(cutoffs))
	bounds, _ := s.Admin.ListAvailableBounds(ctx, names...) // A missing offset makes the lag unknown.
	all := loadGroups(ctx, s, names, bounds, cutoffs)

	for _, name := range names {
		for _, line := range all[name].Lines(maxPlanLineBytes) {
			lines = append(lines, name+": "+line)
		}
	}
	return lines
}

func noteUnread(ctx context.Context, s *cli.Session, cutoffs adminclient.Cutoffs) {
	for _, line := range DescribeUnread(ctx, s, cutoffs) {
		s.Notef("%s", cli.Sanitize(line))
	}
}

// noteUnreadUnderDefaults names the groups of the topics that inherit the changed broker settings.
func noteUnreadUnderDefaults(ctx context.Context, s *cli.Session, changes []kadm.AlterConfig) {
	cutoffs, err := s.Admin.DefaultCutoffs(ctx, changes)
	if err != nil {
		s.Notef("the groups that would lose records are unknown: %v", err)
	}
	noteUnread(ctx, s, cutoffs)
}

// loadGroups is like loadDependents, but returns only the groups that cutoffs affects.
func loadGroups(
	ctx context.Context, s *cli.Session, names []string, bounds adminclient.Bounds, cutoffs adminclient.Cutoffs,
) map[string]diagnosis.Dependents {
	// Without Describe on the cluster, brokers omit the groups that the user may not describe.
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeClusterAuthorizedOperations = true
	cluster, err := request.RequestWith(ctx, s.Seed())
	isLimited := err != nil || cluster.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribe) == 0

	all := make(map[string]diagnosis.Dependents, len(names))
	for _, name := range names {
		all[name] = diagnosis.Dependents{Unread: map[string]lag.Total{}, IsLimited: isLimited}
	}

	if err := addUnread(ctx, s, all, bounds, cutoffs); err != nil {
		s.Notef("more groups may use the topics: %s", cli.DescribeError(err, ""))
	}
	return all
}

// addUnread adds the offset lag of the groups that cutoffs affects. It continues after an error.
func addUnread(
	ctx context.Context, s *cli.Session, topics map[string]diagnosis.Dependents, bounds adminclient.Bounds,
	cutoffs adminclient.Cutoffs,
) error {
	listed, err := s.Admin.ListGroups(ctx)
	if len(listed) == 0 {
		return err
	}

	groups := s.Admin.DescribeNamedGroups(ctx, listed.Groups()...)
	err = cmp.Or(err, s.Admin.LoadCommitted(ctx, groups...))

	lags := make([][]adminclient.PartitionLag, len(groups))
	for i, g := range groups {
		err = cmp.Or(err, g.Err)
		lags[i] = slices.DeleteFunc(g.Lags(bounds), func(p adminclient.PartitionLag) bool {
			_, isSelected := topics[p.Topic]
			return !isSelected || !cutoffs.Affects(g, p.Topic)
		})
	}

	// Without the Read permission, the lag remains an upper bound, which is the safe direction.
	_ = s.Admin.ResolveLag(ctx, adminclient.LagOptions{}, lags...)
	for i, g := range groups {
		for _, p := range lags[i] {
			total := topics[p.Topic].Unread[g.Name]
			total.Add(p.Lag, !p.Unconsumed)
			topics[p.Topic].Unread[g.Name] = total
		}
	}
	return err
}
