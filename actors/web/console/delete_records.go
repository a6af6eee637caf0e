package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// deleteRecordsView is the template data for previewing the deletion of a topic's oldest records.
type deleteRecordsView struct {
	Topic, TopicID string
	To, At         string
	Time           string // At as it was understood, if it is a time
	Digest         string // of the previewed input
	Partition      string // empty for all partitions
	Partitions     []int32
	Choices        []choice
	Rows           []deleteRecordsRow
	Total          int64    // sum of Deleted
	TieredNotice   string   // empty if the topic is known not to be tiered
	Unread         []string // lists the groups that have not read the deleted records

	cutoffs adminclient.Cutoffs
}

type deleteRecordsRow struct {
	adminclient.Target
	Deleted int64 // number of offsets
}

func deletionInput(r *http.Request) planInput { return readPlanInput(r, "partition", "to", "at") }

// deleteRecordsPage previews a deletion without deleting any records.
func (c *Console) deleteRecordsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	topic, err := describeCurrentTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	view := &deleteRecordsView{
		Topic: topic.Topic, TopicID: topic.ID.String(), Partitions: topic.Partitions.Numbers(),
		To: r.FormValue("to"), At: formText(r, "at"), Partition: r.FormValue("partition"),
		Digest:  deletionInput(r).digest(),
		Choices: []choice{{"time", "timestamp"}, {"offset", "offset"}, {"newest", "end (all records)"}},
	}
	slices.Sort(view.Partitions)

	page := &pageData{Title: "Delete records from " + topic.Topic, Section: "topics", Body: view}
	if err := c.checkOperation(topic.Topic, metadata.OpDeleteRecords); err != nil {
		page.addWarning("cannot delete records", err)
	} else if view.To != "" {
		page.addWarning("cannot preview the deletion", view.buildPreview(ctx, client))
		view.Unread = c.describeUnread(ctx, client, view.Topic, view.cutoffs, page)
	}
	return page, nil
}

// checkOperation calls Options.CheckOperation if it is set.
func (c *Console) checkOperation(topic string, op metadata.TopicOperation) error {
	if c.options.CheckOperation == nil {
		return nil
	}
	return c.options.CheckOperation(topic, op)
}

func (v *deleteRecordsView) selectedPartitions() (kadm.TopicsSet, error) {
	selected := kadm.TopicsSet{}
	for _, p := range v.Partitions {
		if v.Partition == "" || v.Partition == strconv.Itoa(int(p)) {
			selected.Add(v.Topic, p)
		}
	}

	switch n := len(selected[v.Topic]); {
	case n == 0:
		return nil, notFound(fmt.Sprintf("partition %.20q does not exist", v.Partition))
	case n > maxPlanPartitions:
		return nil, badInput(fmt.Sprintf("too many partitions (%d); select one or use troupe topic trim", n))
	}
	return selected, nil
}

// buildPreview sets Rows and Total, unless the position is invalid in any selected partition.
func (v *deleteRecordsView) buildPreview(ctx context.Context, client *userClient) error {
	to, err := parsePosition(v.To, v.At)
	if err != nil {
		return err
	}
	v.Time = formatPositionTime(to)

	selected, err := v.selectedPartitions()
	if err != nil {
		return err
	}

	bounds, err := client.ListPartitionBounds(ctx, false, selected)
	if err != nil {
		return err
	}
	plan, err := client.PlanTrim(ctx, to, bounds)
	if err != nil {
		return err
	}
	if failed := failedTargets(plan); len(failed) > 0 {
		return badInput(fmt.Sprintf("partition %d: %v; select another partition, or the end to delete all records",
			failed[0].Partition, failed[0].Err))
	}

	for _, t := range plan {
		row := deleteRecordsRow{Target: t, Deleted: t.Offset - t.Start}
		v.Rows = append(v.Rows, row)
		v.Total += row.Deleted
	}
	v.cutoffs = adminclient.TrimCutoffs(plan)
	v.TieredNotice = tieredDeletionNotice(ctx, client, v.Topic)
	return nil
}

// tieredDeletionNotice returns "" if the topic is known not to be tiered. It checks the permission
// first, because a denied request would be audited.
func tieredDeletionNotice(ctx context.Context, client *userClient, topic string) string {
	visible := client.permissions.filterTopics(authz.DescribeConfigs, []string{topic})
	if len(visible) == 0 || client.MayBeTiered(ctx, topic) {
		return adminclient.TieredDeletionNotice
	}
	return ""
}

// deleteRecords deletes the records before the previewed offsets. It does not resolve the position
// again, so records that were produced after the preview remain.
func (c *Console) deleteRecords(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}

	topic, input := r.PathValue("topic"), deletionInput(r)
	isEnterWithoutName := r.PostFormValue("do") == "enter" && r.PostFormValue("confirm") == ""
	if wantsPreview(r) || isEnterWithoutName {
		return topicURL(topic) + "/delete-records?" + input.query(), nil
	}
	if err := cmp.Or(requirePreviewed(r, input.digest()), requireTypedName(r, topic)); err != nil {
		return "", err
	}

	plan, err := parsePlanRows(r.PostForm["row"])
	if err != nil {
		return "", err
	}
	if slices.ContainsFunc(plan, func(t adminclient.Target) bool { return t.Topic != topic }) {
		return "", badInput("the form contains offsets of another topic")
	}

	if err := requireSameTopics(ctx, client, r, topic); err != nil {
		return "", err
	}
	if err := client.ApplyTrim(ctx, plan); err != nil {
		return "", err
	}
	return topicURL(topic), c.trimError(plan)
}

func failedTargets(plan []adminclient.Target) []adminclient.Target {
	return slices.DeleteFunc(slices.Clone(plan), func(t adminclient.Target) bool { return t.Err == nil })
}

// trimError summarizes the failures in an applied plan. It returns nil if all partitions succeeded.
func (c *Console) trimError(plan []adminclient.Target) error {
	failed := failedTargets(plan)
	if len(failed) == 0 {
		return nil
	}

	err := failed[0].Err
	cause := c.checkOperation(failed[0].Topic, metadata.OpDeleteRecords)
	if cause != nil && errors.Is(err, kerr.PolicyViolation) { // DeleteRecords responses have no error message.
		err = withBrokerMessage(err, cause.Error())
	}
	return httpError{
		status: httpStatusOf(err),
		text: fmt.Sprintf("the deletion succeeded in %d of %s; partition %d: %s",
			len(plan)-len(failed), pluralize(len(plan), "partition"), failed[0].Partition, formatError(err)),
	}
}
