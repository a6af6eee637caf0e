package topics

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func topicCreate(t *cli.Tool) *cobra.Command {
	var partitions int32
	var replicas int16
	var set []string
	var like string
	var lenient, dry bool
	c := &cobra.Command{
		Use: "create TOPIC…", Short: "Make topics", Args: cobra.MinimumNArgs(1),
		Example: "  troupe topic create orders --partitions 6\n  troupe topic create prices --set cleanup.policy=compact --if-not-exists\n  troupe topic create orders-2 --like orders",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			configs := map[string]*string{}
			if like != "" {
				model, err := modelOf(ctx, s, like)
				if err != nil {
					return err
				}
				if configs = model.configs; partitions < 0 {
					partitions = model.partitions
				}
				if replicas < 0 {
					replicas = model.replicas
				}
			}
			changes, err := ConfigChanges(set, nil)
			if err != nil {
				return err
			}
			for _, c := range changes {
				configs[c.Name] = c.Value
			}
			create := s.Admin.CreateTopics
			if dry {
				create = s.Admin.ValidateCreateTopics
			}
			made, err := create(ctx, partitions, replicas, configs, args...)
			if err != nil {
				return err
			}
			var all []cli.Result
			var names []string
			for _, m := range made.Sorted() {
				all = append(all, created(m, lenient, dry))
				if m.Err == nil && !dry {
					names = append(names, m.Topic)
				}
				if m.Err == nil && m.ErrMessage != "" {
					s.Notef("%s: %s", cli.Sanitize(m.Topic), cli.Sanitize(m.ErrMessage))
				}
			}
			s.AwaitTopicLeaders(ctx, names)
			return s.PrintResults(all)
		}),
	}
	c.Flags().Int32VarP(&partitions, "partitions", "p", -1, "how many partitions; the cluster's num.partitions by default")
	c.Flags().Int16VarP(&replicas, "replicas", "r", -1, "on how many nodes each is kept; the cluster's default.replication.factor by default")
	c.Flags().StringArrayVarP(&set, "set", "c", nil, "name=value, a setting of the topic")
	c.Flags().StringVar(&like, "like", "", "a topic whose partitions, replicas and settings it gets, where no flag says otherwise; no records")
	c.Flags().BoolVar(&lenient, "if-not-exists", false, "a topic that there is already is no failure")
	c.Flags().BoolVar(&dry, "dry-run", false, "only ask the cluster whether it would")
	return c
}

// model is what a topic has that another one is to be like.
type model struct {
	partitions int32
	replicas   int16
	configs    map[string]*string // those that were set for the topic itself
}

func modelOf(ctx context.Context, s *cli.Session, name string) (m model, err error) {
	details, err := s.DescribeTopics(ctx, name)
	if err == nil {
		err = details.Error()
	}
	if err != nil {
		return m, cli.JoinFailures([]cli.Result{cli.NewResult(name, "", err, "")})
	}
	all, err := s.Admin.DescribeTopicConfigs(ctx, name)
	if err != nil {
		return m, err
	}
	set, err := all.On(name, nil)
	if err = errors.Join(err, set.Err); err != nil {
		return m, cli.JoinFailures([]cli.Result{cli.NewResult(name, "", err, set.ErrMessage)})
	}
	d := details[name].Partitions
	m = model{partitions: int32(len(d)), replicas: int16(d.NumReplicas()), configs: map[string]*string{}}
	for _, c := range set.Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			m.configs[c.Key] = c.Value
		}
	}
	return m, nil
}

func created(m kadm.CreateTopicResponse, lenient, dry bool) cli.Result {
	switch {
	case lenient && errors.Is(m.Err, kerr.TopicAlreadyExists):
		return cli.Result{Name: m.Topic, Result: "exists"}
	case dry:
		return cli.NewResult(m.Topic, "would be created", m.Err, m.ErrMessage)
	case m.Err == nil && m.NumPartitions > 0:
		return cli.Result{Name: m.Topic, Result: fmt.Sprintf("created, partitions: %d, replicas: %d", m.NumPartitions, m.ReplicationFactor)}
	}
	return cli.NewResult(m.Topic, "created", m.Err, m.ErrMessage)
}

