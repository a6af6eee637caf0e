package javacompat

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

// topicPollInterval is the delay between Metadata requests during topic creation.
const topicPollInterval = 100 * time.Millisecond

// AwaitTopic waits for topic metadata, allowing auto-creation, as the Java producer does before its
// first record. franz-go would count this wait against its retries. Errors are ignored because the
// subsequent produce reports them.
func AwaitTopic(ctx context.Context, k *kgo.Client, topic string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	request.AllowAutoTopicCreation = true

	for {
		resp, err := request.RequestWith(ctx, k)
		if err != nil || len(resp.Topics) != 1 {
			return
		}

		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
		if err == nil {
			// The next request may go to any broker.
			session := &cli.Session{Client: k, Admin: adminclient.New(k)}
			session.AwaitTopicLeaders(ctx, []string{topic})
		}
		if !kerr.IsRetriable(err) || backoff.Sleep(ctx, topicPollInterval) != nil {
			return
		}
	}
}
