package groups

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/topics"
	"github.com/troupe-mq/troupe/protocol/adminclient"
)

// Command is the command of this noun.
func Command(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "group", Aliases: []string{"groups"}, Short: "Look at consumer groups, and move them",
		Example: "  troupe group list\n  troupe group describe billing\n  troupe group reset billing --to @1h",
	}
	c.AddCommand(groupList(t), groupDescribe(t), groupReset(t), offsetDeleteCommand(t), groupDelete(t), records.Redrive(t, Complete(t), topics.GroupConfigs))
	return c
}

type groupRow struct {
	Group       string `json:"group"`
	State       string `json:"state"`
	Type        string `json:"type"` // empty before Kafka 3.7
	Protocol    string `json:"protocol_type"`
	Coordinator int32  `json:"coordinator"`
}

func groupList(t *cli.Tool) *cobra.Command {
	var states, types []string
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "All groups", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			rows, err := listGroups(ctx, s, states, types)
			if err != nil && len(rows) == 0 {
				return err
			}
			return errors.Join(s.PrintRows(rows), cli.CommandError(err))
		}),
	}
	c.Flags().StringSliceVar(&states, "state", nil, "only those that are Stable, Empty, PreparingRebalance, …")
	c.Flags().StringSliceVar(&types, "type", nil, "only classic, consumer, streams or share groups")
	return c
}

// listGroups asks every broker for its groups. What some do not answer is the error, beside the
// groups of the others.
func listGroups(ctx context.Context, s *cli.Session, states, types []string) (rows []groupRow, err error) {
	request := kmsg.NewPtrListGroupsRequest()
	request.StatesFilter, request.TypesFilter = states, types
	for _, raftGroup := range s.Client.RequestSharded(ctx, request) {
		answer, ok := raftGroup.Resp.(*kmsg.ListGroupsResponse)
		if wrong := raftGroup.Err; wrong != nil || !ok {
			err = errors.Join(err, wrong)
			continue
		}
		err = errors.Join(err, kerr.ErrorForCode(answer.ErrorCode))
		for _, g := range answer.Groups {
			rows = append(rows, groupRow{g.Group, g.GroupState, g.GroupType, g.ProtocolType, raftGroup.Meta.NodeID})
		}
	}
	slices.SortFunc(rows, func(a, b groupRow) int { return strings.Compare(a.Group, b.Group) })
	return rows, err
}

// Complete completes names of groups.
func Complete(t *cli.Tool) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return cli.CompleteNames(t, c, func(ctx context.Context, s *cli.Session) (kadm.ListedGroups, error) {
			return s.Admin.ListGroups(ctx)
		})
	}
}

// GroupDescription is a group of any kind.
type GroupDescription struct {
	Group       string      `json:"group"`
	State       string      `json:"state"`
	Type        string      `json:"type"` // classic, consumer, streams or share
	Assignor    string      `json:"assignor"`
	Coordinator int32       `json:"coordinator"`
	MemberCount int         `json:"member_count"`
	Lag         int64       `json:"total_lag"`
	Members     []memberRow `json:"members" table:"-"`
	Partitions  []LagRow    `json:"lag" table:"-"`
	Address     string      `json:"coordinator_address" table:"-"` // host:port
	*Epochs
	// Late are the members that have yet to follow the newest assignment, where that is known.
	Late []string `json:"-" table:"-"`
	// Topology is what the application of a streams group has said that it does.
	Topology *kmsg.StreamsGroupDescribeResponseGroupTopology `json:"-" table:"-"`

	assigned map[string]map[int32]string // to whom
	shared   kadm.ShareOffsets           // of a share group, once it was asked how far it is
}

// Epochs are how often a group of the consumer protocol changed, and up to which of the changes
// partitions were given out. Other groups have none.
type Epochs struct {
	Epoch           int32 `json:"epoch"`
	AssignmentEpoch int32 `json:"assignment_epoch"`
}

type memberRow struct {
	Member   string   `json:"member"`
	Instance *string  `json:"instance"`
	Client   string   `json:"client"`
	Host     string   `json:"host"`
	Assigned []string `json:"assigned"`
	*newerRow
}

// newerRow is what else is known of a member of a group of the consumer protocol.
type newerRow struct {
	Epoch   int32    `json:"epoch"`
	Target  []string `json:"target"`  // what it is to have
	Classic *bool    `json:"classic"` // whether it speaks the older protocol; nil: not told
}

func (g *GroupDescription) add(m memberRow, assigned kadm.TopicsSet) {
	m.Assigned = partitionNames(assigned)
	for _, tp := range assigned.Sorted() {
		for _, p := range tp.Partitions {
			if g.assigned[tp.Topic] == nil {
				g.assigned[tp.Topic] = map[int32]string{}
			}
			if other := g.assigned[tp.Topic][p]; other != "" { // members of a share group read together
				g.assigned[tp.Topic][p] = other + ", " + m.Member
			} else {
				g.assigned[tp.Topic][p] = m.Member
			}
		}
	}
	g.Members = append(g.Members, m)
	g.MemberCount++
}

func partitionNames(set kadm.TopicsSet) []string {
	all := []string{}
	for _, tp := range set.Sorted() {
		for _, p := range tp.Partitions {
			all = append(all, cli.PartitionName(tp.Topic, p))
		}
	}
	return all
}

