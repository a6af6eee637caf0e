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

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/topics"
)

// Command returns `troupe group`.
func Command(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "group", Aliases: []string{"groups"}, Short: "Inspect and manage consumer groups and their offsets",
		Example: "  troupe group list\n  troupe group describe billing\n  troupe group reset billing --to @1h",
	}
	c.AddCommand(listCommand(t), describeCommand(t), resetCommand(t), offsetDeleteCommand(t), deleteCommand(t),
		records.RedriveCommand(t, CompleteGroups(t), topics.GroupConfigs))
	return c
}

type groupRow struct {
	Group       string `json:"group"`
	State       string `json:"state"`
	Type        string `json:"type"` // empty before Kafka 3.7
	Protocol    string `json:"protocol_type"`
	Coordinator int32  `json:"coordinator"`
}

func listCommand(t *cli.Tool) *cobra.Command {
	var states, types []string
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List groups", Args: cobra.NoArgs,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			rows, err := listGroups(ctx, s, states, types)
			if err != nil && len(rows) == 0 {
				return err
			}
			return errors.Join(s.PrintRows(rows), cli.CommandError(err))
		}),
	}
	c.Flags().StringSliceVar(&states, "state", nil, "filter by state: Stable, Empty, PreparingRebalance, …")
	c.Flags().StringSliceVar(&types, "type", nil, "filter by type: classic, consumer, streams or share")
	return c
}

// listGroups lists the groups on all brokers. If some brokers fail, it returns partial results and
// an error.
func listGroups(ctx context.Context, s *cli.Session, states, types []string) (rows []groupRow, err error) {
	request := kmsg.NewPtrListGroupsRequest()
	request.StatesFilter, request.TypesFilter = states, types
	for _, result := range s.Client.RequestSharded(ctx, request) {
		resp, ok := result.Resp.(*kmsg.ListGroupsResponse)
		if reqErr := result.Err; reqErr != nil || !ok {
			err = errors.Join(err, reqErr)
			continue
		}
		err = errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
		for _, g := range resp.Groups {
			rows = append(rows, groupRow{g.Group, g.GroupState, g.GroupType, g.ProtocolType, result.Meta.NodeID})
		}
	}
	slices.SortFunc(rows, func(a, b groupRow) int { return strings.Compare(a.Group, b.Group) })
	return rows, err
}

// CompleteGroups provides shell completion for group IDs.
func CompleteGroups(t *cli.Tool) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return cli.CompleteNames(t, c, func(ctx context.Context, s *cli.Session) (kadm.ListedGroups, error) {
			return s.Admin.ListGroups(ctx)
		})
	}
}

// GroupDescription describes a classic, consumer, streams or share group.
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
	// Reconciling lists the members that have not reached the latest assignment epoch (KIP-848
	// only).
	Reconciling []string `json:"-" table:"-"`
	// Topology is the topology registered by a streams group.
	Topology *kmsg.StreamsGroupDescribeResponseGroupTopology `json:"-" table:"-"`

	assigned     map[string]map[int32]string // member IDs by topic and partition
	shareOffsets kadm.ShareOffsets           // set by fetchCommitted for a share group
}

// Epochs contains the group epoch and target assignment epoch of a KIP-848 consumer group.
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
	*consumerMemberDetails
}

// consumerMemberDetails contains the member fields specific to KIP-848 consumer groups.
type consumerMemberDetails struct {
	Epoch   int32    `json:"epoch"`
	Target  []string `json:"target"`  // target assignment
	Classic *bool    `json:"classic"` // uses the classic protocol; nil if unknown
}

