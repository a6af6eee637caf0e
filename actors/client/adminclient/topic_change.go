package adminclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

// TopicChange changes a topic's settings together, because they can depend on each other.
type TopicChange struct {
	Topic   string
	Configs []kadm.AlterConfig
	// RemovalsMustMatch is as in AlterOptions.
	RemovalsMustMatch bool

	// Plan is set by a validation. It is empty if the broker provides none, like Kafka.
	Plan clusterinfo.CleanupPlan
	// Added, Err and ErrMessage are the result of the latest AlterTopics call. Added contains the
	// overrides that the broker adds to a change that sets the deletion protection.
	Added      map[string]string
	Err        error
	ErrMessage string

	cleanup  clusterinfo.Cleanup // sum of the counted partitions
	counted  int32
	countErr error
	cutoffs  map[int32]int64 // of the counted partitions, as in Cutoffs
}

var errNoResult = errors.New("the broker returned no result")

// AlterTopics validates or applies the changes, and stores their results in them. A change that was
// validated is rejected if its topic has changed since then. The caller must show Added, and must
// have the user confirm a removal of the deletion protection.
func (cl Client) AlterTopics(ctx context.Context, validateOnly bool, all ...*TopicChange) error {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.ValidateOnly = validateOnly
	for _, change := range all {
		r := newAlteration(kmsg.ConfigResourceTypeTopic, change.Topic, change.Configs,
			AlterOptions{RemovalsMustMatch: change.RemovalsMustMatch})
		if validateOnly || change.Plan.State != "" {
			r.UnknownTags.Set(clusterinfo.CleanupTag, []byte(change.Plan.State))
		}
		if ChangesProtection(change.Configs) {
			r.UnknownTags.Set(clusterinfo.ProtectionTag, nil)
		}
		request.Resources = append(request.Resources, r)
	}

	response, err := request.RequestWith(ctx, cl.Raw)
	if err != nil {
		return err
	}
	results := map[string]kmsg.IncrementalAlterConfigsResponseResource{}
	for _, r := range response.Resources {
		results[r.ResourceName] = r
	}

	for _, change := range all {
		r, found := results[change.Topic]
		change.Err, change.ErrMessage = kerr.ErrorForCode(r.ErrorCode), *cmp.Or(r.ErrorMessage, new(""))
		change.Added = clusterinfo.AddedOverrides(&r.UnknownTags)
		if !found {
			change.Err = errNoResult
		} else if tag, hasPlan := clusterinfo.FindCleanupTag(&r.UnknownTags); hasPlan {
			change.Err = json.Unmarshal(tag, &change.Plan)
		}
	}
	return nil
}

// CanDeleteRecords is like the function of that name for one of c.Configs. After a validation, it
// knows the default that replaces a deleted override.
func (c *TopicChange) CanDeleteRecords(config kadm.AlterConfig, current string) bool {
	if value, isKnown := c.Plan.Defaults[config.Name]; isKnown && config.Op == kadm.DeleteConfig {
		config.Op, config.Value = kadm.SetConfig, &value
	}
	return CanDeleteRecords(config, current)
}

// countTimeout leaves time for the change itself if a partition has no leader.
const countTimeout = 5 * time.Second

// CountCleanup lets the partition leaders count the offsets that validated changes delete. See
// DescribeCleanup for the result.
func (cl Client) CountCleanup(ctx context.Context, all ...*TopicChange) {
	ctx, cancel := context.WithTimeout(ctx, countTimeout)
	defer cancel()

	byTopic := map[string]*TopicChange{}
	request := kmsg.NewPtrListOffsetsRequest()
	for _, change := range all {
		policy, _ := json.Marshal(change.Plan.Policy) // Numbers and booleans always encode.
		topic := kmsg.ListOffsetsRequestTopic{Topic: change.Topic}
		for i := range change.Plan.Partitions {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = i, earliestTimestamp
			p.UnknownTags.Set(clusterinfo.CleanupTag, policy)
			topic.Partitions = append(topic.Partitions, p)
		}
		if len(topic.Partitions) > 0 {
			byTopic[change.Topic] = change
			change.cutoffs = map[int32]int64{}
			request.Topics = append(request.Topics, topic)
		}
	}
	if len(request.Topics) == 0 {
		return
	}

	for _, shard := range cl.Raw.RequestSharded(ctx, request) {
		response, ok := shard.Resp.(*kmsg.ListOffsetsResponse)
		if shard.Err != nil || !ok { // Its partitions remain uncounted.
			for _, t := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
				byTopic[t.Topic].countErr = cmp.Or(byTopic[t.Topic].countErr, shard.Err)
			}
			continue
		}
		for _, t := range response.Topics {
			if change := byTopic[t.Topic]; change != nil {
				change.addCounts(t.Partitions)
			}
		}
	}
}

