package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// Command returns `troupe group`.
func Command(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "group", Aliases: []string{"groups"}, Short: "Inspect and manage consumer groups and their offsets",
		Example: "  troupe group list\n  troupe group describe billing\n  troupe group reset billing --to @1h",
	}
	c.AddCommand(listCommand(t), describeCommand(t), resetCommand(t), skipCommand(t), offsetDeleteCommand(t),
		deleteCommand(t), records.RedriveCommand(t, CompleteGroups(t)))
	return c
}

// Listing is one group in the result of List.
type Listing struct {
	Group       string `json:"group"`
	State       string `json:"state"`
	Type        string `json:"type"` // empty before Kafka 3.7
	Protocol    string `json:"protocol_type"`
	Coordinator int32  `json:"coordinator"`

	// The fields of lag.Total, which are nil if it is unknown or not requested.
	Lag           *int64 `json:"lag"`
	Deleted       *int64 `json:"lost" table:"DELETED"`
	WithoutCommit *int64 `json:"offsets_without_commit" table:"WITHOUT-COMMIT"`
}

func listCommand(t *cli.Tool) *cobra.Command {
	var states, types []string
	var skipLag bool
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List groups and their lag", Args: cobra.NoArgs,
		Long: `List groups with the totals of troupe group describe. They are empty if the group has no committed
offsets, or if one of its partitions is unavailable.`,
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, _ []string) error {
			rows, err := List(ctx, s, states, types)
			if err != nil && len(rows) == 0 {
				return err
			}

			if !skipLag {
				addTotalLags(ctx, s, rows)
			}
			return errors.Join(s.PrintRows(rows), cli.CommandError(err))
		}),
	}

	c.Flags().StringSliceVar(&states, "state", nil, "filter by state: Stable, Empty, PreparingRebalance, …")
	c.Flags().StringSliceVar(&types, "type", nil, "filter by type: classic, consumer, streams or share")
	c.Flags().BoolVar(&skipLag, "no-lag", false, "do not request offsets to compute LAG")
	return c
}

// List lists the groups of all coordinators, sorted by name. It briefly waits for the successors of
// a failed broker. If groups may still be missing, it returns partial results and an error.
func List(ctx context.Context, s *cli.Session, states, types []string) ([]Listing, error) {
	rows, err := cli.ListFromCoordinators(ctx, s.Seed(), "__consumer_offsets",
		func(ctx context.Context, id int32) (adminclient.BrokerList[Listing], error) {
			request := kmsg.NewPtrListGroupsRequest()
			request.StatesFilter, request.TypesFilter = states, types
			request.UnknownTags.Set(clusterinfo.CoverageTag, nil)
			resp, err := request.RequestWith(ctx, s.Broker(id))
			if err != nil {
				return adminclient.BrokerList[Listing]{}, err
			}

			list := adminclient.BrokerList[Listing]{Entries: listingsOf(resp, id), Tags: resp.UnknownTags}
			return list, kerr.ErrorForCode(resp.ErrorCode)
		})

	slices.SortFunc(rows, compareListings)
	return slices.CompactFunc(rows, func(a, b Listing) bool { return a.Group == b.Group }), err
}

func listingsOf(resp *kmsg.ListGroupsResponse, coordinator int32) (rows []Listing) {
	for _, g := range resp.Groups {
		rows = append(rows, Listing{
			Group: g.Group, State: g.GroupState, Type: g.GroupType, Protocol: g.ProtocolType, Coordinator: coordinator,
		})
	}
	return rows
}

func compareListings(a, b Listing) int { return strings.Compare(a.Group, b.Group) }

// CompleteGroups provides shell completion for group IDs.
func CompleteGroups(t *cli.Tool) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return cli.CompleteNames(t, c, func(ctx context.Context, s *cli.Session) (kadm.ListedGroups, error) {
			return s.Admin.ListGroups(ctx)
		})
	}
}

