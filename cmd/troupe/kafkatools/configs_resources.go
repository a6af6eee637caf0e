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

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// This file implements kafka-configs for topics, brokers, loggers, groups and client metrics.

// describeResources prints the settings of the named entity, or of all entities of the type. An
// entity that the broker rejects does not hide the others.
func (o *configsOptions) describeResources(ctx context.Context, r *session, entity *entityType) (err error) {
	names := o.names
	if len(names) == 0 {
		if names, err = listEntityNames(ctx, r, entity); err != nil {
			return err
		}
	}

	batchSize := maxDescribedEntities
	if entity.kind == "brokers" {
		batchSize = 1 // Each broker describes itself, and an unreachable one would fail the whole batch.
	}

	var failed []cli.Result
	for batch := range slices.Chunk(names, batchSize) {
		described, err := r.admin.DescribeConfigs(ctx, entity.resource, batch...)
		if err != nil {
			return errors.Join(cli.JoinFailures(failed), cli.CommandError(err))
		}
		for _, name := range batch {
			d, _ := described.On(name, nil) // An omitted entity has no settings.
			if d.Err != nil {
				failed = append(failed, cli.NewResult(cmp.Or(name, "default"), "", d.Err, d.ErrMessage))
				continue
			}
			o.printConfigs(r, entity, name, d.Configs)
		}
	}
	return cli.JoinFailures(failed)
}

// maxDescribedEntities limits the entities in one request, whose response has all settings of each.
const maxDescribedEntities = 500

func (o *configsOptions) printConfigs(r *session, entity *entityType, name string, configs []kadm.Config) {
	if name == "" {
		r.print("Default configs for %s in the cluster are:\n", entity.kind)
	} else {
		r.print("%s configs for %s %s are:\n",
			cli.IfElse(o.all, "All", "Dynamic"), strings.TrimSuffix(entity.kind, "s"), name)
	}
	for _, c := range selectConfigs(entity, name, configs, o.all) {
		r.print("  %s=%s sensitive=%t synonyms={%s}\n",
			c.Key, valueOrNull(c.Value), c.Sensitive, formatSynonyms(c.Synonyms))
	}
}

// listEntityNames returns all entities of a type. For brokers, it appends "" for the cluster
// default.
func listEntityNames(ctx context.Context, r *session, entity *entityType) (names []string, err error) {
	switch entity.kind {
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
		// A group can exist without settings, and settings without a group, so both lists are
		// merged.
		all, err := adminclient.New(r.client).ListGroups(ctx)
		names = all.Groups()
		if err != nil {
			return nil, err
		}
	}

	q := kmsg.NewPtrListConfigResourcesRequest()
	q.ResourceTypes = []int8{int8(entity.resource)}
	resp, err := q.RequestWith(ctx, r.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}

	for _, one := range resp.ConfigResources {
		names = append(names, one.Name)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// selectConfigs returns an entity's overrides, or all effective settings if all is true, sorted by
// name.
func selectConfigs(entity *entityType, name string, configs []kadm.Config, all bool) (found []kadm.Config) {
	source := entity.source
	if entity.kind == "brokers" && name == "" {
		source = kmsg.ConfigSourceDynamicDefaultBrokerConfig
	}

	for _, c := range configs {
		if all || source == 0 || c.Source == source { // Loggers have no source to filter by.
			found = append(found, c)
		}
	}
	slices.SortFunc(found, func(a, b kadm.Config) int { return cmp.Compare(a.Key, b.Key) })
	return found
}

func valueOrNull(v *string) string { return *cmp.Or(v, new("null")) }

// javaSources maps config sources to their Java names where those differ from kmsg's.
var javaSources = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceClientMetricsConfig: "DYNAMIC_CLIENT_METRICS_CONFIG",
	kmsg.ConfigSourceGroupConfig:         "DYNAMIC_GROUP_CONFIG",
}

func formatSynonyms(all []kadm.ConfigSynonym) string {
	var parts []string
	for _, s := range all {
		parts = append(parts, cmp.Or(javaSources[s.Source], s.Source.String())+":"+s.Key+"="+valueOrNull(s.Value))
	}
	return strings.Join(parts, ", ")
}

func (o *configsOptions) alterResource(
	ctx context.Context, r *session, entity *entityType, changes []kadm.AlterConfig,
) error {
	altered, err := r.admin.AlterConfigs(ctx, adminclient.AlterOptions{}, changes, entity.resource, o.names[0])
	for _, a := range altered {
		if a.Err != nil {
			return cli.Failure{Err: cli.DescribedError(a.Err, a.ErrMessage)}
		}
	}
	return err
}
