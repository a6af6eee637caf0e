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

// told is a group as the project's own command describes it.
type told struct {
	Group           string       `json:"Group"`
	State           string       `json:"State"`
	Assignor        string       `json:"Assignor"`
	Coordinator     int32        `json:"Coordinator"`
	Address         string       `json:"coordinator_address"`
	Epoch           *int32       `json:"Epoch"` // nil: a classic group has none
	AssignmentEpoch *int32       `json:"assignment_epoch"`
	Members         []toldMember `json:"Members"`
	Lag             []struct {
		Topic               string
		Partition           int32
		Epoch               *int32 `json:"committed_leader_epoch"`
		Committed, End, Lag *int64
		Member              string
	} `json:"Lag"`
}

type toldMember struct {
	Member   string   `json:"Member"`
	Client   string   `json:"Client"`
	Host     string   `json:"Host"`
	Instance *string  `json:"Instance"`
	Assigned []string `json:"Assigned"`
	Target   []string `json:"Target"`
	Epoch    *int32   `json:"Epoch"`
	Classic  *bool    `json:"Classic"`
}

func (g *groupsRun) tell(c *cobra.Command) error {
	var all []told
	err := g.own(c, &all, append([]string{"group", "describe", "--no-time-lag", "--"}, g.groups...)...)
	for _, one := range all {
		if len(one.Members) == 0 {
			fmt.Fprintf(c.ErrOrStderr(), "\nConsumer group '%s' has no active members.\n", cli.Sanitize(one.Group))
		}
		w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
		fmt.Fprintln(w)
		switch {
		case g.members:
			one.tellMembers(w, g.verbose)
		case g.state.given:
			one.tellState(w, g.verbose)
		default:
			one.tellOffsets(w, g.verbose)
		}
		err = errors.Join(err, w.Flush())
	}
	return err
}

// only are some cells of a line if they are asked for.
func only(wanted bool, cells ...any) []any {
	if !wanted {
		return nil
	}
	return cells
}

func (t *told) tellState(w *tabwriter.Writer, verbose bool) {
	row(w, slices.Concat([]any{"GROUP", "COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE"}, only(verbose, "GROUP-EPOCH", "TARGET-ASSIGNMENT-EPOCH"), []any{"#MEMBERS"})...)
	at := fmt.Sprintf("%s  (%d)", t.Address, t.Coordinator)
	row(w, slices.Concat([]any{t.Group, at, cmp.Or(t.Assignor, "-"), t.State}, only(verbose, number(t.Epoch), number(t.AssignmentEpoch)), []any{len(t.Members)})...)
}

func (t *told) tellMembers(w *tabwriter.Writer, verbose bool) {
	named := slices.ContainsFunc(t.Members, func(m toldMember) bool { return m.Instance != nil })
	mixed := verbose && t.speaks(true) && t.speaks(false)
	row(w, slices.Concat([]any{"GROUP", "CONSUMER-ID"}, only(named, "GROUP-INSTANCE-ID"), []any{"HOST", "CLIENT-ID", "#PARTITIONS"},
		only(verbose, "CURRENT-EPOCH", "CURRENT-ASSIGNMENT", "TARGET-EPOCH", "TARGET-ASSIGNMENT"), only(mixed, "UPGRADED"))...)
	for _, m := range t.Members {
		row(w, slices.Concat([]any{t.Group, m.Member}, only(named, *cmp.Or(m.Instance, new(""))), []any{m.Host, cmp.Or(m.Client, "-"), len(m.Assigned)},
			only(verbose, number(m.Epoch), partitions(m.Assigned), number(t.AssignmentEpoch), partitions(m.Target)), only(mixed, !*cmp.Or(m.Classic, new(true))))...)
	}
}

// speaks reports whether a member speaks the classic protocol, or the newer one.
func (t *told) speaks(classic bool) bool {
	return slices.ContainsFunc(t.Members, func(m toldMember) bool { return m.Classic != nil && *m.Classic == classic })
}

// partitions writes names such as orders-0 and orders-1 as orders:0,1, with a semicolon between
// topics.
func partitions(names []string) string {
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

func (t *told) tellOffsets(w *tabwriter.Writer, verbose bool) {
	row(w, slices.Concat([]any{"GROUP", "TOPIC", "PARTITION"}, only(verbose, "LEADER-EPOCH"), []any{"CURRENT-OFFSET", "LOG-END-OFFSET", "LAG", "CONSUMER-ID", "HOST", "CLIENT-ID"})...)
	for _, p := range t.Lag {
		host, name := "-", "-"
		for _, m := range t.Members {
			if m.Member == p.Member {
				host, name = m.Host, cmp.Or(m.Client, "-")
			}
		}
		if p.Committed == nil {
			p.Lag = nil // so Kafka tells it
		}
		row(w, slices.Concat([]any{t.Group, p.Topic, p.Partition}, only(verbose, number(p.Epoch)), []any{number(p.Committed), number(p.End), number(p.Lag), cmp.Or(p.Member, "-"), host, name})...)
	}
}

func number[N int32 | int64](n *N) string {
	if n == nil {
		return "-"
	}
	return fmt.Sprint(*n)
}
