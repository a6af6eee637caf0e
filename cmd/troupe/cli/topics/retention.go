package topics

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// findRetentionRisks returns a warning for each change that can delete records, by resource.
func findRetentionRisks(
	ctx context.Context, s *cli.Session, kind string, names []string, changes []kadm.AlterConfig,
) (map[string][]string, error) {
	if !adminclient.CanAnyDeleteRecords(changes) {
		return nil, nil
	}

	risks := map[string][]string{}
	resources, err := describeConfigs(ctx, s, kind, names)
	for _, r := range resources {
		current := map[string]string{}
		for _, c := range r.Configs {
			current[c.Key] = c.MaybeValue()
		}

		// Without a successful validation, any default counts as a risk.
		change := &adminclient.TopicChange{Topic: r.Name, Configs: changes}
		if kind == "topic" && r.Err == nil && slices.ContainsFunc(changes, isUnset) {
			_ = s.Admin.AlterTopics(ctx, true, change)
		}

		for _, c := range changes {
			if change.CanDeleteRecords(c, current[c.Name]) {
				effect := cli.IfElse(c.Name == configdef.DeletionProtection,
					"permits deleting the topic and its records", "can delete existing records")
				risks[r.Name] = append(risks[r.Name], fmt.Sprintf("this change of %s (currently %s) %s",
					c.Name, cmp.Or(current[c.Name], "not set"), effect))
			}
		}
	}
	return risks, err
}

func isUnset(c kadm.AlterConfig) bool { return c.Op == kadm.DeleteConfig }

func noteRisks(s *cli.Session, name string, risks []string) {
	for _, risk := range risks {
		s.Notef("%s: %s", cli.Sanitize(cmp.Or(name, "all")), cli.Sanitize(risk))
	}
}

// noteAddedOverrides prints the values that the deletion protection adds to a topic, if any.
func noteAddedOverrides(s *cli.Session, topic string, added map[string]string) {
	if len(added) > 0 {
		s.Notef("%s: %s", cli.Sanitize(topic), cli.Sanitize(configdef.DescribeAddedOverrides(added)))
	}
}

// alterTopicsWithPreview prints the records that the valid changes delete if there are risks, and
// the values that the deletion protection adds. Unless o only validates, it then applies these
// changes to the topics that are still as previewed.
func alterTopicsWithPreview(
	ctx context.Context, s *cli.Session, names []string, changes []kadm.AlterConfig, risks map[string][]string,
	o adminclient.AlterOptions,
) error {
	var all []*adminclient.TopicChange
	for _, name := range names {
		all = append(all, &adminclient.TopicChange{Topic: name, Configs: changes, RemovalsMustMatch: o.RemovalsMustMatch})
	}
	if err := s.Admin.AlterTopics(ctx, true, all...); err != nil {
		return err
	}

	valid := slices.DeleteFunc(slices.Clone(all), func(c *adminclient.TopicChange) bool { return c.Err != nil })
	if len(risks) > 0 {
		s.Admin.CountCleanup(ctx, valid...)
		for _, c := range valid {
			noteRisks(s, c.Topic, append(risks[c.Topic], DescribeCleanup(c)...))
		}
		if o.ValidateOnly {
			noteUnread(ctx, s, adminclient.CleanupCutoffs(valid...))
		}
	}
	for _, c := range valid {
		noteAddedOverrides(s, c.Topic, c.Added)
	}

	if !o.ValidateOnly && len(valid) > 0 {
		if err := s.Admin.AlterTopics(ctx, false, valid...); err != nil {
			return err
		}
	}

	var results []cli.Result
	for _, c := range all {
		results = append(results, cli.AlterResult(c.Topic, o.ValidateOnly, c.Err, c.ErrMessage))
	}
	return s.PrintResults(results)
}

// DescribeCleanup returns sentences about the records that a counted change deletes.
func DescribeCleanup(c *adminclient.TopicChange) []string {
	return c.DescribeCleanup(func(n int64) string { return strconv.FormatInt(n, 10) })
}
