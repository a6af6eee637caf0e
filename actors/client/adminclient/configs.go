package adminclient

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

// DescribeConfigs returns the settings of the named resources of one type. It returns a result for
// each, whereas kadm lacks some types and stops at the first resource that the user may not
// describe.
func (cl Client) DescribeConfigs(
	ctx context.Context, kind kmsg.ConfigResourceType, names ...string,
) (all kadm.ResourceConfigs, err error) {
	request := kmsg.NewPtrDescribeConfigsRequest()
	request.IncludeSynonyms = true
	for _, name := range names {
		request.Resources = append(request.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
	}

	response, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return nil, err
	}

	for _, r := range response.Resources {
		resource := kadm.ResourceConfig{
			Name: r.ResourceName, Err: kerr.ErrorForCode(r.ErrorCode), ErrMessage: *cmp.Or(r.ErrorMessage, new("")),
		}
		for _, c := range r.Configs {
			config := kadm.Config{Key: c.Name, Value: c.Value, Sensitive: c.IsSensitive, Source: c.Source}
			for _, s := range c.ConfigSynonyms {
				config.Synonyms = append(config.Synonyms,
					kadm.ConfigSynonym{Key: s.Name, Value: s.Value, Source: s.Source})
			}
			resource.Configs = append(resource.Configs, config)
		}
		all = append(all, resource)
	}
	return all, nil
}

// AlterOptions modifies a change of settings or quotas.
type AlterOptions struct {
	ValidateOnly bool
	// RemovalsMustMatch lets a Troupe broker reject the change with kerr.ResourceNotFound if it
	// removes something that does not exist.
	RemovalsMustMatch bool
}

// tags returns the tagged fields for one resource of the request.
func (o AlterOptions) tags() (tags kmsg.Tags) {
	if o.RemovalsMustMatch {
		tags.Set(clusterinfo.RemovalTag, nil)
	}
	return tags
}

// AlterConfigs validates or applies incremental changes to the named resources of one type. kadm
// supports only topics and brokers.
func (cl Client) AlterConfigs(
	ctx context.Context, o AlterOptions, changes []kadm.AlterConfig, kind kmsg.ConfigResourceType, names ...string,
) (all kadm.AlterConfigsResponses, err error) {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.ValidateOnly = o.ValidateOnly
	for _, name := range names {
		request.Resources = append(request.Resources, newAlteration(kind, name, changes, o))
	}

	response, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return nil, err
	}
	for _, r := range response.Resources {
		all = append(all, kadm.AlterConfigsResponse{
			Name: r.ResourceName, Err: kerr.ErrorForCode(r.ErrorCode), ErrMessage: *cmp.Or(r.ErrorMessage, new("")),
		})
	}
	return all, nil
}

func newAlteration(
	kind kmsg.ConfigResourceType, name string, changes []kadm.AlterConfig, o AlterOptions,
) kmsg.IncrementalAlterConfigsRequestResource {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name, UnknownTags: o.tags()}
	for _, c := range changes {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{
			Name: c.Name, Op: kmsg.IncrementalAlterConfigOp(c.Op), Value: c.Value,
		})
	}
	return r
}
