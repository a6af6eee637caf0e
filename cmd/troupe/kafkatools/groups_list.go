package kafkatools

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// filter is a flag that stands alone, or says which groups are meant.
type filter struct {
	given bool
	only  []string // in lower case; nil: all
}

// String implements pflag.Value.
func (f *filter) String() string { return strings.Join(f.only, ",") }

// Type implements pflag.Value. The help shows a value for all others.
func (f *filter) Type() string { return "bool" }

// Set implements pflag.Value.
func (f *filter) Set(value string) error {
	f.given = true
	if value == alone {
		return nil
	}
	f.only = nil
	for word := range strings.SplitSeq(strings.ToLower(value), ",") {
		f.only = append(f.only, strings.TrimSpace(word))
	}
	return nil
}

// alone is what pflag sets if a flag has no value.
const alone = "true"

func (f *filter) flag(flags *pflag.FlagSet, name, usage string) {
	flags.VarPF(f, name, "", usage).NoOptDefVal = alone
}

func (f *filter) passes(value string) bool {
	return f.only == nil || slices.Contains(f.only, strings.ToLower(value))
}

// states and kinds are what groups of consumers can be; no word is both.
var (
	states = []string{"preparingrebalance", "completingrebalance", "stable", "dead", "empty", "assigning", "reconciling"}
	kinds  = []string{"classic", "consumer", "share", "streams"}
)

// words takes what stands alone. Kafka's script has the value of --state and --type there, behind
// a blank, which a flag that may stand alone does not read here.
func (g *groupsRun) words(_ *cobra.Command, all []string) error {
	for _, word := range all {
		f := &g.state
		if first, _, _ := strings.Cut(strings.ToLower(word), ","); slices.Contains(kinds, first) {
			f = &g.kind
		}
		if !f.given || f.only != nil {
			return fmt.Errorf("%q belongs to no flag", word)
		}
		if err := f.Set(word); err != nil {
			return err
		}
	}
	return nil
}

// check refuses flags that would have no effect.
func (g *groupsRun) check() error {
	for _, f := range []struct {
		name string
		of   *filter
		all  []string
	}{{"state", &g.state, states}, {"type", &g.kind, kinds}} {
		for _, word := range f.of.only {
			if !slices.Contains(f.all, word) {
				return fmt.Errorf("--%s: %q is none of %s", f.name, word, strings.Join(f.all, ", "))
			}
		}
	}
	switch {
	case !g.describe && (g.members || g.offsets || g.verbose):
		return errors.New("--members, --offsets and --verbose belong to --describe")
	case !g.list && g.kind.given, !g.list && !g.describe && g.state.given:
		return errors.New("--type belongs to --list, and --state to --list and --describe")
	case !g.list && g.state.only != nil:
		return errors.New("--describe --state takes no value")
	}
	return nil
}

// listed is a group in a list.
type listed struct {
	Group    string `json:"Group"`
	State    string `json:"State"`
	Type     string `json:"Type"`
	Protocol string `json:"protocol_type"`
}

// consumes reports whether it is a group of consumers: the script knows no others.
func (l listed) consumes() bool { return l.Protocol == "" || l.Protocol == "consumer" }

// listed are the names of all groups, which are printed if that is what is asked for.
func (g *groupsRun) listed(c *cobra.Command) (names []string, err error) {
	var all []listed
	err = g.own(c, &all, "group", "list", "--")
	w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
	if g.list && (g.state.given || g.kind.given) {
		row(w, g.cells("GROUP", "TYPE", "STATE")...)
	}
	for _, one := range all {
		if !one.consumes() || !g.state.passes(one.State) || !g.kind.passes(one.Type) {
			continue
		}
		names = append(names, one.Group)
		if g.list {
			row(w, g.cells(one.Group, capital(one.Type), one.State)...)
		}
	}
	return names, errors.Join(err, w.Flush())
}

// cells are those of a line that the flags ask for.
func (g *groupsRun) cells(group, kind, state string) []any {
	all := []any{group}
	if g.kind.given {
		all = append(all, kind)
	}
	if g.state.given {
		all = append(all, state)
	}
	return all
}

// capital is a type as the script writes it; a cluster that tells none is older than the others.
func capital(kind string) string {
	if kind == "" {
		return "Unknown"
	}
	return strings.ToUpper(kind[:1]) + strings.ToLower(kind[1:])
}
