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

// topicsRun is what the flags of kafka-topics say.
type topicsRun struct {
	list, create, describe, alter, remove                         bool
	topic                                                         string
	partitions                                                    int32
	replicas                                                      int16
	config                                                        []string
	placed                                                        string
	lenient, known, own                                           bool
	underReplicated, unavailable, underMinISR, atMinISR, override bool
}

func topics(s *script) *cobra.Command {
	t := &topicsRun{}
	c := &cobra.Command{
		Use: "kafka-topics", Short: "Kafka's script for topics",
		Example: "  troupe kafka-topics --bootstrap-server localhost:9092 --list\n  troupe kafka-topics --create --topic orders --partitions 6",
		RunE:    s.ask(t.run),
	}
	f := c.Flags()
	f.BoolVar(&t.list, "list", false, "print the names of topics")
	f.BoolVar(&t.create, "create", false, "make a topic")
	f.BoolVar(&t.describe, "describe", false, "print partitions and settings")
	f.BoolVar(&t.alter, "alter", false, "give topics more partitions")
	f.BoolVar(&t.remove, "delete", false, "delete topics")
	actions(c, "list", "create", "describe", "alter", "delete")
	f.StringVar(&t.topic, "topic", "", "a topic; but for --create a regular expression")
	f.Int32Var(&t.partitions, "partitions", -1, "how many")
	f.Int16Var(&t.replicas, "replication-factor", -1, "on how many brokers each partition is kept")
	f.StringVar(&t.placed, "replica-assignment", "", "the brokers of each partition, the first to lead it: 1:2,2:3 are two partitions")
	c.MarkFlagsMutuallyExclusive("replica-assignment", "replication-factor")
	f.StringArrayVar(&t.config, "config", nil, "name=value, for --create")
	f.BoolVar(&t.lenient, "if-not-exists", false, "a topic that is there is no error")
	f.BoolVar(&t.known, "if-exists", false, "a topic that is not there is no error")
	f.BoolVar(&t.own, "exclude-internal", false, "without the topics of the cluster itself")
	f.BoolVar(&t.underReplicated, "under-replicated-partitions", false, "only partitions with replicas that are not in sync")
	f.BoolVar(&t.unavailable, "unavailable-partitions", false, "only partitions without a leader")
	f.BoolVar(&t.underMinISR, "under-min-isr-partitions", false, "only partitions with fewer replicas in sync than writes need")
	f.BoolVar(&t.atMinISR, "at-min-isr-partitions", false, "only partitions with just as many as writes need")
	f.BoolVar(&t.override, "topics-with-overrides", false, "only topics with settings of their own")
	return c
}

func (t *topicsRun) run(ctx context.Context, r *run) error {
	if t.topic == "" && !t.list && !t.describe {
		return cli.UsageError(errors.New("--topic is needed"))
	}
	if t.create {
		return t.make(ctx, r)
	}
	wanted, err := matching(t.topic)
	if err != nil {
		return err
	}
	all, err := r.admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	if t.own {
		all.FilterInternal()
	}
	found := slices.DeleteFunc(all.Sorted(), func(d kadm.TopicDetail) bool { return !wanted(d.Topic) })
	if len(found) == 0 && t.topic != "" && !t.list {
		if t.known {
			return nil
		}
		return cli.Failure{Err: fmt.Errorf("there is no topic that is %q", t.topic)}
	}
	return t.with(ctx, r, found)
}

// with does with some topics what the flags say.
func (t *topicsRun) with(ctx context.Context, r *run, found []kadm.TopicDetail) error {
	switch {
	case t.list:
		for _, d := range found {
			r.print("%s\n", d.Topic)
		}
		return nil
	case t.describe:
		return t.tell(ctx, r, found)
	case t.remove:
		done, err := r.admin.DeleteTopics(ctx, namesOf(found)...)
		return errors.Join(err, each(done.Sorted(), func(d kadm.DeleteTopicResponse) (string, string, error) { return d.Topic, d.ErrMessage, d.Err }))
	}
	if t.partitions < 1 {
		return cli.UsageError(errors.New("--alter is for --partitions; settings are changed by kafka-configs"))
	}
	if t.placed != "" {
		return t.growAt(ctx, r, found)
	}
	done, err := r.admin.UpdatePartitions(ctx, int(t.partitions), namesOf(found)...)
	return errors.Join(err, each(done.Sorted(), func(d kadm.CreatePartitionsResponse) (string, string, error) { return d.Topic, d.ErrMessage, d.Err }))
}

