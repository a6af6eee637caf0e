package topics

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Settings of what else has some by its name: kadm has those of topics and brokers only.

// namedKinds are kinds of resources by the word for them.
var namedKinds = map[string]kmsg.ConfigResourceType{"group": kmsg.ConfigResourceTypeGroupConfig, "client-metrics": kmsg.ConfigResourceTypeClientMetrics}

// GroupConfigs are the settings of groups.
func GroupConfigs(ctx context.Context, s *cli.Session, groups ...string) (kadm.ResourceConfigs, error) {
	return namedConfigs(ctx, s, kmsg.ConfigResourceTypeGroupConfig, groups...)
}

// subscriptions are the settings of all subscriptions to clients' metrics, by name.
func subscriptions(ctx context.Context, s *cli.Session) (kadm.ResourceConfigs, error) {
	// Before Kafka 4.1 the request has no kinds, and lists just these.
	listed, err := s.Admin.ListConfigResources(ctx, kmsg.ConfigResourceTypeClientMetrics)
	if err = cmp.Or(err, listed.Err); err != nil {
		return nil, err
	}
	if len(listed.Resources) == 0 {
		s.Notef("there are no subscriptions: `troupe config alter client-metrics NAME --set metrics=…` makes one")
		return nil, nil
	}
	var names []string
	for _, r := range listed.Resources {
		names = append(names, r.Name)
	}
	all, err := namedConfigs(ctx, s, kmsg.ConfigResourceTypeClientMetrics, names...)
	slices.SortFunc(all, func(a, b kadm.ResourceConfig) int { return cmp.Compare(a.Name, b.Name) })
	return all, err
}

// namedConfigs are the settings of resources of a kind.
func namedConfigs(ctx context.Context, s *cli.Session, kind kmsg.ConfigResourceType, names ...string) (kadm.ResourceConfigs, error) {
	r := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		of := kmsg.NewDescribeConfigsRequestResource()
		of.ResourceType, of.ResourceName = kind, name
		r.Resources = append(r.Resources, of)
	}
	answer, err := r.RequestWith(ctx, s.Client)
	if err != nil {
		return nil, err
	}
	var all kadm.ResourceConfigs
	for _, of := range answer.Resources {
		one := kadm.ResourceConfig{Name: of.ResourceName, Err: kerr.ErrorForCode(of.ErrorCode), ErrMessage: text(of.ErrorMessage)}
		for _, c := range of.Configs {
			one.Configs = append(one.Configs, kadm.Config{Key: c.Name, Value: c.Value, Sensitive: c.IsSensitive, Source: c.Source})
		}
		all = append(all, one)
	}
	return all, nil
}

// alterNamed changes settings of resources of a kind, or only asks whether the cluster would.
func alterNamed(s *cli.Session, kind kmsg.ConfigResourceType, validate bool) alterer[string] {
	return func(ctx context.Context, changes []kadm.AlterConfig, names ...string) (all kadm.AlterConfigsResponses, err error) {
		r := kmsg.NewPtrIncrementalAlterConfigsRequest()
		r.ValidateOnly = validate
		for _, name := range names {
			of := kmsg.NewIncrementalAlterConfigsRequestResource()
			of.ResourceType, of.ResourceName = kind, name
			for _, c := range changes {
				set := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
				set.Name, set.Value, set.Op = c.Name, c.Value, kmsg.IncrementalAlterConfigOp(c.Op)
				of.Configs = append(of.Configs, set)
			}
			r.Resources = append(r.Resources, of)
		}
		answer, err := r.RequestWith(ctx, s.Client)
		if err != nil {
			return nil, err
		}
		for _, of := range answer.Resources {
			all = append(all, kadm.AlterConfigsResponse{Name: of.ResourceName, Err: kerr.ErrorForCode(of.ErrorCode), ErrMessage: text(of.ErrorMessage)})
		}
		return all, nil
	}
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
