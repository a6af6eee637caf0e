package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Config is the command for settings.
func Config(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "config", Aliases: []string{"configs"}, Short: "Settings of topics, brokers and groups in a running cluster",
		Long: "Shows and changes settings of topics, of brokers, of groups and of subscriptions to clients' metrics in a running cluster. What a node\nis started with is in its own file: `troupe server --check-config` shows it.",
		Example: `  troupe config describe topic orders
  troupe config describe broker 1 --defaults
  troupe config alter broker all --set log.retention.ms=86400000
  troupe config alter group orders --set share.delivery.count.limit=3
  troupe config alter client-metrics producers --set metrics=org.apache.kafka.producer. --set interval.ms=60000`,
	}
	c.AddCommand(configDescribe(t), configAlter(t))
	return c
}

// kinds are the words for what has settings.
var kinds = []string{"topic", "broker", "group", "client-metrics"}

func noKind(word string) error {
	return cli.Usagef("say topic, broker, group or client-metrics, not %q", word)
}

type configRow struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"` // nil if it is secret
	Source string  `json:"source"`
}

// configRows are settings by their names; without defaults only those that somebody has set.
func configRows(all []kadm.Config, defaults bool) []configRow {
	rows := []configRow{}
	for _, c := range all {
		if !defaults && c.Source == kmsg.ConfigSourceDefaultConfig {
			continue
		}
		rows = append(rows, configRow{c.Key, c.Value, strings.ToLower(strings.TrimSuffix(c.Source.String(), "_CONFIG"))})
	}
	slices.SortFunc(rows, func(a, b configRow) int { return cmp.Compare(a.Name, b.Name) })
	return rows
}

// brokerIDs reads ids of brokers; "all" is what counts for all that have no setting of their own.
func brokerIDs(args []string) (ids []int32, err error) {
	for _, a := range args {
		if a == "all" {
			if len(args) > 1 {
				return nil, errors.New("all brokers, or some: not both")
			}
			return nil, nil
		}
		id, err := strconv.ParseInt(a, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("%q is no broker's id: give a number, or all", a)
		}
		ids = append(ids, int32(id))
	}
	return ids, nil
}

type configured struct {
	Name    string      `json:"name"`
	Configs []configRow `json:"configs"`
}

func configDescribe(t *cli.Tool) *cobra.Command {
	var defaults bool
	c := &cobra.Command{
		Use: "describe topic|broker|group|client-metrics NAME…", Aliases: []string{"get", "list", "ls"}, Short: "Settings that were set, and with --defaults all others",
		Long: "Shows the settings of what is named. client-metrics without a name are all subscriptions to clients' metrics.",
		Args: func(c *cobra.Command, args []string) error {
			if allSubscriptions(args) {
				return nil
			}
			return cobra.MinimumNArgs(2)(c, args)
		},
		ValidArgs: kinds,
		Example:   "  troupe config describe topic orders\n  troupe config describe broker all      # what is set for the whole cluster\n  troupe config describe broker 1 --defaults\n  troupe config list client-metrics      # all subscriptions",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			found, err := configsOf(ctx, s, args[0], args[1:])
			if err != nil {
				return err
			}
			var all []configured
			var failed []cli.Result
			for _, r := range found {
				name := cmp.Or(r.Name, "all")
				if r.Err != nil {
					failed = append(failed, cli.NewResult(name, "", r.Err, r.ErrMessage))
				} else {
					all = append(all, configured{name, configRows(r.Configs, defaults)})
				}
			}
			return errors.Join(printConfigs(s, all, len(all) > 1 || allSubscriptions(args)), cli.JoinFailures(failed))
		}),
	}
	c.Flags().BoolVar(&defaults, "defaults", false, "also those that nobody has set")
	return c
}

// allSubscriptions reports whether arguments ask for subscriptions and name none. Topics, brokers
// and groups have a list of their own.
func allSubscriptions(args []string) bool { return slices.Equal(args, []string{"client-metrics"}) }

func printConfigs(s *cli.Session, all []configured, withNames bool) error {
	if s.JSON {
		return s.PrintRows(all)
	}
	for i, one := range all {
		if withNames {
			fmt.Fprintf(s.Out, "%s%s\n", cli.IfElse(i > 0, "\n", ""), cli.Sanitize(one.Name))
		}
		if err := s.PrintRows(one.Configs); err != nil {
			return err
		}
	}
	return nil
}

