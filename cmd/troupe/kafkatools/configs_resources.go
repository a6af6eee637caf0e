package kafkatools

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Settings of topics, brokers, loggers, groups and client metrics.

// tell prints the settings of one, or of all of a kind.
func (o *configsOptions) tell(ctx context.Context, r *run, of *entityType) (err error) {
	names := o.names
	if len(names) == 0 {
		if names, err = every(ctx, r, of); err != nil {
			return err
		}
	}
	for _, name := range names {
		all, err := set(ctx, r, of, name, o.all)
		if err != nil {
			return err
		}
		if name == "" {
			r.print("Default configs for %s in the cluster are:\n", of.kind)
		} else {
			r.print("%s configs for %s %s are:\n", cli.IfElse(o.all, "All", "Dynamic"), strings.TrimSuffix(of.kind, "s"), name)
		}
		for _, c := range all {
			r.print("  %s=%s sensitive=%t synonyms={%s}\n", c.Name, value(c.Value), c.IsSensitive, synonyms(c.ConfigSynonyms))
		}
	}
	return nil
}

// every names all of a kind that have settings, and last what counts for all brokers.
func every(ctx context.Context, r *run, of *entityType) (names []string, err error) {
	switch of.kind {
	case "topics":
		all, err := r.admin.ListTopicsWithInternal(ctx)
		return all.Names(), err
	case "brokers":
		all, err := r.admin.ListBrokers(ctx)
		for _, id := range all.NodeIDs() {
			names = append(names, strconv.Itoa(int(id)))
		}
		return append(names, ""), err
	case "groups":
		all, err := r.admin.ListGroups(ctx)
		if names = all.Groups(); err != nil {
			return nil, err
		}
	}
	q := kmsg.NewPtrListConfigResourcesRequest()
	q.ResourceTypes = []int8{int8(of.resource)}
	answer, err := q.RequestWith(ctx, r.client)
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	for _, one := range answer.ConfigResources {
		names = append(names, one.Name)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// set are the settings that somebody gave to one of a kind, or all that count for it, by name.
func set(ctx context.Context, r *run, of *entityType, name string, all bool) ([]kmsg.DescribeConfigsResponseResourceConfig, error) {
	q, one := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
	one.ResourceType, one.ResourceName = of.resource, name
	q.Resources, q.IncludeSynonyms = append(q.Resources, one), true
	answer, err := q.RequestWith(ctx, r.client)
	if err != nil {
		return nil, err
	}
	source := of.source
	if of.kind == "brokers" && name == "" {
		source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}
	var found []kmsg.DescribeConfigsResponseResourceConfig
	for _, a := range answer.Resources {
		if err := cli.ResponseError(a.ErrorCode, a.ErrorMessage); err != nil {
			return nil, err
		}
		for _, c := range a.Configs {
			if all || source == 0 || c.Source == source {
				found = append(found, c)
			}
		}
	}
	slices.SortFunc(found, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int { return cmp.Compare(a.Name, b.Name) })
	return found, nil
}

func value(v *string) string { return *cmp.Or(v, new("null")) }

// javaSources are sources that Kafka calls by other names than its protocol.
var javaSources = map[kmsg.ConfigSource]string{kmsg.ConfigSourceClientMetricsConfig: "DYNAMIC_CLIENT_METRICS_CONFIG", kmsg.ConfigSourceGroupConfig: "DYNAMIC_GROUP_CONFIG"}

func synonyms(all []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym) string {
	var parts []string
	for _, s := range all {
		parts = append(parts, cmp.Or(javaSources[s.Source], s.Source.String())+":"+s.Name+"="+value(s.Value))
	}
	return strings.Join(parts, ", ")
}

func (o *configsOptions) change(ctx context.Context, r *run, of *entityType, changes []kadm.AlterConfig) error {
	q, one := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	one.ResourceType, one.ResourceName = of.resource, o.names[0]
	for _, c := range changes {
		next := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		if next.Name, next.Value = c.Name, c.Value; c.Op == kadm.DeleteConfig {
			next.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		one.Configs = append(one.Configs, next)
	}
	q.Resources = append(q.Resources, one)
	answer, err := q.RequestWith(ctx, r.client)
	if err != nil {
		return err
	}
	for _, a := range answer.Resources {
		err = errors.Join(err, cli.ResponseError(a.ErrorCode, a.ErrorMessage))
	}
	return err
}
