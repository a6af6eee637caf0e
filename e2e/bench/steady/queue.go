package steady

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// measureQueue measures how fast a share group accepts a cached backlog.
func (r *runner) measureQueue() {
	const maxWarmUpWindows = 6
	topic := r.createBacklog("queue", javaBatchBytes)
	drain := func() window { return r.drainQueue(topic, readWindows*r.Window) }
	r.warmUp("queue", maxWarmUpWindows, drain)

	w := drain()
	r.recordThroughput("queue", w)
	r.recordUsage("queue", w)
}

// drainQueue accepts records as the only member of a new share group, for d or until the backlog is
// empty. Timing starts after the first poll, because the assignment can take a heartbeat interval.
func (t *target) drainQueue(topic string, d time.Duration) (w window) {
	backlog := int(t.retainedRecords(topic))
	ctx, cancel := context.WithTimeout(t.ctx, requestTimeout+d)
	defer cancel()
	cl := t.newClient(t.newShareGroup(), kgo.ConsumeTopics(topic))
	defer cl.Close()

	accept := func() int {
		fetches := cl.PollFetches(ctx)
		t.check(fetches.Err(), "consume "+topic)
		cl.MarkAcks(kgo.AckAccept)
		return fetches.NumRecords()
	}
	backlog -= accept()

	before := t.usage()
	start := time.Now()
	for w.Operations < backlog && time.Since(start) < d {
		w.Operations += accept()
	}
	t.check(cl.FlushAcks(ctx), "accept records of "+topic)

	w.Seconds = time.Since(start).Seconds()
	w.Usage = t.usage().Since(before)
	return w
}

// newShareGroup returns the option to join a new group that starts at the first record.
func (t *target) newShareGroup(enabledSettings ...string) kgo.Opt {
	group := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: fmt.Sprint("bench-workers-", rand.Uint64()),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
		},
	}
	for _, name := range enabledSettings {
		group.Configs = append(group.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: new("true")})
	}

	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, group)
	cl := t.newClient()
	defer cl.Close()
	resp, err := req.RequestWith(t.ctx, cl)
	t.check(err, "configure a share group")
	t.check(kerr.ErrorForCode(resp.Resources[0].ErrorCode), "configure a share group")
	return kgo.ShareGroup(group.ResourceName)
}
