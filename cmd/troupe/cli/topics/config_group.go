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

// This file handles the configuration requests that kadm lacks, such as those for groups.

// namedResourceTypes maps command-line names to config resource types.
var namedResourceTypes = map[string]kmsg.ConfigResourceType{
	"group":          kmsg.ConfigResourceTypeGroupConfig,
	"client-metrics": kmsg.ConfigResourceTypeClientMetrics,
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

// newAlterFunc returns an alterFunc for one resource type. If validate is true, it only validates
// the changes.
func newAlterFunc(s *cli.Session, kind kmsg.ConfigResourceType, validate bool) alterFunc[string] {
	return func(ctx context.Context, changes []kadm.AlterConfig,
		names ...string) (all kadm.AlterConfigsResponses, err error) {
		r := kmsg.NewPtrIncrementalAlterConfigsRequest()
		r.ValidateOnly = validate
		for _, name := range names {
			resource := kmsg.NewIncrementalAlterConfigsRequestResource()
			resource.ResourceType = kind
			resource.ResourceName = name
			for _, c := range changes {
				set := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
				set.Name = c.Name
				set.Value = c.Value
				set.Op = kmsg.IncrementalAlterConfigOp(c.Op)
				resource.Configs = append(resource.Configs, set)
			}
			r.Resources = append(r.Resources, resource)
		}

		resp, err := r.RequestWith(ctx, s.Client)
		if err != nil {
			return nil, err
		}

		for _, resource := range resp.Resources {
			all = append(all, kadm.AlterConfigsResponse{
				Name:       resource.ResourceName,
				Err:        kerr.ErrorForCode(resource.ErrorCode),
				ErrMessage: stringOrEmpty(resource.ErrorMessage),
			})
		}
		return all, nil
	}
}

func stringOrEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
