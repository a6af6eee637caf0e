package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// targetTopic is the state of a topic before the first record is produced.
type targetTopic struct {
	name       string
	missing    bool
	partitions int               // zero if the topic is missing or cannot be described
	settings   map[string]string // empty if the topic cannot be described
}

func describeTarget(ctx context.Context, s *cli.Session, name string) targetTopic {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()
	t := targetTopic{name: name, settings: map[string]string{}}

	// Producing does not require DescribeConfigs, and the broker logs a denied request as a warning.
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	request.IncludeTopicAuthorizedOperations = true
	if response, err := request.RequestWith(ctx, s.Seed()); err == nil && len(response.Topics) == 1 {
		topic := response.Topics[0]
		t.partitions = len(topic.Partitions)

		// The set is negative if the broker omits it.
		if set := topic.AuthorizedOperations; set >= 0 && set&(1<<kmsg.ACLOperationDescribeConfigs) == 0 {
			t.missing = topic.ErrorCode == kerr.UnknownTopicOrPartition.Code
			return t
		}
	}

	all, _ := s.Admin.DescribeTopicConfigs(ctx, name) // The settings are optional.
	for _, resource := range all {
		t.missing = errors.Is(resource.Err, kerr.UnknownTopicOrPartition)
		for _, c := range resource.Configs {
			t.settings[c.Key] = c.MaybeValue()
		}
	}
	return t
}

// partitionCountError reports a copy whose source topic has another partition count.
type partitionCountError struct{ error }

// requirePartitionCount fails if the topic has, or would be created with, another partition count
// than the source. Retaining the partitions would then separate a key from its later records.
func (t targetTopic) requirePartitionCount(ctx context.Context, s *cli.Session, source int) error {
	count, state := t.partitions, "has"
	if t.missing {
		ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
		defer cancel()
		all, _ := s.Admin.ValidateCreateTopics(ctx, -1, -1, nil, t.name) // The count remains unknown.
		count, state = int(all[t.name].NumPartitions), "would be created with"
	}

	if count <= 0 || count == source {
		return nil
	}
	return partitionCountError{fmt.Errorf("the topic %s %s, but the source of the input has %d: create a topic "+
		"with --partitions %[3]d, or use --repartition to partition by key",
		state, diagnosis.Count(count, "partition"), source)}
}

// explainPolicyViolation returns the cause of a POLICY_VIOLATION. A Metadata response has no error
// message, so it validates an explicit creation to learn why the automatic creation failed.
func (t targetTopic) explainPolicyViolation(ctx context.Context, s *cli.Session) error {
	if !t.missing {
		return errors.New(cli.DescribeError(kerr.PolicyViolation,
			"the topics of a mirror and of the schema registry are read-only: see `troupe mirror list`"))
	}

	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()
	all, err := s.Admin.ValidateCreateTopics(ctx, -1, -1, nil, t.name)
	if err != nil || !errors.Is(all[t.name].Err, kerr.PolicyViolation) {
		return kerr.PolicyViolation
	}
	return errors.New(cli.DescribeError(kerr.PolicyViolation,
		"the topic cannot be created automatically: "+all[t.name].ErrMessage))
}

// explainInvalidRecord lists the topic's requirements for records. franz-go discards the indexes
// and reasons in the broker's response, so only first, the input position of the batch, is known.
func (t targetTopic) explainInvalidRecord(first int) string {
	lines := []string{
		fmt.Sprintf("INVALID_RECORD: the broker rejected the batch that starts at record %d of the input", first),
	}

	for _, f := range []struct{ field, flag string }{{"key", "--key-schema"}, {"value", "--schema"}} {
		prefix := "troupe." + f.field + ".schema."
		isValidated := cmp.Or(t.settings[prefix+"validation"], "none") != "none"
		if isValidated && t.settings["troupe.schema.validation.action"] != "report" {
			lines = append(lines, fmt.Sprintf(
				"the topic requires %ss with a registered schema: use `troupe produce %s SUBJECT` (accepted: %s)",
				f.field, f.flag, cli.Sanitize(cmp.Or(t.settings[prefix+"subjects"], t.name+"-"+f.field))))
		}
	}
	if len(lines) > 1 {
		lines = append(lines, `for the reason, search the partition leader's log for "failed schema validation"`)
	}

	if strings.Contains(t.settings["cleanup.policy"], "compact") {
		lines = append(lines, "the topic is compacted, so every record requires a key")
	}
	if ms := retentionLimit(t.settings, "retention.ms"); ms < math.MaxInt64 {
		lines = append(lines, fmt.Sprintf("a record with the header %s must be due within retention.ms (%d)",
			batch.DeliveryTimeHeader, ms))
	}
	if len(t.settings) == 0 {
		lines = append(lines, "the topic may require a registered schema (`troupe produce --schema`) or a key")
	}
	return strings.Join(lines, "\n")
}
