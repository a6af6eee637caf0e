package console

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

// A confirmation must apply exactly what its page showed. A page with a preview therefore submits
// the digest of the previewed input in the field "previewed", and the IDs of the affected topics in
// the field "topic_id".

var (
	// errNeedsPreview displays the form again, with a preview instead of an error.
	errNeedsPreview = httpError{status: http.StatusOK, text: "confirm the preview"}
	errStalePreview = conflict("nothing was changed, because the values differ from the preview; check the new preview")
)

func digestOf(values ...string) string {
	digest := sha256.New()
	writeFields(digest, values...)
	return hex.EncodeToString(digest.Sum(nil))
}

// requirePreviewed returns an error unless the submitted page previewed the input with this digest.
func requirePreviewed(r *http.Request, digest string) error {
	switch r.PostFormValue("previewed") {
	case digest:
		return nil
	case "":
		return errNeedsPreview
	}
	return errStalePreview
}

// preview describes the consequences of an administrative form's input.
type preview struct {
	Lines  []string
	Digest string // covers the input and the settings, but not counts that change with every record

	cutoffs adminclient.Cutoffs // of the form's topic, if the input deletes records
}

// requireConfirmed returns an error unless p is nil, or the user has seen and confirmed it.
func (p *preview) requireConfirmed(r *http.Request) error {
	if p == nil {
		return nil
	}
	if err := requirePreviewed(r, p.Digest); err != nil {
		return err
	}
	return requireCheckbox(r, "nothing was changed")
}

// planInput is the input from which a page computes new offsets.
type planInput url.Values

func readPlanInput(r *http.Request, fields ...string) planInput {
	input := url.Values{}
	for _, name := range fields {
		input.Set(name, formText(r, name))
	}
	return planInput(input)
}

func (p planInput) query() string  { return url.Values(p).Encode() }
func (p planInput) digest() string { return digestOf(p.query()) }

// wantsPreview reports whether the user selected the Preview button. It belongs to the same form as
// the confirmation, which could not detect edited fields otherwise.
func wantsPreview(r *http.Request) bool { return r.PostFormValue("do") == "preview" }

// describeCurrentTopic is like describePathTopic, but does not return cached metadata, which can
// lack new partitions or belong to a deleted topic of the same name.
func describeCurrentTopic(ctx context.Context, client *userClient, r *http.Request) (kadm.TopicDetail, error) {
	if err := client.refreshMetadata(ctx, r.PathValue("topic")); err != nil {
		return kadm.TopicDetail{}, err
	}
	return describePathTopic(ctx, client, r)
}

// currentTopicIDs returns the IDs of the topics, in the same order.
func currentTopicIDs(ctx context.Context, client *userClient, topics ...string) ([]string, error) {
	if len(topics) == 0 {
		return nil, nil // an empty request would list all topics
	}
	if err := client.refreshMetadata(ctx, topics...); err != nil {
		return nil, err
	}

	details, err := client.ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return nil, err
	}

	ids := make([]string, len(topics))
	for i, name := range topics {
		if details[name].ID != (kadm.TopicID{}) {
			ids[i] = details[name].ID.String()
		}
	}
	return ids, nil
}

// requireSameTopics returns an error unless the submitted page showed the topics that now have
// these names. Most requests identify a topic by name, so call it just before the request.
func requireSameTopics(ctx context.Context, client *userClient, r *http.Request, topics ...string) error {
	ids, err := currentTopicIDs(ctx, client, topics...)
	for i, id := range ids {
		if id == "" || !slices.Contains(r.PostForm["topic_id"], id) {
			return errTopicReplaced(topics[i])
		}
	}
	return err
}

func errTopicReplaced(topic string) error {
	return conflict(fmt.Sprintf("nothing was changed, because topic %.249q was deleted or recreated after you "+
		"opened the page; check the page again", topic))
}