func namesOf(all []kadm.TopicDetail) (names []string) {
	for _, d := range all {
		names = append(names, d.Topic)
	}
	return names
}

// each is an error that names every item that failed.
func each[T any](all []T, of func(T) (name, message string, err error)) error {
	var failed []error
	for _, one := range all {
		if name, message, err := of(one); err != nil {
			failed = append(failed, fmt.Errorf("%s: %s", cli.Sanitize(name), cli.DescribeError(err, message)))
		}
	}
	if failed == nil {
		return nil
	}
	return cli.Failure{Err: errors.Join(failed...)}
}

func (t *topicsRun) make(ctx context.Context, r *run) error {
	q, one := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = t.topic, t.partitions, t.replicas
	for _, pair := range t.config {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return cli.UsageError(fmt.Errorf("--config: %q is not name=value", pair))
		}
		one.Configs = append(one.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: strings.TrimSpace(name), Value: new(strings.TrimSpace(value))})
	}
	if t.placed != "" {
		all, err := assignment(t.placed)
		if err == nil && t.partitions >= 0 {
			err = errors.New("--replica-assignment says how many partitions there are: leave --partitions out")
		}
		if err != nil {
			return cli.UsageError(err)
		}
		for p, on := range all {
			one.ReplicaAssignment = append(one.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: on})
		}
	}
	q.Topics = append(q.Topics, one)
	answer, err := q.RequestWith(ctx, r.client)
	if err != nil {
		return err
	}
	for _, made := range answer.Topics {
		if t.lenient && made.ErrorCode == kerr.TopicAlreadyExists.Code {
			return nil
		}
		if err := cli.ResponseError(made.ErrorCode, made.ErrorMessage); err != nil {
			return err
		}
		r.print("Created topic %s.\n", t.topic)
	}
	return nil
}

// some reports whether only some partitions are asked for.
func (t *topicsRun) some() bool {
	return t.underReplicated || t.unavailable || t.underMinISR || t.atMinISR
}

func (t *topicsRun) shows(p kadm.PartitionDetail, least int) bool {
	return !t.some() || t.underReplicated && len(p.ISR) < len(p.Replicas) || t.unavailable && p.Leader < 0 ||
		t.underMinISR && (p.Leader < 0 || len(p.ISR) < least) || t.atMinISR && len(p.ISR) == least
}

func (t *topicsRun) tell(ctx context.Context, r *run, all []kadm.TopicDetail) error {
	if len(all) == 0 {
		return nil
	}
	configs, err := r.admin.DescribeTopicConfigs(ctx, namesOf(all)...)
	if err != nil {
		return err
	}
	for _, d := range all {
		if d.Err != nil {
			return d.Err
		}
		of, _ := configs.On(d.Topic, nil) // who may not see settings sees none
		set, least := overrides(of.Configs)
		if t.override && len(set) == 0 {
			continue
		}
		if !t.some() {
			r.print("Topic: %s\tTopicId: %s\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n",
				d.Topic, base64.RawURLEncoding.EncodeToString(d.ID[:]), len(d.Partitions), d.Partitions.NumReplicas(), strings.Join(set, ","))
		}
		for _, p := range d.Partitions.Sorted() {
			if t.override || !t.shows(p, least) {
				continue
			}
			leader := "none"
			if p.Leader >= 0 {
				leader = strconv.Itoa(int(p.Leader))
			}
			r.print("\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s\tElr: N/A\tLastKnownElr: N/A\n", d.Topic, p.Partition, leader, numbers(p.Replicas), numbers(p.ISR))
		}
	}
	return nil
}

// overrides are the settings that are not Kafka's defaults, and how many replicas have to be in
// sync.
func overrides(all []kadm.Config) (set []string, least int) {
	for _, c := range all {
		if c.Source != kmsg.ConfigSourceDefaultConfig {
			set = append(set, c.Key+"="+c.MaybeValue())
		}
		if c.Key == "min.insync.replicas" {
			least, _ = strconv.Atoi(c.MaybeValue())
		}
	}
	return set, least
}

func numbers(all []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(all), "[]"), " ", ",")
}
