package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/javaprops"
)

// configsOptions holds the kafka-configs flags.
type configsOptions struct {
	describe, alter, all bool
	// Entity types and names in command-line order. An empty name selects the default entity. A
	// type without a name selects all entities of that type.
	kinds, names []string
	add, file    string
	remove       []string
}

// entityType describes a type of configurable entity.
type entityType struct {
	kind     string // value of --entity-type
	resource kmsg.ConfigResourceType
	source   kmsg.ConfigSource // source of explicitly set values
	quota    string            // quota entity type; empty for config resources
}

// entityTypes is in the order in which Kafka's script processes the shorthand flags.
var entityTypes = []entityType{
	{kind: "topics", resource: kmsg.ConfigResourceTypeTopic, source: kmsg.ConfigSourceDynamicTopicConfig},
	{kind: "clients", quota: "client-id"},
	{kind: "users", quota: "user"},
	{kind: "brokers", resource: kmsg.ConfigResourceTypeBroker, source: kmsg.ConfigSourceDynamicBrokerConfig},
	{kind: "broker-loggers", resource: kmsg.ConfigResourceTypeBrokerLogger},
	{kind: "ips", quota: "ip"},
	{
		kind:     "client-metrics",
		resource: kmsg.ConfigResourceTypeClientMetrics,
		source:   kmsg.ConfigSourceClientMetricsConfig,
	},
	{kind: "groups", resource: kmsg.ConfigResourceTypeGroupConfig, source: kmsg.ConfigSourceGroupConfig},
}

// findEntityType returns the named entity type, or nil if it is unknown.
func findEntityType(kind string) *entityType {
	if at := slices.IndexFunc(entityTypes, func(e entityType) bool { return e.kind == kind }); at >= 0 {
		return &entityTypes[at]
	}
	return nil
}

// hasDefault reports whether the type supports --entity-default.
func (e *entityType) hasDefault() bool { return e.quota != "" || e.kind == "brokers" }

// flagName returns the type's shorthand flag, such as "topic".
func (e *entityType) flagName() string {
	if e.kind == "client-metrics" {
		return e.kind
	}
	return strings.TrimSuffix(e.kind, "s")
}

func newConfigsCommand(s *script) *cobra.Command {
	o := &configsOptions{}
	c := &cobra.Command{
		Use: "kafka-configs", Short: "Manage settings, quotas and passwords (compatible with kafka-configs.sh)",
		Long: "Describe or alter topic, broker and group settings; user, client and IP quotas; and " +
			"SCRAM credentials.",
		Example: `  troupe kafka-configs --describe --entity-type topics --entity-name orders
  troupe kafka-configs --alter --topic orders --add-config retention.ms=3600000
  troupe kafka-configs --alter --entity-type users --entity-name alice --add-config 'SCRAM-SHA-512=[password=secret]'
  troupe kafka-configs --alter --entity-type clients --entity-default --add-config producer_byte_rate=1048576`,
	}

	f := c.Flags()
	f.BoolVar(&o.describe, "describe", false, "print settings")
	f.BoolVar(&o.alter, "alter", false, "change settings")
	requireOneAction(c, "describe", "alter")
	f.StringArrayVar(&o.kinds, "entity-type", nil,
		"topics, brokers, broker-loggers, groups, users, clients, ips or client-metrics; users and clients may be given together")
	f.Func("entity-name", "entity `name` or broker ID", func(name string) error {
		o.names = append(o.names, name)
		return nil
	})
	f.BoolFunc("entity-default", "select the default entity for users, clients, ips or brokers", func(string) error {
		o.names = append(o.names, "")
		return nil
	})
	addShorthandFlags(f)
	f.BoolVar(&o.all, "all", false, "with --describe, include default values")
	f.StringVar(&o.add, "add-config", "", "name=value,name=[value,value]")
	f.StringVar(&o.file, "add-config-file", "", "properties file containing the settings to apply")
	c.MarkFlagsMutuallyExclusive("add-config", "add-config-file")
	f.StringSliceVar(&o.remove, "delete-config", nil, "settings to reset to their defaults")

	c.RunE = func(c *cobra.Command, args []string) error {
		if err := errors.Join(o.applyShorthandFlags(c.Flags()), o.validate()); err != nil {
			return cli.UsageError(err)
		}
		return s.withSession(o.run)(c, args)
	}
	return c
}

// addShorthandFlags registers flags such as --topic that specify both entity type and name.
func addShorthandFlags(f *pflag.FlagSet) {
	for _, e := range entityTypes {
		f.String(e.flagName(), "", "the same as --entity-type "+e.kind+" --entity-name")
	}
	for _, e := range entityTypes {
		if e.hasDefault() {
			f.Bool(e.flagName()+"-defaults", false, "the same as --entity-type "+e.kind+" --entity-default")
		}
	}
}