func (g *GroupDescription) addMember(m memberRow, assigned kadm.TopicsSet) {
	m.Assigned = partitionNames(assigned)
	for _, tp := range assigned.Sorted() {
		for _, p := range tp.Partitions {
			if g.assigned[tp.Topic] == nil {
				g.assigned[tp.Topic] = map[int32]string{}
			}
			if other := g.assigned[tp.Topic][p]; other != "" { // Share group members can share a partition.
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

// setCoordinator records the ID and address of the group coordinator.
func (g *GroupDescription) setCoordinator(b kadm.BrokerDetail) {
	g.Coordinator, g.Address = b.NodeID, net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
}

// DescribeGroup returns the state and members of a group of any type.
func DescribeGroup(ctx context.Context, s *cli.Session, name string) (*GroupDescription, error) {
	g := &GroupDescription{
		Group:      name,
		Members:    []memberRow{},
		Partitions: []LagRow{},
		assigned:   map[string]map[int32]string{},
	}
	classic, err := s.Admin.DescribeGroups(ctx, name)
	c := classic[name]
	if err == nil {
		err = c.Err
	}
	if err == nil && c.State != "Dead" {
		g.State, g.Type, g.Assignor = c.State, "classic", c.Protocol
		g.setCoordinator(c.Coordinator)
		for _, m := range c.Members {
			assigned := kadm.TopicsSet{}
			if a, ok := m.Assigned.AsConsumer(); ok {
				for _, t := range a.Topics {
					assigned.Add(t.Topic, t.Partitions...)
				}
			}
			g.addMember(memberRow{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, nil, nil}, assigned)
		}
		return g, nil
	}
	if adminclient.IsCoordinatorUnavailable(err) {
		return nil, err
	}
	// DescribeGroups covers only classic groups, so try the other types, starting with KIP-848.
	consumerGroups, consumerErr := s.Admin.DescribeConsumerGroups(ctx, name)
	d, ok := consumerGroups[name]
	if consumerErr != nil || !ok || d.Err != nil {
		if describeStreams(ctx, s, g) || describeShare(ctx, s, g) {
			return g, nil
		}
		if err == nil || errors.Is(err, kerr.GroupIDNotFound) {
			return nil, ErrGroupNotFound
		}
		return nil, err
	}
	g.fillFromConsumerGroup(d)
	return g, nil
}

// fillFromConsumerGroup populates g from a ConsumerGroupDescribe result.
func (g *GroupDescription) fillFromConsumerGroup(d kadm.DescribedConsumerGroup) {
	g.State, g.Type, g.Assignor, g.Epochs = d.State, "consumer", d.AssignorName, &Epochs{d.Epoch, d.AssignmentEpoch}
	g.setCoordinator(d.Coordinator)
	for _, m := range d.Members {
		row := memberRow{
			m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, nil,
			&consumerMemberDetails{m.MemberEpoch, partitionNames(m.TargetAssignment), nil},
		}
		if m.MemberType >= 0 {
			row.Classic = new(m.MemberType == 0)
		}
		if g.addMember(row, m.Assignment); m.MemberEpoch < d.AssignmentEpoch {
			g.Reconciling = append(g.Reconciling, row.label())
		}
	}
}

// ErrGroupNotFound is returned by DescribeGroup for an unknown group.
var ErrGroupNotFound = errors.New("group not found (run `troupe group list` to list groups)")

func describeCommand(t *cli.Tool) *cobra.Command {
	var section string
	var skipTimeLag bool
	c := &cobra.Command{
		Use:     "describe GROUP…",
		Aliases: []string{"get"},
		Short:   "Show group members, committed offsets and consumer lag",
		Long: `Show the state and members of each group, and its consumer lag per partition. LAG is in offsets and includes transaction
markers and compacted records. LAG-SECONDS is the age of the first record at or after the committed offset.`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: CompleteGroups(t),
		Example:           "  troupe group describe billing\n  troupe group describe billing --section lag --format json",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			var all []*GroupDescription
			var failed []cli.Result
			for _, name := range args {
				g, err := DescribeGroup(ctx, s, name)
				if err == nil {
					err = AddLag(ctx, s, g, !skipTimeLag)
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
				if err := s.PrintSections(g, section, cli.Section{Name: "summary", Rows: []GroupDescription{*g}},
					cli.Section{Name: "members", Rows: g.Members},
					cli.Section{Name: "lag", Rows: g.Partitions}); err != nil {
					return errors.Join(err, cli.JoinFailures(failed))
				}
			}
			return cli.JoinFailures(failed)
		}),
	}
	c.Flags().StringVar(&section, "section", "", "print only this section: summary, members or lag")
	c.Flags().BoolVar(&skipTimeLag, "no-time-lag", false, "do not fetch records to compute LAG-SECONDS")
	return c
}

func deleteCommand(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	c := &cobra.Command{
		Use:               "delete GROUP…",
		Aliases:           []string{"rm"},
		Short:             "Delete groups and their committed offsets",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: CompleteGroups(t),
		Example:           "  troupe group delete billing --yes",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			var all []cli.Result
			if a.PlanOnly() {
				for _, name := range args {
					g, err := DescribeGroup(ctx, s, name)
					action := ""
					if err == nil {
						action = cli.IfElse(g.MemberCount == 0, "would be deleted",
							"would be rejected, has members: "+strings.Join(MemberLabels(g), ", "))
					}
					all = append(all, cli.NewResult(name, action, err, ""))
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

// MemberLabels returns a display string with the client ID, host and member ID of each member.
func MemberLabels(g *GroupDescription) (all []string) {
	for _, m := range g.Members {
		all = append(all, m.label())
	}
	return all
}

func (m *memberRow) label() string {
	return cli.Sanitize(fmt.Sprintf("%s at %s (%s)", m.Client, strings.TrimPrefix(m.Host, "/"), m.Member))
}
