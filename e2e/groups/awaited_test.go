package groups

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/node/health"
)

// The status of a cluster names the member that keeps others of its group waiting, and its client.
func TestAMemberThatDoesNotGiveUpIsNamed(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := start(t)
	given, wakes := make(chan struct{}, 1), make(chan struct{})
	defer close(wakes)
	c.Client(kgo.ClientID("dozer"), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.ServerSideBalancer(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, all map[string][]int32) {
			if len(all) > 0 {
				given <- struct{}{}
			}
		}),
		kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) { <-wakes }))
	select {
	case <-given:
	case <-ctx.Done():
		t.Fatal("the first member is given nothing")
	}
	c.Client(kgo.ClientID("waits"), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.ServerSideBalancer())
	for {
		var told []string
		for _, x := range c.Broker(1).Node().Health(ctx).Problems {
			if x.Kind == health.ConsumersBlocked && strings.Contains(x.Reason, `of group "workers", client "dozer" at 127.0.0.1, has yet to revoke work-`) {
				return
			}
			told = append(told, x.Reason)
		}
		if ctx.Err() != nil {
			t.Fatalf("the status tells of %q", told)
		}
		<-time.After(100 * time.Millisecond)
	}
}
