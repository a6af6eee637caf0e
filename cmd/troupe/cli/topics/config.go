package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// ConfigCommand returns `troupe config`.
func ConfigCommand(t *cli.Tool) *cobra.Command {
	c := &cobra.Command{
		Use: "config", Aliases: []string{"configs"}, Short: "Manage dynamic topic, broker and group configuration",
		Long: "Show and change the settings of topics, brokers, groups and client metrics " +
			"subscriptions in a running cluster.\n" +
			"To see a node's static configuration, run `troupe server --check-config`.",
		Example: `  troupe config describe topic orders
  troupe config describe broker 1 --defaults
  troupe config alter broker all --set log.retention.ms=1d --yes
  troupe config alter group orders --set share.delivery.count.limit=3
  troupe config alter client-metrics producers --set metrics=org.apache.kafka.producer. --set interval.ms=60000`,
	}
	c.AddCommand(configDescribeCommand(t), configAlterCommand(t))
	return c
}

// resourceTypeNames lists the configurable resource types by their command-line names.
var resourceTypeNames = []string{"topic", "broker", "group", "client-metrics"}

var resourceTypes = map[string]kmsg.ConfigResourceType{
	"topic":          kmsg.ConfigResourceTypeTopic,
	"broker":         kmsg.ConfigResourceTypeBroker,
	"group":          kmsg.ConfigResourceTypeGroupConfig,
	"client-metrics": kmsg.ConfigResourceTypeClientMetrics,
}

func unknownResourceTypeError(word string) error {
	return cli.Usagef("resource type must be topic, broker, group or client-metrics, got %q", word)
}

type configRow struct {
	Name   string  `json:"name"`
	Value  *string `json:"value"` // nil for sensitive or unset values
	Source string  `json:"source"`
}

// configRows returns the settings sorted by name. Default values are included only if defaults is
// true.
func configRows(all []kadm.Config, defaults bool) []configRow {
	rows := []configRow{}
	for _, c := range all {
		if !defaults && c.Source == kmsg.ConfigSourceDefaultConfig {
			continue
		}
		rows = append(rows, configRow{
			Name:   c.Key,
			Value:  c.Value,
			Source: strings.ToLower(strings.TrimSuffix(c.Source.String(), "_CONFIG")),
		})
	}
	slices.SortFunc(rows, func(a, b configRow) int { return cmp.Compare(a.Name, b.Name) })
	return rows
}

// parseBrokerIDs parses broker IDs. It returns nil for "all", which selects the cluster-wide
// defaults.
func parseBrokerIDs(args []string) (ids []int32, err error) {
	for _, a := range args {
		if a == "all" {
			if len(args) > 1 {
				return nil, errors.New("\"all\" cannot be combined with broker IDs")
			}
			return nil, nil
		}
		id, err := strconv.ParseInt(a, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("invalid broker ID %q: expected a number or all", a)
		}
		ids = append(ids, int32(id))
	}
	return ids, nil
}

type resourceConfigs struct {
	Name    string      `json:"name"`
	Configs []configRow `json:"configs"`
}

func configDescribeCommand(t *cli.Tool) *cobra.Command {
	var defaults bool
	c := &cobra.Command{
		Use:     "describe topic|broker|group|client-metrics NAME…",
		Aliases: []string{"get", "list", "ls"},
		Short:   "Show explicitly configured settings, or all settings with --defaults",
		Long: "Show the settings of the named resources. For client-metrics, omit the name to list " +
			"all subscriptions.",
		Args: func(c *cobra.Command, args []string) error {
			if wantsAllSubscriptions(args) {
				return nil
			}
			return cobra.MinimumNArgs(2)(c, args)
		},
		ValidArgs: resourceTypeNames,
		Example:   "  troupe config describe topic orders\n  troupe config describe broker all      # cluster-wide defaults\n  troupe config describe broker 1 --defaults\n  troupe config list client-metrics      # all subscriptions",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			found, err := describeConfigs(ctx, s, args[0], args[1:])
			if err != nil {
				return err
			}

			var all []resourceConfigs
			var failed []cli.Result
			for _, r := range found {
				name := cmp.Or(r.Name, "all")
				if r.Err != nil {
					failed = append(failed, cli.NewResult(name, "", r.Err, r.ErrMessage))
				} else {
					all = append(all, resourceConfigs{Name: name, Configs: configRows(r.Configs, defaults)})
				}
			}
			return errors.Join(printConfigs(s, all, len(all) > 1 || wantsAllSubscriptions(args)),
				cli.JoinFailures(failed))
		}),
	}

	c.Flags().BoolVar(&defaults, "defaults", false, "include settings that use their default value")
	return c
}

