package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/groups"
)

// filterFlag is a flag with an optional comma-separated list of values to filter by.
type filterFlag struct {
	given bool
	only  []string // lowercase; nil matches all values
}

// String implements pflag.Value.
func (f *filterFlag) String() string { return strings.Join(f.only, ",") }

// Type implements pflag.Value. It returns "bool" so that help shows no required value.
func (f *filterFlag) Type() string { return "bool" }

// Set implements pflag.Value.
func (f *filterFlag) Set(value string) error {
	f.given = true
	if value == noValue {
		return nil
	}

	f.only = nil
	for word := range strings.SplitSeq(strings.ToLower(value), ",") {
		f.only = append(f.only, strings.TrimSpace(word))
	}
	return nil
}

// noValue is the value that pflag sets for a flag without an argument.
const noValue = "true"

func (f *filterFlag) register(flags *pflag.FlagSet, name, usage string) {
	flags.VarPF(f, name, "", usage).NoOptDefVal = noValue
}

func (f *filterFlag) matches(value string) bool {
	return f.only == nil || slices.Contains(f.only, strings.ToLower(value))
}

// Valid values of --state and --type. The lists are disjoint.
var (
	groupStates = []string{
		"preparingrebalance", "completingrebalance", "stable", "dead", "empty", "assigning", "reconciling",
	}
	groupTypes = []string{"classic", "consumer", "share", "streams"}
)

// parseFilterArgs assigns positional arguments to --state and --type. Kafka's script accepts a
// space before an optional flag value, but pflag does not.
func (g *groupsOptions) parseFilterArgs(_ *cobra.Command, all []string) error {
	for _, word := range all {
		f := &g.state
		if first, _, _ := strings.Cut(strings.ToLower(word), ","); slices.Contains(groupTypes, first) {
			f = &g.kind
		}
		if !f.given || f.only != nil {
			return fmt.Errorf("unexpected argument %q", word)
		}
		if err := f.Set(word); err != nil {
			return err
		}
	}
	return nil
}

// validate rejects unknown filter values and flags that do not apply to the action.
func (g *groupsOptions) validate() error {
	filters := []struct {
		name string
		of   *filterFlag
		all  []string
	}{
		{name: "state", of: &g.state, all: groupStates},
		{name: "type", of: &g.kind, all: groupTypes},
	}
	for _, f := range filters {
		for _, word := range f.of.only {
			if !slices.Contains(f.all, word) {
				return fmt.Errorf("--%s: invalid value %q: must be one of %s", f.name, word, strings.Join(f.all, ", "))
			}
		}
	}

	switch {
	case !g.describe && (g.members || g.offsets || g.verbose):
		return errors.New("--members, --offsets and --verbose require --describe")
	case !g.list && g.kind.given, !g.list && !g.describe && g.state.given:
		return errors.New("--type requires --list; --state requires --list or --describe")
	case !g.list && g.state.only != nil:
		return errors.New("--describe --state takes no value")
	}
	return nil
}

// isConsumerGroup reports whether l is a consumer group. The script ignores other groups.
func isConsumerGroup(l groups.Listing) bool { return l.Protocol == "" || l.Protocol == "consumer" }

// listGroups returns the names of matching consumer groups and, with --list, prints them.
func (g *groupsOptions) listGroups(c *cobra.Command) (names []string, err error) {
	var all []groups.Listing
	err = g.request(c, func(ctx context.Context, s *cli.Session) (err error) {
		all, err = groups.List(ctx, s, nil, nil)
		return err
	})

	w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
	if g.list && (g.state.given || g.kind.given) {
		printRow(w, g.listColumns("GROUP", "TYPE", "STATE")...)
	}
	for _, one := range all {
		if !isConsumerGroup(one) || !g.state.matches(one.State) || !g.kind.matches(one.Type) {
			continue
		}
		names = append(names, one.Group)
		if g.list {
			printRow(w, g.listColumns(one.Group, formatGroupType(one.Type), one.State)...)
		}
	}
	return names, errors.Join(err, w.Flush())
}

// listColumns returns the cells of a --list row for the enabled columns.
func (g *groupsOptions) listColumns(group, kind, state string) []any {
	all := []any{group}
	if g.kind.given {
		all = append(all, kind)
	}
	if g.state.given {
		all = append(all, state)
	}
	return all
}

// formatGroupType capitalizes a group type. Older clusters report no type, which prints as Unknown.
func formatGroupType(kind string) string {
	if kind == "" {
		return "Unknown"
	}
	return strings.ToUpper(kind[:1]) + strings.ToLower(kind[1:])
}
