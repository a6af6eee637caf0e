package records

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/shell"
)

var errUnknownRetention = errors.New("cannot check whether the topic would retain the records, " +
	"which requires DescribeConfigs on it")

// createTopic creates a topic that accepts and retains the exported records.
func (o *importOptions) createTopic(
	ctx context.Context, s *cli.Session, topic string, e *exportSummary,
) (targetTopic, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()

	configs := map[string]*string{"message.timestamp.type": new("CreateTime")}
	for _, name := range exportedSettings {
		if value, ok := e.header.Settings[name]; ok {
			configs[name] = &value
		}
	}

	// The cluster's defaults apply to the settings that the export lacks.
	target := targetTopic{name: topic, settings: map[string]string{}}
	validated, err := s.Admin.ValidateCreateTopics(ctx, e.header.Partitions, -1, configs, topic)
	if err != nil {
		return target, err
	}
	for name, c := range validated[topic].Configs {
		target.settings[name] = c.MaybeValue()
	}
	for name, value := range configs {
		target.settings[name] = *value
	}
	if _, isKnown := target.settings["cleanup.policy"]; !isKnown && validated[topic].Err == nil {
		return target, errUnknownRetention
	}

	// The source may have compressed its records, or have changed its settings after it stored them.
	// The second pass covers the retention that a changed cleanup.policy enables.
	now := time.Now()
	for range 2 {
		for _, c := range o.findConflicts(e, target.settings, now, minImportRetentionMS) {
			target.settings[c.name], configs[c.name] = c.required, &c.required
			s.Notef("using %s=%s, because %s", c.name, c.required, c.reason)
		}
	}

	if response, err := s.Admin.CreateTopic(ctx, e.header.Partitions, -1, configs, topic); err != nil {
		return target, fmt.Errorf("create the topic: %s", cli.DescribeError(err, response.ErrMessage))
	}

	s.AwaitTopicLeaders(ctx, []string{topic})
	s.Notef("created topic %s with %s", cli.Sanitize(topic), diagnosis.Count(int(e.header.Partitions), "partition"))
	return target, nil
}

// checkTopic returns all reasons why an existing topic cannot preserve the export.
func (o *importOptions) checkTopic(ctx context.Context, s *cli.Session, target targetTopic, e *exportSummary) error {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()
	bounds, err := s.Admin.ListBounds(ctx, false, target.name)
	if err == nil {
		err = errors.Join(bounds.Starts.Error(), bounds.Ends.Error())
	}
	if err != nil {
		return err
	}

	var problems []error
	ends := bounds.Ends[target.name]
	if len(ends) != int(e.header.Partitions) && !o.repartition {
		problems = append(problems, fmt.Errorf("the topic has %s, but the export has %d: import into a new topic, "+
			"or use --repartition to partition by key", diagnosis.Count(len(ends), "partition"), e.header.Partitions))
	}

	hasRecords := slices.ContainsFunc(slices.Collect(maps.Values(ends)), func(end kadm.ListedOffset) bool {
		return end.Offset > bounds.Starts[target.name][end.Partition].Offset
	})
	if hasRecords && !o.append {
		problems = append(problems,
			errors.New("the topic already has records: import into a new topic, or use --append"))
	}

	// The margin is smaller than for a new topic, so that short retentions accept recent records.
	marginMS := min(retentionLimit(target.settings, "retention.ms")/10, time.Hour.Milliseconds())
	for _, c := range o.findConflicts(e, target.settings, time.Now(), marginMS) {
		problems = append(problems, fmt.Errorf("%s: run `troupe topic alter %s --set %s=%s`",
			c.reason, shell.Quote(target.name), c.name, c.required))
	}
	if len(target.settings) == 0 {
		problems = append(problems, errUnknownRetention)
	}
	return errors.Join(problems...)
}

// settingConflict is a topic setting that would reject, change or delete exported records.
type settingConflict struct{ name, required, reason string }

// minImportRetentionMS is the minimum time for which a new topic retains the imported records.
const minImportRetentionMS = 24 * 60 * 60 * 1000

