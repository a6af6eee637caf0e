package validreq

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Survey has all coordinators of the cluster tell what they have, for which they load it, and
// returns the topics with their ids.
func (h *Client) Survey() (string, error) {
	transactions, topics := kmsg.NewPtrListTransactionsRequest(), kmsg.NewPtrMetadataRequest()
	topics.Version = 12
	if _, err := h.Ask(transactions); err != nil {
		return "", fmt.Errorf("transactions: %w", err)
	}
	if err := h.surveyGroups(); err != nil {
		return "", fmt.Errorf("groups: %w", err)
	}
	answer, err := h.Ask(topics)
	if err != nil {
		return "", err
	}
	var all []string
	for _, t := range answer.(*kmsg.MetadataResponse).Topics {
		all = append(all, fmt.Sprintf("%s (%x)", *t.Topic, t.TopicID))
	}
	slices.Sort(all)
	return strings.Join(all, ", "), nil
}

// surveyGroups asks for all groups, and where those are that share.
func (h *Client) surveyGroups() error {
	groups, where := kmsg.NewPtrListGroupsRequest(), kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	groups.Version = 5
	answer, err := h.Ask(groups)
	if err != nil {
		return err
	}
	for _, g := range answer.(*kmsg.ListGroupsResponse).Groups {
		if strings.EqualFold(g.GroupType, "share") {
			of := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
			of.GroupID = g.Group
			where.Groups = append(where.Groups, of)
		}
	}
	_, err = h.Ask(where, kerr.GroupIDNotFound) // one may have ended meanwhile
	return err
}