// wantsAllSubscriptions reports whether args select client-metrics without a name. The other
// resource types have their own list commands.
func wantsAllSubscriptions(args []string) bool { return slices.Equal(args, []string{"client-metrics"}) }

func printConfigs(s *cli.Session, all []resourceConfigs, withNames bool) error {
	if s.JSON {
		return s.PrintRows(all)
	}
	for i, resource := range all {
		if withNames {
			fmt.Fprintf(s.Out, "%s%s\n", cli.IfElse(i > 0, "\n", ""), cli.Sanitize(resource.Name))
		}
		if err := s.PrintRows(resource.Configs); err != nil {
			return err
		}
	}
	return nil
}

func describeConfigs(ctx context.Context, s *cli.Session, kind string, names []string) (kadm.ResourceConfigs, error) {
	switch kind {
	case "broker":
		ids, err := parseBrokerIDs(names)
		if err != nil {
			return nil, cli.UsageError(err)
		}
		return s.Admin.DescribeBrokerConfigs(ctx, ids...)
	case "client-metrics":
		if len(names) == 0 {
			return describeSubscriptions(ctx, s)
		}
	}
	if resourceType, known := resourceTypes[kind]; known {
		return s.Admin.DescribeConfigs(ctx, resourceType, names...)
	}
	return nil, unknownResourceTypeError(kind)
}

// describeSubscriptions returns the settings of all client metrics subscriptions, sorted by name.
func describeSubscriptions(ctx context.Context, s *cli.Session) (kadm.ResourceConfigs, error) {
	// Before Kafka 4.1, the request has no type filter and lists only subscriptions.
	listed, err := s.Admin.ListConfigResources(ctx, kmsg.ConfigResourceTypeClientMetrics)
	err = cmp.Or(err, listed.Err)
	if err != nil {
		return nil, err
	}
	if len(listed.Resources) == 0 {
		s.Notef("no subscriptions found: create one with `troupe config alter client-metrics NAME --set metrics=…`")
		return nil, nil
	}

	var names []string
	for _, r := range listed.Resources {
		names = append(names, r.Name)
	}
	all, err := s.Admin.DescribeConfigs(ctx, kmsg.ConfigResourceTypeClientMetrics, names...)
	slices.SortFunc(all, func(a, b kadm.ResourceConfig) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

func configAlterCommand(t *cli.Tool) *cobra.Command {
	var f alterFlags
	c := &cobra.Command{
		Use:       "alter topic|broker|group|client-metrics NAME…",
		Aliases:   []string{"set"},
		Short:     "Update the specified settings of a resource",
		Args:      cobra.MinimumNArgs(2),
		ValidArgs: resourceTypeNames,
		Example: "  troupe config alter topic orders --set retention.ms=1h --yes\n" +
			"  troupe config alter broker all --unset log.retention.ms --dry-run",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			return f.run(ctx, s, args[0], args[1:])
		}),
	}
	f.addFlags(c)
	return c
}

// ConfigFlags holds the flags that describe incremental configuration changes.
type ConfigFlags struct {
	Set, Unset []string
	ifExists   bool
}

// AddFlags adds --set, --unset and --if-exists to c.
func (f *ConfigFlags) AddFlags(c *cobra.Command) {
	c.Flags().StringArrayVarP(&f.Set, "set", "s", nil,
		"setting to change, as name=value, with units such as 7d or 10GiB; "+
			"name+=value and name-=value add or remove a list item")
	c.Flags().StringArrayVar(&f.Unset, "unset", nil, "setting to reset to its default")
	cli.AddIfExistsFlag(c, &f.ifExists)
}

// Options returns the options for a request with the changes.
func (f *ConfigFlags) Options(dryRun bool) adminclient.AlterOptions {
	return adminclient.AlterOptions{ValidateOnly: dryRun, RemovalsMustMatch: !f.ifExists}
}

