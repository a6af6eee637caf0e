package handler

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// This file implements clusterinfo.CleanupTag.

var errTopicChanged = protocol.Errorf(kerr.InvalidRequest,
	"nothing was changed, because the topic has changed since the preview: try again, and check the new preview")

// alterPreviewedTopic is like applyConfigChange, but requires the topic to have the given state
// unless that is empty. A validation adds its plan to out.
func (c *Call) alterPreviewedTopic(ctx context.Context, name, state string, change configChange, out *kmsg.Tags) error {
	t, rejection := c.Topic(name, [16]byte{}, false, authz.AlterConfigs)
	if rejection != nil {
		return rejection
	}

	image := c.Cluster.Image()
	defaults := image.WithConfigs(t, nil).Settings().Policy
	digest := sha256.Sum256(fmt.Appendf(nil, "%x %d %q %v", t.ID, len(t.Partitions), t.Configs, defaults))
	plan := clusterinfo.CleanupPlan{State: hex.EncodeToString(digest[:]), Partitions: int32(len(t.Partitions))}
	if state != "" && state != plan.State {
		return errTopicChanged
	}

	// The precondition extends the comparison to the time of the commit.
	record := func(name string) configdef.Value {
		change.precondition.Record(t.Configs, name)
		return c.Cluster.TopicSetting(t, name)
	}
	partition.PolicyOf(record)
	partition.TierPolicyOf(record)

	err := c.applyConfigChange(ctx, kmsg.ConfigResourceTypeTopic, name, change)
	if err != nil || !change.validateOnly {
		return err
	}

	after := image.WithConfigs(t, metadata.MergeConfigs(t.Configs, change.set, false))
	policy := image.RetentionPolicy(after)
	disablesTiering := after.Settings().Tier.DeletesRemoteLog() && !t.Settings().Tier.DeletesRemoteLog()
	plan.WasCompacted = t.Settings().Policy.Compact
	plan.Policy = clusterinfo.CleanupPolicy{
		Delete:         policy.Delete,
		Compact:        policy.Compact,
		RetentionMS:    policy.RetentionMS,
		RetentionBytes: policy.RetentionBytes,
		SegmentMS:      policy.SegmentMS,
		SegmentBytes:   policy.SegmentBytes,
		ClearsRemote:   t.UsesBucket && disablesTiering,
	}

	plan.Defaults = map[string]string{}
	for name, value := range change.set {
		if value == nil && configdef.Topic(name) != nil {
			plan.Defaults[name] = c.Cluster.TopicSetting(after, name).Text()
		}
	}
	return setCleanupTag(out, plan)
}

func setCleanupTag(tags *kmsg.Tags, value any) error {
	encoded, err := json.Marshal(value)
	if err == nil {
		tags.Set(clusterinfo.CleanupTag, encoded)
	}
	return err
}

// addCleanup adds the effect of an encoded clusterinfo.CleanupPolicy on a partition to out. It
// blocks on the replica, the store and the object store.
func (c *Call) addCleanup(l localPartition, encoded []byte, out *kmsg.Tags) error {
	if !c.isAllowed(authz.AlterConfigs, authz.Topic, l.topic.Name) {
		return errTopicDenied
	}
	var want clusterinfo.CleanupPolicy
	if err := json.Unmarshal(encoded, &want); err != nil {
		return protocol.Errorf(kerr.InvalidRequest, "invalid cleanup policy: %v", err)
	}

	request := replica.PreviewRetention{Now: c.Cluster.ClusterTime().UnixMilli(), Policy: partition.Policy{
		Delete:         want.Delete,
		RetentionMS:    want.RetentionMS,
		RetentionBytes: want.RetentionBytes,
		SegmentMS:      want.SegmentMS,
		SegmentBytes:   want.SegmentBytes,
	}}
	preview, err := c.previewRetention(l, request)
	if err == nil && preview.SearchDue {
		request.Expired, err = l.ref.View().WithClass(iosched.Maintenance).FindExpired(preview.Search)
		if err == nil {
			preview, err = c.previewRetention(l, request)
		}
	}
	if err != nil {
		return err
	}

	remote := preview.Remote
	remoteStart := remote.LocalStart
	if !want.ClearsRemote {
		if remoteStart, err = remote.RetentionStartOffset(request.Policy, request.Now, l.view.LoadPage); err != nil {
			return err
		}
	}
	start := max(preview.NewStart, remoteStart)

	// Local retention follows in a later check, once no record is only in the object store.
	localFollows := remote.LocalStart > preview.Start && start >= remote.LocalStart && preview.MaxLocalStart > start
	if localFollows {
		start = preview.MaxLocalStart
	}
	return setCleanupTag(out, clusterinfo.Cleanup{
		Deleted: start - preview.Start, Total: preview.End - preview.Start, IsUpperBound: localFollows,
	})
}

// previewTimeout limits the wait for a replica's preview.
const previewTimeout = 5 * time.Second

func (c *Call) previewRetention(l localPartition, r replica.PreviewRetention) (partition.RetentionPreview, error) {
	var preview partition.RetentionPreview
	var rejection *protocol.Error
	done := make(chan struct{})
	r.Done = func(p partition.RetentionPreview, err *protocol.Error) {
		preview, rejection = p, err
		close(done)
	}
	l.ref.Send(&r)

	switch {
	case c.Cluster.Runtime().Wait(previewTimeout, done, c.Connection.Closed) != 0:
		return partition.RetentionPreview{}, protocol.Errorf(kerr.RequestTimedOut, "the replica did not respond")
	case rejection != nil:
		return partition.RetentionPreview{}, rejection
	}
	return preview, nil
}
