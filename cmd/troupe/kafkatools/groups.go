package kafkatools

import (
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// groupsRun is what the flags of kafka-consumer-groups say.
type groupsRun struct {
	*script
	list, describe, remove, reset bool
	forget                        bool
	groups                        []string
	every                         bool
	members, offsets, verbose     bool
	state, kind                   filter
	resetting
}

func consumerGroups(s *script) *cobra.Command { return (&groupsRun{script: s}).command() }

func (g *groupsRun) command() *cobra.Command {
	c := &cobra.Command{
		Use: "kafka-consumer-groups", Short: "Kafka's script for consumer groups", RunE: func(c *cobra.Command, _ []string) error { return g.run(c) },
		Example: "  troupe kafka-consumer-groups --describe --group billing\n  troupe kafka-consumer-groups --reset-offsets --group billing --topic orders --to-earliest --execute",
	}
	f := c.Flags()
	f.BoolVar(&g.list, "list", false, "print the names of groups")
	f.BoolVar(&g.describe, "describe", false, "print how far groups have read")
	f.BoolVar(&g.remove, "delete", false, "delete groups")
	f.BoolVar(&g.reset, "reset-offsets", false, "have a group read on from somewhere else: a plan until --execute")
	f.BoolVar(&g.forget, "delete-offsets", false, "forget how far a group has read a topic")
	actions(c, "list", "describe", "delete", "reset-offsets", "delete-offsets")
	f.StringArrayVar(&g.groups, "group", nil, "a group; may be given more than once")
	f.BoolVar(&g.every, "all-groups", false, "all groups")
	f.BoolVar(&g.offsets, "offsets", false, "--describe: how far each partition is read (default)")
	f.BoolVar(&g.members, "members", false, "--describe: who is in it")
	f.BoolVar(&g.verbose, "verbose", false, "--describe: also epochs, and what each member has and is to have")
	g.state.flag(f, "state", "--describe and --list: in which state it is; --list --state empty,stable: only those")
	g.kind.flag(f, "type", "--list: of which type it is; --list --type classic: only those")
	c.Args = g.words
	g.flags(f)
	c.MarkFlagsMutuallyExclusive(scenarios...)
	c.MarkFlagsMutuallyExclusive("execute", "dry-run")
	f.Int64Var(&g.timeout, "timeout", 0, "how many milliseconds the cluster may take to answer (default: 30000)")
	return c
}

func (g *groupsRun) run(c *cobra.Command) error {
	if err := g.check(); err != nil {
		return cli.UsageError(err)
	}
	if g.list || g.every {
		all, err := g.listed(c)
		if g.list || err != nil {
			return err
		}
		g.groups = all
	}
	switch {
	case len(g.groups) == 0 && g.every:
		return nil
	case len(g.groups) == 0:
		return cli.UsageError(errors.New("--group or --all-groups is needed"))
	case g.describe:
		return g.tell(c)
	case g.remove:
		if err := g.own(c, new([]any), append([]string{"group", "delete", "--yes", "--"}, g.groups...)...); err != nil {
			return err
		}
		fmt.Fprintf(c.OutOrStdout(), "Deletion of requested consumer groups ('%s') was successful.\n", cli.EscapeNonPrintable(strings.Join(g.groups, "', '")))
		return nil
	}
	if g.forget {
		return g.forgets(c)
	}
	return g.move(c)
}

// forgets takes away what groups have committed for topics.
func (g *groupsRun) forgets(c *cobra.Command) (err error) {
	if len(g.topics) == 0 {
		return cli.UsageError(errors.New("--topic is needed"))
	}
	w := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
	row(w, "TOPIC", "PARTITION", "STATUS")
	for _, name := range g.groups {
		var done []struct{ Name, Error string }
		err = errors.Join(err, g.own(c, &done, "group", "offset-delete", "--yes", "--topic", strings.Join(g.topics, ","), "--", name))
		for _, one := range done {
			at := strings.LastIndexByte(one.Name, '-')
			if one.Error == "" && at > 0 {
				row(w, one.Name[:at], one.Name[at+1:], "Successful")
			}
		}
	}
	return errors.Join(err, w.Flush())
}