// groupReport is the output of `group describe` for one group.
type groupReport struct {
	Group           string      `json:"group"`
	State           string      `json:"state"`
	Type            string      `json:"type"` // classic, consumer, streams or share
	Assignor        string      `json:"assignor"`
	Coordinator     int32       `json:"coordinator"`
	MemberCount     int         `json:"member_count"`
	Lag             *int64      `json:"total_lag"` // nil if unknown, like the next field
	WithoutCommit   *int64      `json:"offsets_without_commit" table:"WITHOUT-COMMIT"`
	Members         []memberRow `json:"members" table:"-"`
	Partitions      []LagRow    `json:"lag" table:"-"`
	Address         string      `json:"coordinator_address" table:"-"` // host:port
	Epoch           *int32      `json:"epoch,omitempty" table:"-"`     // consumer groups only
	AssignmentEpoch *int32      `json:"assignment_epoch,omitempty" table:"-"`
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

func partitionNames(set kadm.TopicsSet) []string {
	all := []string{}
	for _, tp := range set.Sorted() {
		for _, p := range tp.Partitions {
			all = append(all, cli.PartitionName(tp.Topic, p))
		}
	}
	return all
}

func newGroupReport(g *adminclient.Group, lags []adminclient.PartitionLag, detail LagDetail) *groupReport {
	r := &groupReport{
		Group: g.Name, State: g.State, Type: g.Type, Assignor: g.Assignor, Coordinator: g.Coordinator.NodeID,
		MemberCount: len(g.Members), Members: []memberRow{}, Partitions: newLagRows(lags, detail),
		Address: g.CoordinatorAddress(), Epoch: g.Epoch, AssignmentEpoch: g.AssignmentEpoch,
	}

	for _, m := range g.Members {
		row := memberRow{
			Member: m.ID, Instance: m.Instance, Client: m.Client, Host: m.Host, Assigned: partitionNames(m.Assigned),
		}
		if m.Epoch != nil {
			row.consumerMemberDetails = &consumerMemberDetails{
				Epoch: *m.Epoch, Target: partitionNames(m.Target), Classic: m.Classic,
			}
		}
		r.Members = append(r.Members, row)
	}

	if total := adminclient.TotalLag(lags); total.IsKnown() {
		r.Lag, r.WithoutCommit = &total.Lag, &total.WithoutCommit
	}
	return r
}

// Describe calls found with the state and lag of each group, and returns a Failure that lists the
// groups that could not be described.
func Describe(
	ctx context.Context, s *cli.Session, names []string, detail LagDetail, found func(*adminclient.Group, []LagRow),
) error {
	return describe(ctx, s, names, detail, func(g *adminclient.Group, lags []adminclient.PartitionLag) {
		found(g, newLagRows(lags, detail))
	})
}

func describe(
	ctx context.Context, s *cli.Session, names []string, detail LagDetail,
	found func(*adminclient.Group, []adminclient.PartitionLag),
) error {
	all := s.Admin.DescribeNamedGroups(ctx, names...)
	lags := loadLags(ctx, s, all, detail)

	var results []cli.Result
	for i, g := range all {
		results = append(results, cli.NewResult(g.Name, "", g.Err, ""))
		if g.Err == nil {
			found(g, lags[i])
		}
	}
	return cli.JoinFailures(results)
}

func describeCommand(t *cli.Tool) *cobra.Command {
	var section string
	var skipTimeLag bool
	c := &cobra.Command{
		Use:     "describe GROUP…",
		Aliases: []string{"get"},
		Short:   "Show group members, committed offsets and consumer lag",
		Long: `Show the state and members of each group, and its consumer lag per partition. LAG is the number of
offsets that the group has yet to process. LAG-SECONDS is the time for which the first unprocessed record has been in
the log. DELETED counts the offsets that were deleted before the group committed them, until its next commit passes
them. Without a commit, a partition's lag is unknown, and WITHOUT-COMMIT counts its offsets if the group has a commit in
the topic. Unlike in kafka-consumer-groups, deleted records and trailing transaction markers are not lag.`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: CompleteGroups(t),
		Example:           "  troupe group describe billing\n  troupe group describe billing --section lag --format json",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			var all []*groupReport
			detail := WithTimeLag
			if skipTimeLag {
				detail = WithOffsetLag
			}
			failed := describe(ctx, s, args, detail, func(g *adminclient.Group, lags []adminclient.PartitionLag) {
				all = append(all, newGroupReport(g, lags, detail))
			})

			if s.JSON {
				return errors.Join(s.PrintRows(all), failed)
			}
			for i, g := range all {
				if i > 0 {
					fmt.Fprintln(s.Out)
				}
				if err := s.PrintSections(g, section, cli.Section{Name: "summary", Rows: []groupReport{*g}},
					cli.Section{Name: "members", Rows: g.Members},
					cli.Section{Name: "lag", Rows: g.Partitions}); err != nil {
					return errors.Join(err, failed)
				}
			}
			return failed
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
			if a.PlanOnly() {
				return errors.Join(planDeletion(ctx, s, args), a.FinishPlan())
			}

			return s.PrintResults(Delete(ctx, s, args))
		}),
	}
	a.AddFlags(c)
	return c
}

// planDeletion prints the plan of `group delete`, and fails where the deletion would.
func planDeletion(ctx context.Context, s *cli.Session, names []string) error {
	var all, active []cli.Result
	for _, g := range s.Admin.DescribeNamedGroups(ctx, names...) {
		action := "would be deleted"
		err := cmp.Or(g.Err, g.CheckPermission(kadm.OpDelete))
		if err == nil && len(g.Members) > 0 {
			action = "would be rejected, has members: " + strings.Join(MemberLabels(g.Members...), ", ")
			active = append(active, cli.NewResult(g.Name, "", kerr.NonEmptyGroup, ""))
		}

		all = append(all, cli.NewResult(g.Name, action, err, ""))
		warnIfRedriveGroup(s, g.Name, diagnosis.RedriveWarning)
	}
	return errors.Join(s.PrintResults(all), cli.JoinFailures(active))
}

// Delete deletes groups and returns their results, sorted by name.
func Delete(ctx context.Context, s *cli.Session, names []string) (all []cli.Result) {
	deleted, err := s.Admin.DeleteGroups(ctx, names...)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		r, responded := deleted[name]
		if !responded {
			r.Err = cmp.Or(err, errors.New("the broker's response omits this group"))
		}
		all = append(all, cli.NewResult(name, "deleted", r.Err, ""))
	}
	return all
}

// MemberLabels returns a display string with the client ID, host and member ID of each member.
func MemberLabels(members ...adminclient.Member) (all []string) {
	for _, m := range members {
		all = append(all, cli.Sanitize(fmt.Sprintf("%s at %s (%s)", m.Client, m.Address(), m.ID)))
	}
	return all
}