// applyShorthandFlags converts the shorthand flags to entity types and names.
func (o *configsOptions) applyShorthandFlags(f *pflag.FlagSet) error {
	var kinds, names []string
	for _, e := range entityTypes {
		if name, _ := f.GetString(e.flagName()); name != "" { // the flag is always registered
			kinds = append(kinds, e.kind)
			names = append(names, name)
		}
	}
	for _, e := range entityTypes {
		if every, _ := f.GetBool(e.flagName() + "-defaults"); every { // false for unregistered flags
			kinds = append(kinds, e.kind)
			names = append(names, "")
		}
	}

	switch {
	case kinds == nil:
		return nil
	case len(o.kinds)+len(o.names) > 0:
		return errors.New("use either --entity-type with --entity-name or a shorthand flag such as --topic, not both")
	}

	o.kinds = kinds
	o.names = names
	return nil
}

// validate checks the entity selection and the action's required flags.
func (o *configsOptions) validate() error {
	for _, kind := range o.kinds {
		if findEntityType(kind) == nil {
			return fmt.Errorf("--entity-type: unknown type %q", kind)
		}
	}

	usersAndClients := len(o.kinds) == 2 && slices.Contains(o.kinds, "users") && slices.Contains(o.kinds, "clients")
	switch {
	case len(o.kinds) == 0:
		return errors.New("--entity-type is required")
	case len(o.kinds) > 1 && !usersAndClients:
		return errors.New("--entity-type: only users and clients can be given together, each once")
	case len(o.names) > len(o.kinds), o.alter && len(o.names) < len(o.kinds):
		return errors.New("--entity-name or --entity-default is required once for each --entity-type")
	case o.alter && o.add == "" && o.file == "" && len(o.remove) == 0:
		return errors.New("--alter requires --add-config, --add-config-file or --delete-config")
	}
	return o.checkName()
}

// checkName validates the first entity name for its type.
func (o *configsOptions) checkName() error {
	e := findEntityType(o.kinds[0])
	switch {
	case len(o.names) == 0 && e.kind == "broker-loggers":
		return errors.New("broker-loggers requires --entity-name with a broker ID")
	case len(o.names) == 0, o.names[0] == "" && e.hasDefault():
		return nil
	case o.names[0] == "":
		return fmt.Errorf("--entity-default is not supported for %s", e.kind)
	case strings.HasPrefix(e.kind, "broker"):
		if _, err := strconv.ParseInt(o.names[0], 10, 32); err != nil {
			return fmt.Errorf("--entity-name: invalid broker ID %q", o.names[0])
		}
	}
	return nil
}

func (o *configsOptions) run(ctx context.Context, r *session) error {
	entity := findEntityType(o.kinds[0])
	if o.describe && entity.quota != "" {
		return o.describeClientConfigs(ctx, r)
	}
	if o.describe {
		return o.describeResources(ctx, r, entity)
	}

	changes, err := o.parseChanges()
	if err != nil {
		return cli.UsageError(err)
	}

	if entity.quota != "" {
		err = o.alterClientConfigs(ctx, r, changes)
	} else {
		err = o.alterResource(ctx, r, entity, changes)
	}
	if err != nil {
		return err
	}

	if o.names[0] == "" {
		r.print("Completed updating default config for %s in the cluster.\n", entity.kind)
	} else {
		r.print("Completed updating config for %s %s.\n", strings.TrimSuffix(entity.kind, "s"), o.names[0])
	}
	return nil
}

// parseChanges returns the set and delete operations specified by the flags.
func (o *configsOptions) parseChanges() (all []kadm.AlterConfig, err error) {
	if o.file != "" {
		values, err := javaprops.ReadFile(o.file)
		if err != nil {
			return nil, fmt.Errorf("--add-config-file: %w", err)
		}
		for _, name := range slices.Sorted(maps.Keys(values)) {
			all = append(all, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: new(values[name])})
		}
	} else if all, err = parseAddConfig(o.add); err != nil {
		return nil, err
	}

	for _, name := range o.remove {
		all = append(all, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: strings.TrimSpace(name)})
	}
	return all, nil
}

// parseAddConfig parses name=value,name=[value,value].
func parseAddConfig(text string) (all []kadm.AlterConfig, err error) {
	for text != "" {
		name, rest, ok := strings.Cut(text, "=")
		name = strings.TrimSpace(name)
		if !ok || name == "" {
			return nil, fmt.Errorf("--add-config: %q is not name=value", text)
		}

		var value string
		if list, ok := strings.CutPrefix(rest, "["); ok {
			if value, rest, ok = strings.Cut(list, "]"); !ok {
				return nil, fmt.Errorf("--add-config: missing ] in the value of %s", name)
			}
			rest = strings.TrimPrefix(rest, ",")
		} else {
			value, rest, _ = strings.Cut(rest, ",")
		}

		all = append(all, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value})
		text = rest
	}
	return all, nil
}

// checkDeletedKeysExist rejects the deletion of unset keys, as Kafka's script does.
func checkDeletedKeysExist(changes []kadm.AlterConfig, has func(name string) bool) error {
	var missing []string
	for _, c := range changes {
		if c.Op == kadm.DeleteConfig && !has(c.Name) {
			missing = append(missing, c.Name)
		}
	}

	if missing == nil {
		return nil
	}
	return cli.Failf("Invalid config(s): %s (not set on this entity)", cli.Sanitize(strings.Join(missing, ",")))
}