func configsOf(ctx context.Context, s *cli.Session, kind string, names []string) (kadm.ResourceConfigs, error) {
	switch kind {
	case "topic":
		return s.Admin.DescribeTopicConfigs(ctx, names...)
	case "broker":
		ids, err := brokerIDs(names)
		if err != nil {
			return nil, cli.UsageError(err)
		}
		return s.Admin.DescribeBrokerConfigs(ctx, ids...)
	case "client-metrics":
		if len(names) == 0 {
			return subscriptions(ctx, s)
		}
	}
	if of, known := namedKinds[kind]; known {
		return namedConfigs(ctx, s, of, names...)
	}
	return nil, noKind(kind)
}

func configAlter(t *cli.Tool) *cobra.Command {
	var f ConfigFlags
	c := &cobra.Command{
		Use: "alter topic|broker|group|client-metrics NAME…", Aliases: []string{"set"}, Short: "Change settings, and leave all others as they are",
		Args: cobra.MinimumNArgs(2), ValidArgs: kinds,
		Example: "  troupe config alter topic orders --set retention.ms=3600000\n  troupe config alter broker all --unset log.retention.ms",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			switch args[0] {
			case "topic":
				return alterConfigs(ctx, s, f, args[1:], s.Admin.AlterTopicConfigs, s.Admin.ValidateAlterTopicConfigs)
			case "broker":
				ids, err := brokerIDs(args[1:])
				if err != nil {
					return cli.UsageError(err)
				}
				return alterConfigs(ctx, s, f, ids, s.Admin.AlterBrokerConfigs, s.Admin.ValidateAlterBrokerConfigs)
			}
			if of, known := namedKinds[args[0]]; known {
				return alterConfigs(ctx, s, f, args[1:], alterNamed(s, of, false), alterNamed(s, of, true))
			}
			return noKind(args[0])
		}),
	}
	f.Flags(c)
	return c
}

// ConfigFlags are what is to change.
type ConfigFlags struct {
	Set, Unset []string
	Dry        bool
}

func (f *ConfigFlags) Flags(c *cobra.Command) {
	c.Flags().StringArrayVarP(&f.Set, "set", "s", nil, "name=value; name+=value and name-=value add to a list and take from it")
	c.Flags().StringArrayVar(&f.Unset, "unset", nil, "a name, whose default counts again")
	c.Flags().BoolVar(&f.Dry, "dry-run", false, "only ask the cluster whether it would")
}

// ConfigChanges reads what is to be set, and what to be forgotten.
func ConfigChanges(set, unset []string) (all []kadm.AlterConfig, err error) {
	for _, pair := range set {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			return nil, cli.Usagef("%q is not name=value", pair)
		}
		change := kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value}
		if n, ok := strings.CutSuffix(name, "+"); ok {
			change.Op, change.Name = kadm.AppendConfig, n
		} else if n, ok := strings.CutSuffix(name, "-"); ok {
			change.Op, change.Name = kadm.SubtractConfig, n
		}
		all = append(all, change)
	}
	for _, name := range unset {
		all = append(all, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: name})
	}
	return all, nil
}

// alterer is a method of kadm.Client that changes settings of resources.
type alterer[N any] func(context.Context, []kadm.AlterConfig, ...N) (kadm.AlterConfigsResponses, error)

// alterConfigs changes settings of some resources one by one: what others have set stays.
func alterConfigs[N any](ctx context.Context, s *cli.Session, changes ConfigFlags, names []N, alter, validate alterer[N]) error {
	all, err := ConfigChanges(changes.Set, changes.Unset)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return cli.Usagef("nothing to alter: give --set name=value or --unset name")
	}
	if changes.Dry {
		alter = validate
	}
	altered, err := alter(ctx, all, names...)
	if err != nil {
		return err
	}
	var done []cli.Result
	for _, r := range altered {
		done = append(done, cli.NewResult(cmp.Or(r.Name, "all"), cli.IfElse(changes.Dry, "would be altered", "altered"), r.Err, r.ErrMessage))
	}
	return s.PrintResults(done)
}
