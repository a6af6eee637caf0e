package streams

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// doomed are the topics that are to be deleted, of all that there are.
func (r *reset) doomed(e *evidence, all []string) ([]string, error) {
	if len(r.internal) > 0 {
		return r.internal, r.mayGo(e, all)
	}
	var sure, unsure []string
	for _, topic := range all {
		switch v, why := e.judge(topic); v {
		case own:
			sure = append(sure, topic)
		case doubtful:
			unsure = append(unsure, topic)
		case foreign:
			r.Notef("%s is not deleted: %s", cli.Sanitize(topic), cli.Sanitize(why))
		}
	}
	if len(unsure) > 0 {
		// To leave them would be as bad: an application that finds its old state counts twice.
		return nil, cli.Failf("nothing was changed: it cannot be told whether these are topics of %s, or of an application with a longer or shorter id: %s\n"+
			"name those that are to be deleted; all would be --internal-topics %s", cli.Sanitize(r.id),
			cli.EscapeNonPrintable(strings.Join(unsure, ", ")), cli.EscapeNonPrintable(strings.Join(append(sure, unsure...), ",")))
	}
	return sure, nil
}

// mayGo tells why not all that --internal-topics names may be deleted. A doubtful topic may.
func (r *reset) mayGo(e *evidence, all []string) error {
	for _, topic := range r.internal {
		switch v, why := e.judge(topic); {
		case v == unrelated || !slices.Contains(all, topic):
			return cli.Failf("nothing was changed: %s is no internal topic of %s (--dry-run without --internal-topics lists those)", cli.Sanitize(topic), cli.Sanitize(r.id))
		case v == foreign:
			return cli.Failf("nothing was changed: %s is not deleted: %s (`troupe topic delete` deletes any topic)", cli.Sanitize(topic), cli.Sanitize(why))
		}
	}
	return nil
}

// delete deletes topics, unless the application has been started in the meantime.
func (r *reset) delete(ctx context.Context, topics []string) error {
	fmt.Fprintf(r.Out, "Deleting %s internal topics %s\n", cli.IfElse(len(r.internal) > 0, "specified", "inferred"), list(topics))
	if r.dry || len(topics) == 0 {
		return nil
	}
	g, err := r.group(ctx, false)
	if err != nil {
		return err
	}
	if g.MemberCount > 0 {
		return r.active(g)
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

// list is some names as Java prints them.
func list(names []string) string {
	return "[" + cli.EscapeNonPrintable(strings.Join(names, ", ")) + "]"
}