// findConflicts returns the conflicts among settings, which may be incomplete. The topic must
// retain the oldest record for marginMS after now.
func (o *importOptions) findConflicts(
	e *exportSummary, settings map[string]string, now time.Time, marginMS int64,
) (all []settingConflict) {
	add := func(name string, required any, reason string) {
		all = append(all, settingConflict{name: name, required: fmt.Sprint(required), reason: reason})
	}

	if settings["message.timestamp.type"] == "LogAppendTime" {
		add("message.timestamp.type", "CreateTime", "the topic would replace the timestamps")
	}

	const compacts = "the topic would compact records that the source retains"
	sourcePolicy, isSourceKnown := e.header.Settings["cleanup.policy"]
	switch {
	case !strings.Contains(settings["cleanup.policy"], "compact"):
	case e.hasNullKeys:
		add("cleanup.policy", "delete", "a compacted topic rejects the records without a key")
	case isSourceKnown && !strings.Contains(sourcePolicy, "compact"):
		add("cleanup.policy", "delete", compacts)
	default:
		for _, name := range []string{"min.compaction.lag.ms", "delete.retention.ms"} {
			if _, ok := e.header.Settings[name]; ok && settingLimit(settings, name) < settingLimit(e.header.Settings, name) {
				add(name, e.header.Settings[name], compacts)
			}
		}
	}

	if bytes := o.maxPartitionBytes(e); bytes > retentionLimit(settings, "retention.bytes") {
		add("retention.bytes", bytes, "the records can exceed the topic's size limit")
	}
	if e.maxBatchBytes > settingLimit(settings, "max.message.bytes") {
		add("max.message.bytes", e.maxBatchBytes, "the topic would reject the largest record")
	}

	var ageMS, leadMS int64
	if !e.oldest.IsZero() {
		ageMS, leadMS = now.Sub(e.oldest).Milliseconds(), e.newest.Sub(now).Milliseconds()
	}
	if ageMS > settingLimit(settings, "message.timestamp.before.max.ms") {
		add("message.timestamp.before.max.ms", int64(math.MaxInt64), "the topic would reject the oldest timestamp")
	}
	if leadMS > settingLimit(settings, "message.timestamp.after.max.ms") {
		add("message.timestamp.after.max.ms", leadMS, "the topic would reject the newest timestamp")
	}

	if reason := e.retentionConflict(retentionLimit(settings, "retention.ms"), ageMS+marginMS); reason != "" {
		add("retention.ms", e.requiredRetention(ageMS), reason)
	}
	return all
}

// retentionConflict returns why a topic with retentionMS cannot preserve the records, or "". The
// oldest record must reach the age minAgeMS. An unknown source retention counts as unlimited.
func (e *exportSummary) retentionConflict(retentionMS, minAgeMS int64) string {
	switch {
	case e.trailer.Records == 0: // Any retention suffices.
	case retentionMS < minAgeMS:
		return "the topic would delete the oldest records immediately or soon"
	case retentionMS < e.maxDelayMS:
		return "the topic would reject a record that is delayed beyond its retention"
	case retentionMS < retentionLimit(e.header.Settings, "retention.ms"):
		return "the topic could delete records earlier than the source"
	}
	return ""
}

// requiredRetention returns a retention.ms without a retentionConflict.
func (e *exportSummary) requiredRetention(ageMS int64) int64 {
	required := retentionLimit(e.header.Settings, "retention.ms")
	if required == math.MaxInt64 {
		return -1 // unlimited
	}

	if ageMS+minImportRetentionMS > required { // The retention period starts again with the import.
		required = ageMS + max(required, minImportRetentionMS)
	}
	return max(required, e.maxDelayMS)
}

// maxPartitionBytes returns an upper bound for the size that the import adds to one partition.
func (o *importOptions) maxPartitionBytes(e *exportSummary) (bound int64) {
	for _, bytes := range e.partitionBytes {
		if o.repartition { // All keys can have the same partition.
			bound += bytes
		} else {
			bound = max(bound, bytes)
		}
	}
	return bound
}

// settingLimit returns the value of a limit, or math.MaxInt64 if it is unlimited or unknown.
func settingLimit(settings map[string]string, name string) int64 {
	if n, err := strconv.ParseInt(settings[name], 10, 64); err == nil && n >= 0 {
		return n
	}
	return math.MaxInt64
}

// retentionLimit returns the age or size at which a topic deletes records, or math.MaxInt64.
func retentionLimit(settings map[string]string, name string) int64 {
	if !strings.Contains(settings["cleanup.policy"], "delete") {
		return math.MaxInt64
	}
	return settingLimit(settings, name)
}
