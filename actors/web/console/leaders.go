package console

import (
	"context"
	"net/http"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeTopic is like describePathTopic, but agrees with the cluster status about leaderless
// partitions. After a loss of quorum, the Metadata API can still name the former leader.
func (c *Console) describeTopic(ctx context.Context, client *userClient, r *http.Request) (kadm.TopicDetail, error) {
	d, err := describePathTopic(ctx, client, r)
	for _, index := range c.options.Node.LeaderlessPartitions(d.Topic) {
		if p, ok := d.Partitions[index]; ok {
			p.Leader, p.LeaderEpoch = -1, -1
			p.ISR = nil
			d.Partitions[index] = p
		}
	}
	return d, err
}

// describeAllTopics applies the correction of describeTopic to fetchAllTopicMetadata.
func (c *Console) describeAllTopics(ctx context.Context, client *userClient) ([]*kmsg.MetadataResponseTopic, error) {
	topics, err := client.fetchAllTopicMetadata(ctx)
	for _, t := range topics {
		for _, index := range c.options.Node.LeaderlessPartitions(*t.Topic) {
			if int(index) < len(t.Partitions) { // the broker sorts the partitions
				p := &t.Partitions[index]
				p.Leader, p.LeaderEpoch = -1, -1
				p.ISR = nil
			}
		}
	}
	return topics, err
}
