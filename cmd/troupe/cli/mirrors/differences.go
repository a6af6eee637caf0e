package mirrors

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func addAcceptFlag(c *cobra.Command, kinds *[]string) {
	c.Flags().StringSliceVar(kinds, "accept", nil,
		"kinds of differences that do not fail the command: "+strings.Join(diff.Acceptable, ", "))
}

// differenceSection returns the table of a comparison.
func differenceSection(all diff.List) cli.Section {
	rows := make([]struct {
		Effect  string `json:"effect"`
		Kind    string `json:"kind"`
		Subject string `json:"subject"`
		Detail  string `json:"detail"`
	}, len(all))
	for i, d := range all {
		r := &rows[i]
		r.Effect = cli.IfElse(d.Blocking, "blocking", cli.IfElse(d.Accepted, "accepted", "note"))
		r.Kind = d.Kind
		r.Subject = d.Subject
		r.Detail = d.Detail
	}
	return cli.Section{Name: "differences", Rows: rows}
}

// blockingError returns an error that names the first blocking difference and the kinds that can be
// accepted, or nil if no difference is blocking.
func blockingError(outcome string, all diff.List) error {
	blocking := all.Blocking()
	if len(blocking) == 0 {
		return nil
	}

	remedy := "resolve the blocking differences"
	kinds := slices.DeleteFunc(slices.Clone(diff.Acceptable), func(kind string) bool {
		return !slices.ContainsFunc(blocking, func(d diff.Difference) bool { return d.Kind == kind })
	})
	if len(kinds) > 0 {
		remedy += ", or review them and add --accept " + strings.Join(kinds, ",")
	}
	return fmt.Errorf("%s (%s): %s", outcome, cli.Sanitize(blocking[0].String()), remedy)
}

// canClear reports whether all blocking differences can disappear without the operator.
func canClear(all diff.List) bool {
	return !slices.ContainsFunc(all.Blocking(), func(d diff.Difference) bool {
		return d.Kind != diff.Incomplete && d.Kind != diff.ActiveGroups && d.Kind != diff.DeletedRecords &&
			d.Kind != diff.GroupOffsets
	})
}
