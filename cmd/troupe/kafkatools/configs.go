package kafkatools

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/magiconair/properties"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// configsRun is what the flags of kafka-configs say.
type configsRun struct {
	describe, alter, all bool
	// Whose settings, in the order of the command line. A name that is "" stands for all that have
	// no settings of their own; there may be fewer names than kinds, which are then all of a kind.
	kinds, names []string
	add, file    string
	remove       []string
}

// entity is a kind of what has settings.
type entity struct {
	kind     string // as --entity-type names it
	resource kmsg.ConfigResourceType
	source   kmsg.ConfigSource // of the settings that were given to it
	quota    string            // what quotas call it, if that is what is set for it
}

// entities are in the order in which Kafka's script takes their own flags.
var entities = []entity{
	{kind: "topics", resource: kmsg.ConfigResourceTypeTopic, source: kmsg.ConfigSourceDynamicTopicConfig},
	{kind: "clients", quota: "client-id"},
	{kind: "users", quota: "user"},
	{kind: "brokers", resource: kmsg.ConfigResourceTypeBroker, source: kmsg.ConfigSourceDynamicBrokerConfig},
	{kind: "broker-loggers", resource: kmsg.ConfigResourceTypeBrokerLogger},
	{kind: "ips", quota: "ip"},
	{kind: "client-metrics", resource: kmsg.ConfigResourceTypeClientMetrics, source: kmsg.ConfigSourceClientMetricsConfig},
	{kind: "groups", resource: kmsg.ConfigResourceTypeGroupConfig, source: kmsg.ConfigSourceGroupConfig},
}

// entityOf returns the entity of a kind; nil if there is none.
func entityOf(kind string) *entity {
	if at := slices.IndexFunc(entities, func(e entity) bool { return e.kind == kind }); at >= 0 {
		return &entities[at]
	}
	return nil
}

// hasDefault reports whether something can be set for all that have no settings of their own.
func (e *entity) hasDefault() bool { return e.quota != "" || e.kind == "brokers" }

// flag is the flag that names one of the kind.
func (e *entity) flag() string {
	if e.kind == "client-metrics" {
		return e.kind
	}
	return strings.TrimSuffix(e.kind, "s")
}

func configs(s *script) *cobra.Command {
	o := &configsRun{}
	c := &cobra.Command{
		Use: "kafka-configs", Short: "Kafka's script for settings, quotas and passwords",
		Long: "Shows and changes settings of topics, brokers and groups, quotas of users, clients and addresses, and passwords of users (SCRAM).",
		Example: `  troupe kafka-configs --describe --entity-type topics --entity-name orders
  troupe kafka-configs --alter --topic orders --add-config retention.ms=3600000
  troupe kafka-configs --alter --entity-type users --entity-name alice --add-config 'SCRAM-SHA-512=[password=secret]'
  troupe kafka-configs --alter --entity-type clients --entity-default --add-config producer_byte_rate=1048576`,
	}
	f := c.Flags()
	f.BoolVar(&o.describe, "describe", false, "print settings")
	f.BoolVar(&o.alter, "alter", false, "change settings")
	actions(c, "describe", "alter")
	f.StringArrayVar(&o.kinds, "entity-type", nil, "topics, brokers, broker-loggers, groups, users, clients, ips or client-metrics; users and clients may be given together")
	f.Func("entity-name", "`name` of a topic, a group, a user, …, or the id of a broker", func(name string) error {
		o.names = append(o.names, name)
		return nil
	})
	f.BoolFunc("entity-default", "what counts for all users, clients, ips or brokers that have no setting of their own", func(string) error {
		o.names = append(o.names, "")
		return nil
	})
	shortFlags(f)
	f.BoolVar(&o.all, "all", false, "--describe: also settings that nobody has set")
	f.StringVar(&o.add, "add-config", "", "name=value,name=[value,value]")
	f.StringVar(&o.file, "add-config-file", "", "a properties file with what to set")
	c.MarkFlagsMutuallyExclusive("add-config", "add-config-file")
	f.StringSliceVar(&o.remove, "delete-config", nil, "names, whose defaults count again")
	c.RunE = func(c *cobra.Command, args []string) error {
		if err := errors.Join(o.take(c.Flags()), o.check()); err != nil {
			return cli.UsageError(err)
		}
		return s.ask(o.run)(c, args)
	}
	return c
}

// shortFlags are those that say kind and name at once.
func shortFlags(f *pflag.FlagSet) {
	for _, e := range entities {
		f.String(e.flag(), "", "the same as --entity-type "+e.kind+" --entity-name")
	}
	for _, e := range entities {
		if e.hasDefault() {
			f.Bool(e.flag()+"-defaults", false, "the same as --entity-type "+e.kind+" --entity-default")
		}
	}
}

