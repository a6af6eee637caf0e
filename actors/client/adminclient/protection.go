package adminclient

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// CheckNotProtected returns an error for each topic that has deletion protection, so that a plan
// can fail before it deletes anything. It ignores the topics whose settings it cannot read, because
// a deletion does not require that permission, and the broker enforces the protection itself.
func (cl Client) CheckNotProtected(ctx context.Context, topics ...string) error {
	described, _ := cl.DescribeTopicConfigs(ctx, topics...)

	var errs []error
	for _, t := range described {
		if slices.ContainsFunc(t.Configs, enablesProtection) {
			errs = append(errs, errors.New(configdef.DeletionProtectedError(t.Name).Detail))
		}
	}
	return errors.Join(errs...)
}

func enablesProtection(c kadm.Config) bool {
	return c.Key == configdef.DeletionProtection && c.MaybeValue() == "true"
}

// ChangesProtection reports whether the changes set or delete the deletion protection. Only
// AlterTopics supports that fully.
func ChangesProtection(changes []kadm.AlterConfig) bool {
	return slices.ContainsFunc(changes, func(c kadm.AlterConfig) bool { return c.Name == configdef.DeletionProtection })
}

// CompleteProtection adds the values that the deletion protection requires to the configs of new
// topics, and returns these values. It ignores a rejection by the broker, which the creation then
// reports.
func (cl Client) CompleteProtection(
	ctx context.Context, partitions int32, replicas int16, configs map[string]*string, topics ...string,
) (map[string]string, error) {
	if configs[configdef.DeletionProtection] == nil {
		return nil, nil
	}

	request := kmsg.NewPtrCreateTopicsRequest()
	request.ValidateOnly = true
	for _, name := range topics {
		t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: replicas}
		for setting, value := range configs {
			t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: setting, Value: value})
		}
		t.UnknownTags.Set(clusterinfo.ProtectionTag, nil)
		request.Topics = append(request.Topics, t)
	}
	response, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return nil, err
	}

	for _, t := range response.Topics {
		if added := clusterinfo.AddedOverrides(&t.UnknownTags); added != nil {
			maps.Copy(configs, configdef.SetAll(added))
			return added, nil
		}
	}
	return nil, nil
}
