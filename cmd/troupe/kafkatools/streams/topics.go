package streams

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// topicsToDelete selects the application's internal topics from all.
func (r *resetter) topicsToDelete(e *ownershipEvidence, all []string) ([]string, error) {
	if len(r.internal) > 0 {
		return r.internal, r.checkDeletable(e, all)
	}

	var ownedTopics, ambiguousTopics []string
	for _, topic := range all {
		switch v, reason := e.classifyTopic(topic); v {
		case owned:
			ownedTopics = append(ownedTopics, topic)
		case ambiguous:
			ambiguousTopics = append(ambiguousTopics, topic)
		case foreign:
			r.Notef("%s is not deleted: %s", cli.Sanitize(topic), cli.Sanitize(reason))
		}
	}

	if len(ambiguousTopics) > 0 {
		// Skipping them is also unsafe: the application would reprocess input on top of its old
		// state.
		return nil, cli.Failf("nothing was changed: these topics may belong to %s or to an application with a "+
			"longer or shorter id: %s\n"+
			"specify the topics to delete; to delete all, use --internal-topics %s", cli.Sanitize(r.id),
			cli.EscapeNonPrintable(strings.Join(ambiguousTopics, ", ")),
			cli.EscapeNonPrintable(strings.Join(append(ownedTopics, ambiguousTopics...), ",")))
	}
	return ownedTopics, nil
}

// checkDeletable validates --internal-topics. It accepts owned and ambiguous topics.
func (r *resetter) checkDeletable(e *ownershipEvidence, all []string) error {
	for _, topic := range r.internal {
		switch v, reason := e.classifyTopic(topic); {
		case v == unrelated || !slices.Contains(all, topic):
			return cli.Failf("nothing was changed: %s is not an internal topic of %s; to list them, use --dry-run "+
				"without --internal-topics", cli.Sanitize(topic), cli.Sanitize(r.id))
		case v == foreign:
			return cli.Failf("nothing was changed: %s is not deleted: %s (`troupe topic delete` deletes any topic)",
				cli.Sanitize(topic), cli.Sanitize(reason))
		}
	}
	return nil
}

// deleteTopics deletes topics after checking again that the group has no members.
func (r *resetter) deleteTopics(ctx context.Context, topics []string) error {
	fmt.Fprintf(r.Out, "Deleting %s internal topics %s\n",
		cli.IfElse(len(r.internal) > 0, "specified", "inferred"), formatJavaList(topics))
	if r.dryRun || len(topics) == 0 {
		return nil
	}

	g, err := r.describeGroup(ctx, false)
	if err != nil {
		return err
	}
	if len(g.Members) > 0 {
		return r.activeGroupError(g)
	}

	deleted, err := r.Admin.DeleteTopics(ctx, topics...)
	if err != nil {
		return err
	}

	var all []cli.Result
	for _, d := range deleted.Sorted() {
		all = append(all, cli.NewResult(d.Topic, "deleted", d.Err, d.ErrMessage))
	}
	return cli.JoinFailures(all)
}

// formatJavaList formats names like Java's List.toString.
func formatJavaList(names []string) string {
	return "[" + cli.EscapeNonPrintable(strings.Join(names, ", ")) + "]"
}