// take reads the short flags, in place of the long ones.
func (o *configsRun) take(f *pflag.FlagSet) error {
	var kinds, names []string
	for _, e := range entities {
		if name, _ := f.GetString(e.flag()); name != "" { // the flag is there
			kinds, names = append(kinds, e.kind), append(names, name)
		}
	}
	for _, e := range entities {
		if every, _ := f.GetBool(e.flag() + "-defaults"); every { // false where there is no such flag
			kinds, names = append(kinds, e.kind), append(names, "")
		}
	}
	switch {
	case kinds == nil:
		return nil
	case len(o.kinds)+len(o.names) > 0:
		return errors.New("say whose settings by --entity-type and --entity-name, or by a flag of the kind: not by both")
	}
	o.kinds, o.names = kinds, names
	return nil
}

// check tells what is wrong with whose settings are meant, and what is to be done with them.
func (o *configsRun) check() error {
	for _, kind := range o.kinds {
		if entityOf(kind) == nil {
			return fmt.Errorf("--entity-type: there is no %q", kind)
		}
	}
	pair := len(o.kinds) == 2 && slices.Contains(o.kinds, "users") && slices.Contains(o.kinds, "clients")
	switch {
	case len(o.kinds) == 0:
		return errors.New("--entity-type is needed")
	case len(o.kinds) > 1 && !pair:
		return errors.New("--entity-type: only users and clients can be given together, each once")
	case len(o.names) > len(o.kinds), o.alter && len(o.names) < len(o.kinds):
		return errors.New("--entity-name or --entity-default is needed once for each --entity-type")
	case o.alter && o.add == "" && o.file == "" && len(o.remove) == 0:
		return errors.New("say what: --add-config, --add-config-file or --delete-config")
	}
	return o.checkName()
}

// checkName tells what is wrong with a name by itself.
func (o *configsRun) checkName() error {
	e := entityOf(o.kinds[0])
	switch {
	case len(o.names) == 0 && e.kind == "broker-loggers":
		return errors.New("--entity-name is needed: the id of a broker")
	case len(o.names) == 0, o.names[0] == "" && e.hasDefault():
		return nil
	case o.names[0] == "":
		return fmt.Errorf("--entity-default: there is none for %s", e.kind)
	case strings.HasPrefix(e.kind, "broker"):
		if _, err := strconv.ParseInt(o.names[0], 10, 32); err != nil {
			return fmt.Errorf("--entity-name: %q is no broker's id", o.names[0])
		}
	}
	return nil
}

func (o *configsRun) run(ctx context.Context, r *run) error {
	of := entityOf(o.kinds[0])
	if o.describe && of.quota != "" {
		return o.tellClients(ctx, r)
	}
	if o.describe {
		return o.tell(ctx, r, of)
	}
	changes, err := o.changes()
	if err != nil {
		return cli.UsageError(err)
	}
	if of.quota != "" {
		err = o.changeClients(ctx, r, changes)
	} else {
		err = o.change(ctx, r, of, changes)
	}
	if err != nil {
		return err
	}
	if o.names[0] == "" {
		r.print("Completed updating default config for %s in the cluster.\n", of.kind)
	} else {
		r.print("Completed updating config for %s %s.\n", strings.TrimSuffix(of.kind, "s"), o.names[0])
	}
	return nil
}

// changes are what is to be set and taken away.
func (o *configsRun) changes() (all []kadm.AlterConfig, err error) {
	if o.file != "" {
		p, err := (&properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}).LoadFile(o.file)
		if err != nil {
			return nil, fmt.Errorf("--add-config-file: %w", err)
		}
		for _, name := range p.Keys() {
			all = append(all, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: new(p.GetString(name, ""))})
		}
	} else if all, err = added(o.add); err != nil {
		return nil, err
	}
	for _, name := range o.remove {
		all = append(all, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: strings.TrimSpace(name)})
	}
	return all, nil
}

// added reads name=value,name=[value,value].
func added(text string) (all []kadm.AlterConfig, err error) {
	for text != "" {
		name, rest, ok := strings.Cut(text, "=")
		if name = strings.TrimSpace(name); !ok || name == "" {
			return nil, fmt.Errorf("--add-config: %q is not name=value", text)
		}
		var v string
		if list, ok := strings.CutPrefix(rest, "["); ok {
			if v, rest, ok = strings.Cut(list, "]"); !ok {
				return nil, fmt.Errorf("--add-config: the list of %s has no end", name)
			}
			rest = strings.TrimPrefix(rest, ",")
		} else {
			v, rest, _ = strings.Cut(rest, ",")
		}
		all, text = append(all, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &v}), rest
	}
	return all, nil
}

// absent is an error if something is to be taken away that is not there, as Kafka's script has it.
func absent(changes []kadm.AlterConfig, has func(name string) bool) error {
	var missing []string
	for _, c := range changes {
		if c.Op == kadm.DeleteConfig && !has(c.Name) {
			missing = append(missing, c.Name)
		}
	}
	if missing == nil {
		return nil
	}
	return cli.Failf("Invalid config(s): %s (nobody has set that here)", cli.Sanitize(strings.Join(missing, ",")))
}
