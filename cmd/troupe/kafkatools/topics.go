package kafkatools

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// topicsOptions holds the kafka-topics flags.
type topicsOptions struct {
	list, create, describe, alter, remove                         bool
	topic                                                         string
	partitions                                                    int32
	replicas                                                      int16
	config                                                        []string
	replicaAssignment                                             string
	ifNotExists, ifExists, excludeInternal                        bool
	underReplicated, unavailable, underMinISR, atMinISR, override bool
}

func newTopicsCommand(s *script) *cobra.Command {
	t := &topicsOptions{}
	c := &cobra.Command{
		Use: "kafka-topics", Short: "Manage topics (compatible with kafka-topics.sh)",
		Example: "  troupe kafka-topics --bootstrap-server localhost:9092 --list\n  troupe kafka-topics --create --topic orders --partitions 6",
		RunE:    s.withSession(t.run),
	}

	f := c.Flags()
	f.BoolVar(&t.list, "list", false, "print the names of topics")
	f.BoolVar(&t.create, "create", false, "create a topic")
	f.BoolVar(&t.describe, "describe", false, "print partitions and settings")
	f.BoolVar(&t.alter, "alter", false, "increase the partition count")
	f.BoolVar(&t.remove, "delete", false, "delete topics")
	requireOneAction(c, "list", "create", "describe", "alter", "delete")
	f.StringVar(&t.topic, "topic", "", "topic name for --create; a regular expression for other actions")
	f.Int32Var(&t.partitions, "partitions", -1, "number of partitions")
	f.Int16Var(&t.replicas, "replication-factor", -1, "number of replicas per partition")
	f.StringVar(&t.replicaAssignment,
		"replica-assignment", "", "broker IDs per partition, preferred leader first; 1:2,2:3 defines two partitions")
	c.MarkFlagsMutuallyExclusive("replica-assignment", "replication-factor")
	f.StringArrayVar(&t.config, "config", nil, "topic setting for --create, as name=value")
	f.BoolVar(&t.ifNotExists, "if-not-exists", false, "succeed if the topic already exists")
	f.BoolVar(&t.ifExists, "if-exists", false, "succeed if the topic does not exist")
	f.BoolVar(&t.excludeInternal, "exclude-internal", false, "exclude internal topics")
	f.BoolVar(&t.underReplicated, "under-replicated-partitions", false,
		"show only partitions with out-of-sync replicas")
	f.BoolVar(&t.unavailable, "unavailable-partitions", false, "show only partitions without a leader")
	f.BoolVar(&t.underMinISR, "under-min-isr-partitions", false,
		"show only partitions with an ISR smaller than min.insync.replicas")
	f.BoolVar(&t.atMinISR, "at-min-isr-partitions", false,
		"show only partitions with an ISR size equal to min.insync.replicas")
	f.BoolVar(&t.override, "topics-with-overrides", false, "show only topics with non-default settings")
	return c
}

func (t *topicsOptions) run(ctx context.Context, r *session) error {
	if t.topic == "" && !t.list && !t.describe {
		return cli.UsageError(errors.New("--topic is required"))
	}
	if t.create {
		return t.createTopic(ctx, r)
	}

	wanted, err := compileNameFilter(t.topic)
	if err != nil {
		return err
	}
	all, err := r.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	if t.excludeInternal {
		all.FilterInternal()
	}

	found := slices.DeleteFunc(all.Sorted(), func(d kadm.TopicDetail) bool { return !wanted(d.Topic) })
	if len(found) == 0 && t.topic != "" && !t.list {
		if t.ifExists {
			return nil
		}
		return cli.Failure{Err: fmt.Errorf("no topic matches %q", t.topic)}
	}
	return t.runAction(ctx, r, found)
}

// runAction lists, describes, deletes or alters the matched topics.
func (t *topicsOptions) runAction(ctx context.Context, r *session, found []kadm.TopicDetail) error {
	switch {
	case t.list:
		for _, d := range found {
			r.print("%s\n", d.Topic)
		}
		return nil
	case t.describe:
		return t.describeTopics(ctx, r, found)
	case t.remove:
		done, err := r.admin.DeleteTopics(ctx, topicNames(found)...)
		return errors.Join(err, joinItemErrors(done.Sorted(), func(d kadm.DeleteTopicResponse) (string, string, error) {
			return d.Topic, d.ErrMessage, d.Err
		}))
	}

	if t.partitions < 1 {
		return cli.UsageError(errors.New("--alter requires --partitions; use kafka-configs to change settings"))
	}
	if t.replicaAssignment != "" {
		return t.addAssignedPartitions(ctx, r, found)
	}

	done, err := r.admin.UpdatePartitions(ctx, int(t.partitions), topicNames(found)...)
	return errors.Join(err, joinItemErrors(done.Sorted(),
		func(d kadm.CreatePartitionsResponse) (string, string, error) { return d.Topic, d.ErrMessage, d.Err }))
}

