package handler

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// addFeatures adds this node's supported features and the cluster's finalized feature levels to r
// (KIP-584).
func addFeatures(r *kmsg.ApiVersionsResponse, image *metadata.Image) {
	for _, name := range slices.Sorted(maps.Keys(metadata.Features)) {
		r.SupportedFeatures = append(r.SupportedFeatures, supportedFeature(name, metadata.Features[name]))
	}
	addKafkaFeatures(r)

	for _, name := range image.FeaturesInUse() {
		r.FinalizedFeatures = append(r.FinalizedFeatures, finalizedFeature(name, image.Feature(name)))
	}
	r.FinalizedFeaturesEpoch = int64(image.LevelsAt)
}

// kafkaFeatures lists the features that Kafka clients and tools check. Each is finalized at its
// maximum level, which cannot be changed:
//   - metadata.version indicates general broker capabilities (33 is 4.4-IV2).
//   - transaction.version allows a producer epoch bump per transaction, depending on the request
//     version.
//   - group.version, share.version and streams.version enable the corresponding group types.
//   - share.version 2 adds dead-letter topics.
var kafkaFeatures = map[string]metadata.LevelRange{
	"metadata.version": {Min: 33, Max: 33}, "transaction.version": {Max: 2},
	"group.version": {Max: 1}, "share.version": {Max: 2}, "streams.version": {Max: 1},
}

// addKafkaFeatures adds kafkaFeatures to r. Ranges that start at 0 are omitted before version 4,
// because older clients cannot parse them.
func addKafkaFeatures(r *kmsg.ApiVersionsResponse) {
	for _, name := range slices.Sorted(maps.Keys(kafkaFeatures)) {
		f := kafkaFeatures[name]
		if f.Min > 0 || r.Version >= 4 {
			r.SupportedFeatures = append(r.SupportedFeatures, supportedFeature(name, f))
		}
		r.FinalizedFeatures = append(r.FinalizedFeatures, finalizedFeature(name, f.Max))
	}
}

func supportedFeature(name string, l metadata.LevelRange) kmsg.ApiVersionsResponseSupportedFeature {
	f := kmsg.NewApiVersionsResponseSupportedFeature()
	f.Name = name
	f.MinVersion = l.Min
	f.MaxVersion = l.Max
	return f
}

func finalizedFeature(name string, level int16) kmsg.ApiVersionsResponseFinalizedFeature {
	f := kmsg.NewApiVersionsResponseFinalizedFeature()
	f.Name = name
	f.MinVersionLevel = level
	f.MaxVersionLevel = level
	return f
}

// submitFeatureUpdates validates the feature level changes and commits them unless the request is
// validate-only.
func (c *Call) submitFeatureUpdates(
	ctx context.Context, command *metadata.UpdateFeatures, request *kmsg.UpdateFeaturesRequest,
) error {
	// As in Kafka, disabling an unsupported feature, such as eligible leader replicas, has no effect.
	command.Updates = slices.DeleteFunc(command.Updates, func(u metadata.FeatureUpdate) bool {
		_, supported := metadata.Features[u.Name]
		return !supported && u.Level == 0 && c.Cluster.Image().Feature(u.Name) == 0
	})
	if len(command.Updates) == 0 {
		return nil
	}

	if rejected := c.Cluster.Image().ValidateFeatureUpdates(command); rejected != nil {
		return rejected
	}
	if request.ValidateOnly {
		return nil
	}
	return submitCommand(ctx, c.Cluster, metadata.Command{UpdateFeatures: command})
}

// Version notes
//
//	1  validate-only; upgrade type replaces the downgrade flag (KIP-778)
//	2  per-feature results removed

// updateFeatures handles UpdateFeatures. It changes the cluster's feature levels atomically.
func updateFeatures(c *Call) {
	request := c.Body.(*kmsg.UpdateFeaturesRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.UpdateFeaturesResponse)
		command := &metadata.UpdateFeatures{}
		var err error
		if denied := c.AuthorizeCluster(authz.Alter); denied != nil {
			r.ErrorCode = denied.Kafka.Code
			r.ErrorMessage = protocol.Detail(denied)
			c.Respond(r)
			return
		}

		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()
		if syncErr := syncMetadata(ctx, c.Cluster); syncErr != nil {
			err = syncErr
		}

		for _, u := range request.FeatureUpdates {
			if f, ok := kafkaFeatures[u.Feature]; ok {
				if u.MaxVersionLevel != f.Max && err == nil {
					err = protocol.Errorf(kerr.InvalidUpdateVersion,
						"Invalid update version %d for feature %s. Local controller %d only supports versions %d-%d",
						u.MaxVersionLevel, u.Feature, c.Cluster.Self(), f.Max, f.Max)
				}
				continue
			}

			downgrade := u.AllowDowngrade
			if request.Version >= 1 {
				downgrade = u.UpgradeType > 1
			}
			command.Updates = append(command.Updates, metadata.FeatureUpdate{
				Name: u.Feature, Level: u.MaxVersionLevel, Downgrade: downgrade,
			})
		}

		if err == nil {
			err = c.submitFeatureUpdates(ctx, command, request)
		}

		r.ErrorCode = protocol.Code(err)
		r.ErrorMessage = protocol.Detail(err)
		for _, u := range request.FeatureUpdates {
			if request.Version > 1 {
				break
			}
			out := kmsg.NewUpdateFeaturesResponseResult()
			out.Feature = u.Feature
			out.ErrorCode = r.ErrorCode
			out.ErrorMessage = r.ErrorMessage
			r.Results = append(r.Results, out)
		}

		c.Respond(r)
	})
}