func (c *TopicChange) addCounts(partitions []kmsg.ListOffsetsResponseTopicPartition) {
	for _, p := range partitions {
		var count clusterinfo.Cleanup
		if tag, found := clusterinfo.FindCleanupTag(&p.UnknownTags); !found || json.Unmarshal(tag, &count) != nil {
			c.countErr = cmp.Or(c.countErr, kerr.ErrorForCode(p.ErrorCode))
			continue
		}

		affected := count.Deleted
		if c.Plan.Policy.Compact {
			affected = count.Total
		}
		if affected > 0 {
			c.cutoffs[p.Partition] = p.Offset + affected
		}

		c.counted++
		c.cleanup.Deleted += count.Deleted
		c.cleanup.Total += count.Total
		c.cleanup.IsUpperBound = c.cleanup.IsUpperBound || count.IsUpperBound
	}
}

// DescribeCleanup returns sentences about the records that the topic loses after the change. It
// must follow CountCleanup. format formats a number of offsets.
func (c *TopicChange) DescribeCleanup(format func(int64) string) (lines []string) {
	if c.Plan.State == "" {
		return []string{"The deleted records cannot be counted, because the broker does not support previews."}
	}

	describe := func(offsets int64, isUpperBound bool) string {
		if missing := c.Plan.Partitions - c.counted; missing > 0 {
			reason := cmp.Or(c.countErr, errNoResult).Error()
			if errors.Is(c.countErr, kerr.TopicAuthorizationFailed) { // The validation has checked AlterConfigs.
				reason = "the count requires Describe on the topic"
			}
			return fmt.Sprintf(". They cannot be counted in %d of %d partitions: %s", missing, c.Plan.Partitions, reason)
		}

		count := format(offsets)
		if isUpperBound {
			count = "up to " + count
		}
		return fmt.Sprintf(": currently %s of %s offsets.", count, format(c.cleanup.Total))
	}

	policy := c.Plan.Policy
	if expired := describeExpired(policy); expired != "" {
		lines = append(lines,
			"Retention permanently deletes the records "+expired+describe(c.cleanup.Deleted, c.cleanup.IsUpperBound))
	}
	if policy.Compact {
		lines = append(lines, "Compaction permanently deletes all records but the latest of each key"+
			describe(c.cleanup.Total-c.cleanup.Deleted, true))
	}
	if policy.Compact && !c.Plan.WasCompacted {
		lines = append(lines,
			"It also deletes every record without a key, and the topic rejects producers that send no key.")
	}
	if policy.ClearsRemote {
		lines = append(lines, TieredDeletionNotice)
	}

	if len(lines) == 0 {
		return []string{"With these settings, neither retention nor compaction deletes records."}
	}
	return lines
}

// describeExpired qualifies the records that retention deletes. It returns "" if it deletes none.
func describeExpired(policy clusterinfo.CleanupPolicy) string {
	var conditions []string
	if policy.ClearsRemote {
		conditions = append(conditions, "that exist only in the object store")
	}
	if policy.Delete && policy.RetentionMS >= 0 {
		conditions = append(conditions, fmt.Sprint("older than retention.ms=", policy.RetentionMS))
	}
	if policy.Delete && policy.RetentionBytes >= 0 {
		conditions = append(conditions, fmt.Sprint("beyond a partition's retention.bytes=", policy.RetentionBytes))
	}
	return strings.Join(conditions, " or ")
}
