package kafkatools

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// groupDescription is one item of `troupe group describe` JSON output.
type groupDescription struct {
	Group           string              `json:"Group"`
	State           string              `json:"State"`
	Assignor        string              `json:"Assignor"`
	Coordinator     int32               `json:"Coordinator"`
	Address         string              `json:"coordinator_address"`
	Epoch           *int32              `json:"Epoch"` // nil for classic groups
	AssignmentEpoch *int32              `json:"assignment_epoch"`
	Members         []memberDescription `json:"Members"`
	Lag             []struct {
		Topic               string
		Partition           int32
		Epoch               *int32 `json:"committed_leader_epoch"`
		Committed, End, Lag *int64
		Member              string
	} `json:"Lag"`
}

type memberDescription struct {
	Member   string   `json:"Member"`
	Client   string   `json:"Client"`
	Host     string   `json:"Host"`
	Instance *string  `json:"Instance"`
	Assigned []string `json:"Assigned"`
	Target   []string `json:"Target"`
	Epoch    *int32   `json:"Epoch"`
	Classic  *bool    `json:"Classic"`
}

func (g *groupsOptions) describeGroups(c *cobra.Command) error {
	var all []groupDescription
	err := g.runNativeCommand(c, &all, append([]string{"group", "describe", "--no-time-lag", "--"}, g.groups...)...)
	for _, one := range all {
		if len(one.Members) == 0 {
			fmt.Fprintf(c.ErrOrStderr(), "\nConsumer group '%s' has no active members.\n", cli.Sanitize(one.Group))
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

func (t *groupDescription) printState(w *tabwriter.Writer, verbose bool) {
	printRow(w, slices.Concat([]any{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE"},
		cellsIf(verbose, "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"), []any{"#MEMBERS"})...)
	at := fmt.Sprintf("%s  (%d)", t.Address, t.Coordinator)
	printRow(w, slices.Concat([]any{t.Group, at, cmp.Or(t.Assignor, "-"), t.State},
		cellsIf(verbose, numberOrDash(t.Epoch), numberOrDash(t.AssignmentEpoch)), []any{len(t.Members)})...)
}

func (t *groupDescription) printMembers(w *tabwriter.Writer, verbose bool) {
	named := slices.ContainsFunc(t.Members, func(m memberDescription) bool { return m.Instance != nil })
	mixed := verbose && t.hasMemberWithProtocol(true) && t.hasMemberWithProtocol(false)
	printRow(w, slices.Concat([]any{"GROUP", "CONSUMER-ID"}, cellsIf(named, "GROUP-INSTANCE-ID"),
		[]any{"HOST", "CLIENT-ID", "#PARTITIONS"},
		cellsIf(verbose, "CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT"),
		cellsIf(mixed, "UPGRADED"))...)
	for _, m := range t.Members {
		printRow(w, slices.Concat([]any{t.Group, m.Member}, cellsIf(named, *cmp.Or(m.Instance, new(""))),
			[]any{m.Host, cmp.Or(m.Client, "-"), len(m.Assigned)},
			cellsIf(verbose, numberOrDash(m.Epoch), formatPartitions(m.Assigned), numberOrDash(t.AssignmentEpoch),
				formatPartitions(m.Target)), cellsIf(mixed, !*cmp.Or(m.Classic, new(true))))...)
	}
}

// hasMemberWithProtocol reports whether any member uses the classic protocol or, if classic is
// false, the consumer protocol.
func (t *groupDescription) hasMemberWithProtocol(classic bool) bool {
	return slices.ContainsFunc(t.Members, func(m memberDescription) bool {
		return m.Classic != nil && *m.Classic == classic
	})
}

// formatPartitions formats orders-0 and orders-1 as orders:0,1, with semicolons between topics.
func formatPartitions(names []string) string {
	var b strings.Builder
	last := ""
	for _, name := range names {
		at := strings.LastIndexByte(name, '-')
		if topic := name[:at]; topic == last {
			b.WriteByte(',')
		} else {
			b.WriteString(cli.IfElse(last == "", "", ";") + topic + ":")
			last = topic
		}
		b.WriteString(name[at+1:])
	}
	return cmp.Or(b.String(), "-")
}

func (t *groupDescription) printOffsets(w *tabwriter.Writer, verbose bool) {
	printRow(w, slices.Concat([]any{"GROUP", "TOPIC", "PARTITION"}, cellsIf(verbose, "LEADER-EPOCH"),
		[]any{"CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"})...)
	for _, p := range t.Lag {
		host, name := "-", "-"
		for _, m := range t.Members {
			if m.Member == p.Member {
				host, name = m.Host, cmp.Or(m.Client, "-")
			}
		}
		if p.Committed == nil {
			p.Lag = nil // match Kafka's output
		}
		printRow(w, slices.Concat([]any{t.Group, p.Topic, p.Partition}, cellsIf(verbose, numberOrDash(p.Epoch)), []any{
			numberOrDash(p.Committed), numberOrDash(p.End), numberOrDash(p.Lag), cmp.Or(p.Member, "-"), host, name,
		})...)
	}
}

func numberOrDash[N int32 | int64](n *N) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprint(*n)
}