// ParseConfigChanges converts --set and --unset values to incremental operations, whose values
// have no units.
func ParseConfigChanges(set, unset []string) (all []kadm.AlterConfig, err error) {
	for _, pair := range set {
		name, value, ok := strings.Cut(pair, "=")
		if !ok || name == "" {
			return nil, cli.Usagef("%q is not name=value", pair)
		}
		if value, err = configdef.ConvertUnits(name, value); err != nil {
			return nil, cli.UsageError(err)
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

// alterFlags holds the flags of `topic alter` and `config alter`.
type alterFlags struct {
	changes  ConfigFlags
	approval cli.Approval
}

func (f *alterFlags) addFlags(c *cobra.Command) {
	f.changes.AddFlags(c)
	f.approval.AddConditionalFlags(c, "if records could be deleted")
}

// run alters the named resources. Changes that can delete records require approval.
func (f *alterFlags) run(ctx context.Context, s *cli.Session, kind string, names []string) error {
	all, err := ParseConfigChanges(f.changes.Set, f.changes.Unset)
	if err != nil {
		return err
	}

	if len(all) == 0 {
		return cli.Usagef("nothing to alter: specify --set name=value or --unset name")
	}
	if err := checkUnsetNames(ctx, s, kind, names, f.changes.Unset); err != nil {
		return err
	}
	NoteIneffectiveSettings(s, kind, all)

	// Only topics have a preview, which is also printed with --yes.
	a := f.approval
	var risks map[string][]string
	if a.PlanOnly() || kind == "topic" {
		if risks, err = findRetentionRisks(ctx, s, kind, names, all); err != nil {
			return err
		}
	}
	if len(risks) == 0 {
		a.AutoApprove()
	}

	options := f.changes.Options(a.PlanOnly())
	if kind == "topic" && (len(risks) > 0 || adminclient.ChangesProtection(all)) {
		err = alterTopicsWithPreview(ctx, s, names, all, risks, options)
	} else {
		for _, name := range slices.Sorted(maps.Keys(risks)) {
			noteRisks(s, name, risks[name])
		}
		if kind == "broker" && len(risks) > 0 {
			noteUnreadUnderDefaults(ctx, s, all)
		}
		err = alterResources(ctx, s, kind, names, all, options)
	}
	if err != nil || !a.PlanOnly() {
		return err
	}
	return a.FinishPlan()
}

// definitions looks up Troupe's settings, by resource type.
var definitions = map[string]func(name string) *configdef.Setting{
	"topic": configdef.Topic, "broker": configdef.Broker, "group": configdef.Group,
	"client-metrics": configdef.ClientMetrics,
}

// checkUnsetNames rejects a setting that neither Troupe nor any of the resources has. With
// --if-exists or on Kafka, brokers accept the removal of any name.
func checkUnsetNames(ctx context.Context, s *cli.Session, kind string, names, unset []string) error {
	lookup, known := definitions[kind]
	if !known {
		return unknownResourceTypeError(kind)
	}

	for _, setting := range unset {
		if lookup(setting) != nil {
			continue
		}
		resources, err := describeConfigs(ctx, s, kind, names)
		if err != nil {
			return err
		}

		// If a resource cannot be described, its alteration reports the cause.
		mayHaveSetting := func(r kadm.ResourceConfig) bool {
			return r.Err != nil || slices.ContainsFunc(r.Configs, func(c kadm.Config) bool { return c.Key == setting })
		}
		if !slices.ContainsFunc(resources, mayHaveSetting) {
			return cli.Usagef("--unset: unknown %s setting %q", kind, setting)
		}
	}
	return nil
}

// NoteIneffectiveSettings reports the settings that Troupe accepts only for compatibility. The note
// names Troupe, because the command also works with Kafka. kind must be a valid resource type.
func NoteIneffectiveSettings(s *cli.Session, kind string, changes []kadm.AlterConfig) {
	for _, c := range changes {
		if d := definitions[kind](c.Name); c.Value != nil && d != nil && d.Support == configdef.NotApplicable {
			s.Notef("%s has no effect on a Troupe cluster: %s", cli.Sanitize(c.Name),
				strings.TrimPrefix(d.Doc, "Has no effect: "))
		}
	}
}

// alterResources applies changes incrementally, preserving all other settings, and prints the
// results.
func alterResources(
	ctx context.Context, s *cli.Session, kind string, names []string, changes []kadm.AlterConfig,
	o adminclient.AlterOptions,
) error {
	if kind == "broker" {
		ids, err := parseBrokerIDs(names)
		if err != nil {
			return cli.UsageError(err)
		}
		names = make([]string, max(len(ids), 1)) // The empty name selects the cluster-wide defaults.
		for i, id := range ids {
			names[i] = strconv.Itoa(int(id))
		}
	}

	altered, err := s.Admin.AlterConfigs(ctx, o, changes, resourceTypes[kind], names...)
	if err != nil {
		return err
	}

	var results []cli.Result
	for _, r := range altered {
		results = append(results, cli.AlterResult(cmp.Or(r.Name, "all"), o.ValidateOnly, r.Err, r.ErrMessage))
	}
	return s.PrintResults(results)
}