func topicNames(all []kadm.TopicDetail) (names []string) {
	for _, d := range all {
		names = append(names, d.Topic)
	}
	return names
}

// joinItemErrors returns an error that names each failed item, or nil if all succeeded.
func joinItemErrors[T any](all []T, of func(T) (name, message string, err error)) error {
	var results []cli.Result
	for _, one := range all {
		name, message, err := of(one)
		results = append(results, cli.NewResult(name, "", err, message))
	}
	return cli.JoinFailures(results)
}

func (t *topicsOptions) createTopic(ctx context.Context, r *session) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = t.topic
	topic.NumPartitions = t.partitions
	topic.ReplicationFactor = t.replicas
	for _, pair := range t.config {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return cli.UsageError(fmt.Errorf("--config: %q is not name=value", pair))
		}
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{
			Name: strings.TrimSpace(name), Value: new(strings.TrimSpace(value)),
		})
	}

	if t.replicaAssignment != "" {
		all, err := parseReplicaAssignment(t.replicaAssignment)
		if err == nil && t.partitions >= 0 {
			err = errors.New("--partitions cannot be combined with --replica-assignment when creating a topic")
		}
		if err != nil {
			return cli.UsageError(err)
		}
		for p, replicas := range all {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment,
				kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: replicas})
		}
	}

	request.Topics = append(request.Topics, topic)
	resp, err := request.RequestWith(ctx, r.client)
	if err != nil {
		return err
	}

	for _, created := range resp.Topics {
		if t.ifNotExists && created.ErrorCode == kerr.TopicAlreadyExists.Code {
			return nil
		}
		if err := cli.ResponseError(created.ErrorCode, created.ErrorMessage); err != nil {
			return err
		}
		r.print("Created topic %s.\n", t.topic)
	}
	return nil
}

// hasPartitionFilter reports whether a partition health filter is set.
func (t *topicsOptions) hasPartitionFilter() bool {
	return t.underReplicated || t.unavailable || t.underMinISR || t.atMinISR
}

func (t *topicsOptions) matchesPartitionFilter(p kadm.PartitionDetail, minISR int) bool {
	if !t.hasPartitionFilter() {
		return true
	}

	leaderless := p.Leader < 0
	underReplicated := len(p.ISR) < len(p.Replicas)
	underMinISR := leaderless || len(p.ISR) < minISR
	atMinISR := len(p.ISR) == minISR
	return (t.underReplicated && underReplicated) ||
		(t.unavailable && leaderless) ||
		(t.underMinISR && underMinISR) ||
		(t.atMinISR && atMinISR)
}

func (t *topicsOptions) describeTopics(ctx context.Context, r *session, all []kadm.TopicDetail) error {
	if len(all) == 0 {
		return nil
	}

	configs, err := r.admin.DescribeTopicConfigs(ctx, topicNames(all)...)
	if err != nil {
		return err
	}

	for _, d := range all {
		if d.Err != nil {
			return d.Err
		}
		resource, _ := configs.On(d.Topic, nil) // empty without the DescribeConfigs permission
		set, minISR := nonDefaultConfigs(resource.Configs)
		if t.override && len(set) == 0 {
			continue
		}

		if !t.hasPartitionFilter() {
			r.print("Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
				d.Topic, base64.RawURLEncoding.EncodeToString(d.ID[:]), len(d.Partitions), d.Partitions.NumReplicas(),
				strings.Join(set, ","))
		}

		for _, p := range d.Partitions.Sorted() {
			if t.override || !t.matchesPartitionFilter(p, minISR) {
				continue
			}
			leader := "none"
			if p.Leader >= 0 {
				leader = strconv.Itoa(int(p.Leader))
			}
			r.print("\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s\tElr: N/A\tLastKnownElr: N/A\n",
				d.Topic, p.Partition, leader, joinIDs(p.Replicas), joinIDs(p.ISR))
		}
	}
	return nil
}

// nonDefaultConfigs returns non-default settings as name=value, and the value of
// min.insync.replicas.
func nonDefaultConfigs(all []kadm.Config) (set []string, minISR int) {
	for _, c := range all {
		if c.Source != kmsg.ConfigSourceDefaultConfig {
			set = append(set, c.Key+"="+c.MaybeValue())
		}
		if c.Key == "min.insync.replicas" {
			minISR, _ = strconv.Atoi(c.MaybeValue())
		}
	}
	return set, minISR
}

func joinIDs(all []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(all), "[]"), " ", ",")
}
