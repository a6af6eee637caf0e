package handler

import (
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	1  resource type filter; version 0 lists only client metrics subscriptions (KIP-1142)

// listConfigResources handles ListConfigResources. It returns the names of the configuration
// resources of the requested types.
func listConfigResources(c *Call) {
	request := c.Body.(*kmsg.ListConfigResourcesRequest)
	r := request.ResponseKind().(*kmsg.ListConfigResourcesResponse)
	r.ConfigResources = []kmsg.ListConfigResourcesResponseConfigResource{}
	if err := c.AuthorizeCluster(authz.DescribeConfigs); err != nil {
		r.ErrorCode = err.Kafka.Code
		c.Respond(r)
		return
	}

	kinds := request.ResourceTypes
	switch {
	case request.Version == 0:
		kinds = []int8{int8(kmsg.ConfigResourceTypeClientMetrics)}
	case len(kinds) == 0:
		kinds = listableResourceTypes
	}

	image := c.Cluster.Image()
	for _, kind := range distinct(kinds, func(k int8) int8 { return k }) {
		if !slices.Contains(listableResourceTypes, kind) {
			r.ErrorCode = kerr.UnsupportedVersion.Code
			r.ConfigResources = nil
			break
		}
		for _, name := range configResourceNames(image, kmsg.ConfigResourceType(kind)) {
			entry := kmsg.NewListConfigResourcesResponseConfigResource()
			entry.Name = name
			entry.Type = kind
			r.ConfigResources = append(r.ConfigResources, entry)
		}
	}

	c.Respond(r)
}

// listableResourceTypes are the resource types that ListConfigResources supports.
var listableResourceTypes = []int8{int8(kmsg.ConfigResourceTypeTopic), int8(kmsg.ConfigResourceTypeBroker),
	int8(kmsg.ConfigResourceTypeBrokerLogger),
	int8(kmsg.ConfigResourceTypeClientMetrics), int8(kmsg.ConfigResourceTypeGroupConfig)}

// configResourceNames returns the sorted names of all resources of one type.
func configResourceNames(image *metadata.Image, kind kmsg.ConfigResourceType) (names []string) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		return topicNames(image)
	case kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger:
		for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
			names = append(names, strconv.Itoa(int(id)))
		}
	case kmsg.ConfigResourceTypeGroupConfig:
		return slices.Sorted(maps.Keys(image.GroupConfigs))
	case kmsg.ConfigResourceTypeClientMetrics:
		return slices.Sorted(maps.Keys(image.ClientMetrics))
	}
	return names
}
