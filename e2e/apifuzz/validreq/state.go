package validreq

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeState queries all coordinators, which requires them to load their state, and returns the
// sorted topic names and IDs.
func (c *Client) DescribeState() (string, error) {
	if _, err := c.Do(kmsg.NewPtrListTransactionsRequest()); err != nil {
		return "", fmt.Errorf("read transaction state: %w", err)
	}
	if err := c.loadGroups(); err != nil {
		return "", fmt.Errorf("read group state: %w", err)
	}

	topics := kmsg.NewPtrMetadataRequest()
	topics.Version = 12
	resp, err := c.Do(topics)
	if err != nil {
		return "", err
	}

	var all []string
	for _, t := range resp.(*kmsg.MetadataResponse).Topics {
		all = append(all, fmt.Sprintf("%s (%x)", *t.Topic, t.TopicID))
	}
	slices.Sort(all)
	return strings.Join(all, ", "), nil
}

// loadGroups lists all groups and describes the offsets of share groups.
func (c *Client) loadGroups() error {
	groups := kmsg.NewPtrListGroupsRequest()
	groups.Version = 5
	resp, err := c.Do(groups)
	if err != nil {
		return err
	}

	offsetsReq := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	for _, g := range resp.(*kmsg.ListGroupsResponse).Groups {
		if strings.EqualFold(g.GroupType, "share") {
			group := kmsg.NewDescribeShareGroupOffsetsRequestGroup()
			group.GroupID = g.Group
			offsetsReq.Groups = append(offsetsReq.Groups, group)
		}
	}

	_, err = c.Do(offsetsReq, kerr.GroupIDNotFound) // A group may be deleted concurrently.
	return err
}
