package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

func topicURL(name string) string { return Path + "topics/" + url.PathEscape(name) }

func topicSettingsForm(ctx context.Context, client *userClient, r *http.Request) (*adminForm, error) {
	topic := r.PathValue("topic")
	settings, err := describeTopicSettings(ctx, client, topic)
	if err != nil {
		return nil, err
	}
	var overrides strings.Builder
	for _, s := range settings[topic] {
		if s.Set {
			fmt.Fprintf(&overrides, "%s=%s\n", s.Name, s.Value)
		}
	}
	return &adminForm{
		Title: "Change settings", Subject: topic, Back: topicURL(topic),
		Help: "Remove a line to restore the default. Only the lines that you change are applied.",
		Fields: []formField{
			{Name: "original", Type: "hidden", Value: overrides.String()},
			{
				Name: "settings", Label: "settings, one per line", Type: "textarea", Value: overrides.String(),
				Placeholder: "retention.ms=86400000",
			},
			confirmCheckbox("Allow retention and compaction changes, which can permanently delete records"),
		},
	}, nil
}

// diffSettings returns the user's edits. Applying only these preserves concurrent changes.
func diffSettings(original, edited [][2]string) (changes []kadm.AlterConfig) {
	for _, s := range edited {
		if !slices.Contains(original, s) {
			changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: s[0], Value: &s[1]})
		}
	}
	for _, s := range original {
		if !slices.ContainsFunc(edited, func(e [2]string) bool { return e[0] == s[0] }) {
			changes = append(changes, kadm.AlterConfig{Op: kadm.DeleteConfig, Name: s[0]})
		}
	}
	return changes
}

func alterTopicSettings(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	original, originalErr := parsePairs("settings", r.PostFormValue("original"), "=")
	edited, err := parsePairs("settings", r.PostFormValue("settings"), "=")
	if err = cmp.Or(err, originalErr); err != nil {
		return "", err
	}
	changes := diffSettings(original, edited)
	for _, c := range changes {
		if c.Name == "cleanup.policy" || strings.Contains(c.Name, "retention") ||
			strings.Contains(c.Name, "compaction") {
			if err := requireCheckbox(r, "changing "+c.Name+" can delete records"); err != nil {
				return "", err
			}
		}
	}
	topic := r.PathValue("topic")
	results, err := client.AlterTopicConfigs(ctx, changes, topic)
	for _, result := range results {
		err = cmp.Or(err, withBrokerMessage(result.Err, result.ErrMessage))
	}
	return topicURL(topic), err
}

func addPartitionsForm(ctx context.Context, client *userClient, r *http.Request) (*adminForm, error) {
	d, err := describePathTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}
	return &adminForm{
		Title: "Add partitions", Subject: d.Topic, Back: topicURL(d.Topic), Destructive: true,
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
	results, err := client.UpdatePartitions(ctx, int(total), topic)
	_ = client.refreshMetadata(ctx, topic) // on failure, the next page briefly shows the old count
	return topicURL(topic), cmp.Or(err, withBrokerMessage(results[topic].Err, results[topic].ErrMessage))
}

func deleteTopicForm(ctx context.Context, client *userClient, r *http.Request) (*adminForm, error) {
	d, err := describePathTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}
	return &adminForm{
		Title: "Delete topic", Subject: d.Topic, Back: topicURL(d.Topic), Destructive: true,
		Help:   "This permanently deletes all records in " + pluralize(len(d.Partitions), "partition") + ".",
		Fields: []formField{confirmNameField},
	}, nil
}

func deleteTopic(ctx context.Context, client *userClient, r *http.Request) (string, error) {
	topic := r.PathValue("topic")
	if err := requireTypedName(r, topic); err != nil {
		return "", err
	}
	result, err := client.DeleteTopic(ctx, topic)
	return Path + "topics", withBrokerMessage(cmp.Or(err, result.Err), result.ErrMessage)
}

func deleteGroupForm(_ context.Context, _ *userClient, r *http.Request) (*adminForm, error) {
	name := r.FormValue("name")
	return &adminForm{
		Title: "Delete group", Subject: name, Back: Path + "group?name=" + url.QueryEscape(name), Destructive: true,
		Help:   "This permanently deletes the group's committed offsets. Stop its consumers first.",
		Fields: []formField{confirmNameField},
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
