package console

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
)

func topicURL(name string) string { return Path + "topics/" + url.PathEscape(name) }

func addPartitionsForm(ctx context.Context, client *userClient, r *http.Request) (*adminForm, error) {
	d, err := describeCurrentTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	return &adminForm{
		Title: "Add partitions", Subject: d.Topic, TopicID: d.ID.String(), Back: topicURL(d.Topic), Destructive: true,
		Help: "The topic has " + pluralize(len(d.Partitions), "partition") + ". Adding partitions changes " +
			"the partition of existing keys, so consumers can receive a key's records out of order.",
		Fields: []formField{
			{Name: "total", Label: "new total number of partitions", Type: "number", Required: true},
			confirmCheckbox("I understand that partitions cannot be removed"),
		},
	}, nil
}

func addPartitions(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	total, err := strconv.ParseInt(formText(r, "total"), 10, 32)
	if err != nil || total < 1 {
		return "", badInput("the number of partitions must be a positive integer")
	}
	if err := requireCheckbox(r, "partitions cannot be removed"); err != nil {
		return "", err
	}

	topic := r.PathValue("topic")
	if err := requireSameTopics(ctx, client, r, topic); err != nil {
		return "", err
	}

	results, err := client.UpdatePartitions(ctx, int(total), topic)
	_ = client.refreshMetadata(ctx, topic) // on failure, the next page briefly shows the old count
	return topicURL(topic), cmp.Or(err, withBrokerMessage(results[topic].Err, results[topic].ErrMessage))
}

func deleteTopicForm(ctx context.Context, client *userClient, r *http.Request) (*adminForm, error) {
	d, err := describeCurrentTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	help := "This permanently deletes all records in " + pluralize(len(d.Partitions), "partition") + ". " +
		tieredDeletionNotice(ctx, client, d.Topic)
	return &adminForm{
		Title: "Delete topic", Subject: d.Topic, TopicID: d.ID.String(), Back: topicURL(d.Topic), Destructive: true,
		Help: strings.TrimSpace(help), Fields: []formField{confirmNameField}, DeletesTopic: true,
	}, nil
}

func deleteTopic(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	topic := r.PathValue("topic")
	if err := requireTypedName(r, topic); err != nil {
		return "", err
	}

	d, err := describeCurrentTopic(ctx, client, r)
	if err != nil {
		return "", err
	}
	if d.ID.String() != r.PostFormValue("topic_id") {
		return "", errTopicReplaced(topic)
	}

	// A request by ID cannot delete a topic that is recreated at this moment.
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: d.ID}}
	resp, err := req.RequestWith(ctx, client.Raw)
	if err != nil {
		return "", err
	}

	for _, result := range resp.Topics {
		err = cmp.Or(err, errorForCode(result.ErrorCode, result.ErrorMessage))
	}
	_ = client.refreshMetadata(ctx, topic) // on failure, the topic's page remains for a second
	return Path + "topics", err
}

func deleteGroupForm(_ context.Context, _ *userClient, r *http.Request) (*adminForm, error) {
	name := r.FormValue("name")
	help := "This permanently deletes the group's committed offsets. Stop its consumers first."
	if deadletter.IsRedriveGroupID(name) {
		help = "This group holds the progress of redrives: " + diagnosis.RedriveWarning + "."
	}

	return &adminForm{
		Title: "Delete group", Subject: name, Back: Path + "group?name=" + url.QueryEscape(name), Destructive: true,
		Help: help, Fields: []formField{confirmNameField},
	}, nil
}

func deleteGroup(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	name := r.FormValue("name")
	if err := requireTypedName(r, name); err != nil {
		return "", err
	}

	result, err := client.DeleteGroup(ctx, name)
	return Path + "groups", withBrokerMessage(cmp.Or(err, result.Err), result.ErrMessage)
}
