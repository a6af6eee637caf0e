package kafkatools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
)

// groupDescription is a described group with its lag.
type groupDescription struct {
	*adminclient.Group
	lag []groups.LagRow
}

func (g *groupsOptions) describeGroups(c *cobra.Command) error {
	var all []groupDescription
	err := g.request(c, func(ctx context.Context, s *cli.Session) error {
		return groups.Describe(ctx, s, g.groups, groups.OffsetsOnly, func(d *adminclient.Group, lag []groups.LagRow) {
			all = append(all, groupDescription{Group: d, lag: lag})
		})
	})

	// An error for one group does not hide the groups that were described.
	for _, one := range all {
		if len(one.Members) == 0 {
			fmt.Fprintf(c.ErrOrStderr(), "\nConsumer group '%s' has no active members.\n", cli.Sanitize(one.Name))
		}

		w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
		fmt.Fprintln(w)
		switch {
		case g.members:
			one.printMembers(w, g.verbose)
		case g.state.given:
			one.printState(w, g.verbose)
		default:
			one.printOffsets(w, g.verbose)
		}
		err = errors.Join(err, w.Flush())
	}
	return err
}

// cellsIf returns cells if wanted is true, and nil otherwise.
func cellsIf(wanted bool, cells ...any) []any {
	if !wanted {
		return nil
	}
	return cells
}

func (d *groupDescription) printState(w *tabwriter.Writer, verbose bool) {
	printRow(w, slices.Concat(
		[]any{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE"},
		cellsIf(verbose, "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"),
		[]any{"#MEMBERS"},
	)...)

	coordinator := fmt.Sprintf("%s  (%d)", d.CoordinatorAddress(), d.Coordinator.NodeID)
	printRow(w, slices.Concat(
		[]any{d.Name, coordinator, cmp.Or(d.Assignor, "-"), d.State},
		cellsIf(verbose, cli.FormatCell(d.Epoch), cli.FormatCell(d.AssignmentEpoch)),
		[]any{len(d.Members)},
	)...)
}

func (d *groupDescription) printMembers(w *tabwriter.Writer, verbose bool) {
	named := slices.ContainsFunc(d.Members, func(m adminclient.Member) bool { return m.Instance != nil })
	mixed := verbose && d.hasMemberWithProtocol(true) && d.hasMemberWithProtocol(false)
	printRow(w, slices.Concat(
		[]any{"GROUP", "CONSUMER-ID"},
		cellsIf(named, "GROUP-INSTANCE-ID"),
		[]any{"HOST", "CLIENT-ID", "#PARTITIONS"},
		cellsIf(verbose, "CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT"),
		cellsIf(mixed, "UPGRADED"),
	)...)

	for _, m := range d.Members {
		instance := *cmp.Or(m.Instance, new(""))
		upgraded := m.Classic != nil && !*m.Classic
		printRow(w, slices.Concat(
			[]any{d.Name, m.ID},
			cellsIf(named, instance),
			[]any{m.Host, cmp.Or(m.Client, "-"), m.NumAssigned()},
			cellsIf(verbose, cli.FormatCell(m.Epoch), formatPartitions(m.Assigned),
				cli.FormatCell(d.AssignmentEpoch), formatPartitions(m.Target)),
			cellsIf(mixed, upgraded),
		)...)
	}
}

// hasMemberWithProtocol reports whether any member uses the classic protocol or, if classic is
// false, the consumer protocol.
func (d *groupDescription) hasMemberWithProtocol(classic bool) bool {
	return slices.ContainsFunc(d.Members, func(m adminclient.Member) bool {
		return m.Classic != nil && *m.Classic == classic
	})
}

// formatPartitions formats a set as orders:0,1, with semicolons between topics.
func formatPartitions(set kadm.TopicsSet) string {
	var topics []string
	for _, t := range set.Sorted() {
		if numbers := joinIDs(t.Partitions); numbers != "" {
			topics = append(topics, t.Topic+":"+numbers)
		}
	}
	return cmp.Or(strings.Join(topics, ";"), "-")
}

func (d *groupDescription) printOffsets(w *tabwriter.Writer, verbose bool) {
	printRow(w, slices.Concat(
		[]any{"GROUP", "TOPIC", "PARTITION"},
		cellsIf(verbose, "LEADER-EPOCH"),
		[]any{"CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"},
	)...)

	for _, p := range d.lag {
		host, clientID := "-", "-"
		for _, m := range d.Members {
			if m.ID == p.Member {
				host, clientID = m.Host, cmp.Or(m.Client, "-")
			}
		}

		if p.Committed != nil && p.End != nil {
			p.Lag = new(*p.End - *p.Committed) // Kafka's formula, which differs from package lag
		}
		printRow(w, slices.Concat(
			[]any{d.Name, p.Topic, p.Partition},
			cellsIf(verbose, cli.FormatCell(p.Epoch)),
			[]any{cli.FormatCell(p.Committed), cli.FormatCell(p.End), cli.FormatCell(p.Lag)},
			[]any{cmp.Or(p.Member, "-"), host, clientID},
		)...)
	}
}
