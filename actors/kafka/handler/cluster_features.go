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

// addFeatures tells which features this node supports and at what level the cluster works
// (KIP-584).
func addFeatures(r *kmsg.ApiVersionsResponse, image *metadata.Image) {
	for _, name := range slices.Sorted(maps.Keys(metadata.Features)) {
		r.SupportedFeatures = append(r.SupportedFeatures, supported(name, metadata.Features[name]))
	}
	addKafkasFeatures(r, image)
	for _, name := range image.FeaturesInUse() {
		r.FinalizedFeatures = append(r.FinalizedFeatures, finalized(name, image.Feature(name)))
	}
	r.FinalizedFeaturesEpoch = int64(image.LevelsAt)
}

// kafkaFeature is a feature of Kafka that its clients and tools look for: the levels of it that
// this build has. The cluster is at the largest, from metadata.Extended on if the feature needs
// that, before it at 0; it cannot be set to another level.
type kafkaFeature struct {
	min, max int16
	extended bool
}

func (f kafkaFeature) level(image *metadata.Image) int16 {
	if f.extended && !image.AtLevelExtended() {
		return 0
	}
	return f.max
}

// kafkaFeatures are by name: metadata.version says what a broker can do at large (33 is 4.4-IV2),
// transaction.version that the epoch of a producer may rise with each transaction, by the version
// of its requests, group.version, share.version and streams.version that there are groups of these
// kinds, and share.version 2 that they have dead letters.
var kafkaFeatures = map[string]kafkaFeature{
	"metadata.version": {min: 33, max: 33}, "group.version": {max: 1, extended: true}, "transaction.version": {max: 2, extended: true},
	"share.version": {max: 2, extended: true}, "streams.version": {max: 1, extended: true},
}

// addKafkasFeatures tells of Kafka's features. Clients before version 4 cannot read a range that
// begins at 0, and a feature at level 0 is not in use (KIP-1022).
func addKafkasFeatures(r *kmsg.ApiVersionsResponse, image *metadata.Image) {
	for _, name := range slices.Sorted(maps.Keys(kafkaFeatures)) {
		f := kafkaFeatures[name]
		if f.min > 0 || r.Version >= 4 {
			r.SupportedFeatures = append(r.SupportedFeatures, supported(name, metadata.LevelRange{Min: f.min, Max: f.max}))
		}
		if level := f.level(image); level > 0 {
			r.FinalizedFeatures = append(r.FinalizedFeatures, finalized(name, level))
		}
	}
}

func supported(name string, l metadata.LevelRange) kmsg.ApiVersionsResponseSupportedFeature {
	f := kmsg.NewApiVersionsResponseSupportedFeature()
	f.Name, f.MinVersion, f.MaxVersion = name, l.Min, l.Max
	return f
}

func finalized(name string, level int16) kmsg.ApiVersionsResponseFinalizedFeature {
	f := kmsg.NewApiVersionsResponseFinalizedFeature()
	f.Name, f.MinVersionLevel, f.MaxVersionLevel = name, level, level
	return f
}

// update has the levels set, or only looks whether they could be.
func (c *Call) update(ctx context.Context, command *metadata.UpdateFeatures, request *kmsg.UpdateFeaturesRequest) error {
	if len(command.Updates) == 0 {
		return nil
	}
	if refused := c.Cluster.Image().ValidateFeatureUpdates(command); refused != nil {
		return refused
	}
	if request.ValidateOnly {
		return nil
	}
	return submit(ctx, c.Cluster, metadata.Command{UpdateFeatures: command})
}

// Version notes
//
//	1  validate only; the kind of an update instead of whether it may go back (KIP-778)
//	2  no results one by one

// updateFeatures sets the levels that the cluster works at: all of a request or none.
func updateFeatures(c *Call) {
	request := c.Body.(*kmsg.UpdateFeaturesRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.UpdateFeaturesResponse)
		command := &metadata.UpdateFeatures{}
		err := error(nil)
		if denied := c.ClusterWide(authz.Alter); denied != nil {
			r.ErrorCode, r.ErrorMessage = denied.Kafka.Code, protocol.Detail(denied)
			c.Answer(r)
			return
		}
		ctx, cancel := c.timeout(request.TimeoutMillis)
		defer cancel()
		if behind := catchUp(ctx, c.Cluster); behind != nil {
			err = behind
		}
		for _, u := range request.FeatureUpdates {
			if f, is := kafkaFeatures[u.Feature]; is {
				if kafkas := f.level(c.Cluster.Image()); u.MaxVersionLevel != kafkas && err == nil {
					err = protocol.Errorf(kerr.InvalidUpdateVersion, "Invalid update version %d for feature %s. Local controller %d only supports versions %d-%d",
						u.MaxVersionLevel, u.Feature, c.Cluster.Self(), kafkas, kafkas)
				}
				continue
			}
			back := u.AllowDowngrade
			if request.Version >= 1 {
				back = u.UpgradeType > 1
			}
			command.Updates = append(command.Updates, metadata.FeatureUpdate{Name: u.Feature, Level: u.MaxVersionLevel, Downgrade: back})
		}
		if err == nil {
			err = c.update(ctx, command, request)
		}
		r.ErrorCode, r.ErrorMessage = protocol.Code(err), protocol.Detail(err)
		for _, u := range request.FeatureUpdates {
			if request.Version > 1 {
				break
			}
			out := kmsg.NewUpdateFeaturesResponseResult()
			out.Feature, out.ErrorCode, out.ErrorMessage = u.Feature, r.ErrorCode, r.ErrorMessage
			r.Results = append(r.Results, out)
		}
		c.Answer(r)
	})
}
