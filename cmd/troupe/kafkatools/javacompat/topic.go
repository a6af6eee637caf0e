package javacompat

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminclient"
)

// topicLook is how often a topic that is being made is asked for.
const topicLook = 100 * time.Millisecond

// AwaitTopic waits for a topic, which the cluster may make, as Java's producer does before its
// first record. Ours would count that against retries. If it does not come, the records tell why.
func AwaitTopic(ctx context.Context, k *kgo.Client, topic string, within time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics, request.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &topic}}, true
	for {
		answer, err := request.RequestWith(ctx, k)
		if err != nil || len(answer.Topics) != 1 {
			return
		}
		if err = kerr.ErrorForCode(answer.Topics[0].ErrorCode); err == nil {
			// Any broker may be asked next.
			(&cli.Session{Client: k, Admin: adminclient.New(k)}).AwaitTopicLeaders(ctx, []string{topic})
		}
		if !kerr.IsRetriable(err) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(topicLook):
		}
	}
}