func topicAlter(t *cli.Tool) *cobra.Command {
	var f ConfigFlags
	c := &cobra.Command{
		Use: "alter TOPIC…", Short: "Change settings of topics, and leave all others as they are", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Example: "  troupe topic alter orders --set retention.ms=3600000 --unset segment.bytes",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			return alterConfigs(ctx, s, f, args, s.Admin.AlterTopicConfigs, s.Admin.ValidateAlterTopicConfigs)
		}),
	}
	f.Flags(c)
	return c
}

func topicGrow(t *cli.Tool) *cobra.Command {
	var add, to int
	var dry bool
	c := &cobra.Command{
		Use: "add-partitions TOPIC…", Short: "Give topics more partitions", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Long: "Gives topics more partitions. There is no way back, and records with a key may go to another partition than those before:\n" +
			"consumers that rely on the order of a key have to be done with what is there.",
		Example: "  troupe topic add-partitions orders --to 12",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			if (add > 0) == (to > 0) {
				return cli.Usagef("say how many: --add N more, or --to N in all")
			}
			change, n := s.Admin.CreatePartitions, add
			switch {
			case dry && to > 0:
				change, n = s.Admin.ValidateUpdatePartitions, to
			case dry:
				change = s.Admin.ValidateCreatePartitions
			case to > 0:
				change, n = s.Admin.UpdatePartitions, to
			}
			changed, err := change(ctx, n, args...)
			if err != nil {
				return err
			}
			var all []cli.Result
			for _, r := range changed.Sorted() {
				all = append(all, cli.NewResult(r.Topic, cli.IfElse(dry, "would get them", "has them"), r.Err, r.ErrMessage))
			}
			return s.PrintResults(all)
		}),
	}
	c.Flags().IntVarP(&add, "add", "n", 0, "how many more")
	c.Flags().IntVar(&to, "to", 0, "how many in all")
	c.Flags().BoolVar(&dry, "dry-run", false, "only ask the cluster whether it would")
	return c
}

func topicDelete(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	var regex bool
	c := &cobra.Command{
		Use: "delete TOPIC…", Aliases: []string{"rm"}, Short: "Delete topics with all their records", Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Example: "  troupe topic delete orders          # what would go\n  troupe topic delete orders --yes",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			args, err := named(ctx, s, regex, args)
			if err != nil {
				return err
			}
			if a.PlanOnly() {
				return planDeletion(ctx, s, args, &a)
			}
			deleted, err := s.Admin.DeleteTopics(ctx, args...)
			if err != nil {
				return err
			}
			var all []cli.Result
			for _, r := range deleted.Sorted() {
				all = append(all, cli.NewResult(r.Topic, "deleted", r.Err, r.ErrMessage))
			}
			return s.PrintResults(all)
		}),
	}
	a.AddFlags(c)
	regexFlag(c, &regex)
	return c
}

func planDeletion(ctx context.Context, s *cli.Session, names []string, a *cli.Approval) error {
	details, err := s.DescribeTopics(ctx, names...)
	if err != nil {
		return err
	}
	ends, _ := s.Admin.ListEndOffsets(ctx, names...) // for the plan only
	starts, _ := s.Admin.ListStartOffsets(ctx, names...)
	var all []cli.Result
	for _, d := range details.Sorted() {
		offsets := int64(0)
		for p := range d.Partitions {
			if start, end := cli.LookupOffset(starts, d.Topic, p), cli.LookupOffset(ends, d.Topic, p); start != nil && end != nil {
				offsets += *end - *start
			}
		}
		all = append(all, cli.NewResult(d.Topic, fmt.Sprintf("would be deleted, partitions: %d, offsets: %d", len(d.Partitions), offsets), d.Err, ""))
	}
	return errors.Join(s.PrintResults(all), a.FinishPlan())
}