// coordinatedBy says which broker coordinates the group.
func (g *GroupDescription) coordinatedBy(b kadm.BrokerDetail) {
	g.Coordinator, g.Address = b.NodeID, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

// DescribeGroup tells the state and members of a group of any kind.
func DescribeGroup(ctx context.Context, s *cli.Session, name string) (*GroupDescription, error) {
	g := &GroupDescription{Group: name, Members: []memberRow{}, Partitions: []LagRow{}, assigned: map[string]map[int32]string{}}
	classic, err := s.Admin.DescribeGroups(ctx, name)
	c := classic[name]
	if err == nil {
		err = c.Err
	}
	if err == nil && c.State != "Dead" {
		g.State, g.Type, g.Assignor = c.State, "classic", c.Protocol
		g.coordinatedBy(c.Coordinator)
		for _, m := range c.Members {
			assigned := kadm.TopicsSet{}
			if a, ok := m.Assigned.AsConsumer(); ok {
				for _, t := range a.Topics {
					assigned.Add(t.Topic, t.Partitions...)
				}
			}
			g.add(memberRow{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, nil, nil}, assigned)
		}
		return g, nil
	}
	if adminclient.NoCoordinator(err) {
		return nil, err
	}
	// of the protocol of KIP-848, perhaps: a classic request does not know those
	newer, other := s.Admin.DescribeConsumerGroups(ctx, name)
	d, ok := newer[name]
	if other != nil || !ok || d.Err != nil {
		if describeStreams(ctx, s, g) || describeShare(ctx, s, g) {
			return g, nil
		}
		if err == nil || errors.Is(err, kerr.GroupIDNotFound) {
			return nil, ErrNoGroup
		}
		return nil, err
	}
	g.addAll(d)
	return g, nil
}

// addAll takes what is told of a group of the consumer protocol.
func (g *GroupDescription) addAll(d kadm.DescribedConsumerGroup) {
	g.State, g.Type, g.Assignor, g.Epochs = d.State, "consumer", d.AssignorName, &Epochs{d.Epoch, d.AssignmentEpoch}
	g.coordinatedBy(d.Coordinator)
	for _, m := range d.Members {
		row := memberRow{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, nil, &newerRow{m.MemberEpoch, partitionNames(m.TargetAssignment), nil}}
		if m.MemberType >= 0 {
			row.Classic = new(m.MemberType == 0)
		}
		if g.add(row, m.Assignment); m.MemberEpoch < d.AssignmentEpoch {
			g.Late = append(g.Late, row.who())
		}
	}
}

// ErrNoGroup is what DescribeGroup says of a group that the cluster does not know.
var ErrNoGroup = errors.New("there is no such group, and nothing was committed for it (`troupe group list` shows those that there are)")

func groupDescribe(t *cli.Tool) *cobra.Command {
	var part string
	var quick bool
	c := &cobra.Command{
		Use: "describe GROUP…", Aliases: []string{"get"}, Short: "Members, and how far each partition is behind",
		Long: `Tells the state and the members of groups, and for each partition how many offsets the group is behind, and since when: BEHIND is
the age of the oldest record that it has not committed. Offsets count markers of transactions and what was cleaned away, too.`,
		Args: cobra.MinimumNArgs(1), ValidArgsFunction: Complete(t),
		Example: "  troupe group describe billing\n  troupe group describe billing --section lag --format json",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			var all []*GroupDescription
			var failed []cli.Result
			for _, name := range args {
				g, err := DescribeGroup(ctx, s, name)
				if err == nil {
					err = AddLag(ctx, s, g, !quick)
				}
				if err != nil {
					failed = append(failed, cli.NewResult(name, "", err, ""))
					continue
				}
				all = append(all, g)
			}
			if s.JSON {
				return errors.Join(s.PrintRows(all), cli.JoinFailures(failed))
			}
			for i, g := range all {
				if i > 0 {
					fmt.Fprintln(s.Out)
				}
				if err := s.PrintSections(g, part, cli.Section{Name: "summary", Rows: []GroupDescription{*g}}, cli.Section{Name: "members", Rows: g.Members}, cli.Section{Name: "lag", Rows: g.Partitions}); err != nil {
					return errors.Join(err, cli.JoinFailures(failed))
				}
			}
			return cli.JoinFailures(failed)
		}),
	}
	c.Flags().StringVar(&part, "section", "", "only summary, members or lag")
	c.Flags().BoolVar(&quick, "no-times", false, "do not read records to tell since when partitions are behind")
	return c
}

func groupDelete(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	c := &cobra.Command{
		Use: "delete GROUP…", Aliases: []string{"rm"}, Short: "Forget groups, and how far they have read", Args: cobra.MinimumNArgs(1), ValidArgsFunction: Complete(t),
		Example: "  troupe group delete billing --yes",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			var all []cli.Result
			if a.PlanOnly() {
				for _, name := range args {
					g, err := DescribeGroup(ctx, s, name)
					did := ""
					if err == nil {
						did = cli.IfElse(g.MemberCount == 0, "would be deleted", "would be refused, has members: "+strings.Join(WhoIsIn(g), ", "))
					}
					all = append(all, cli.NewResult(name, did, err, ""))
				}
				return errors.Join(s.PrintResults(all), a.FinishPlan())
			}
			deleted, err := s.Admin.DeleteGroups(ctx, args...)
			if len(deleted) == 0 && err != nil {
				return err
			}
			for _, r := range deleted.Sorted() {
				all = append(all, cli.NewResult(r.Group, "deleted", r.Err, ""))
			}
			return s.PrintResults(all)
		}),
	}
	a.AddFlags(c)
	return c
}

// WhoIsIn are the members of a group, as their owners know them.
func WhoIsIn(g *GroupDescription) (all []string) {
	for _, m := range g.Members {
		all = append(all, m.who())
	}
	return all
}

func (m *memberRow) who() string {
	return cli.Sanitize(fmt.Sprintf("%s at %s (%s)", m.Client, strings.TrimPrefix(m.Host, "/"), m.Member))
}
