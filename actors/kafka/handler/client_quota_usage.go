package handler

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// quotaUsage holds the quota state of one request. Call.usage is nil if the cluster has no quotas,
// so enforcement then costs only nil checks.
type quotaUsage struct {
	client quota.Client
	// throttledUntil is the end of the throttle time caused by the produced bytes, or zero if they
	// were within the quota.
	throttledUntil time.Time
}

// handleWithQuotas calls handle and charges the client's quotas. Time spent on the reader goroutine
// is charged afterwards and affects later responses. Produced bytes are charged first, and throttle
// the connection before the next request is read. Otherwise all pipelined requests would run while
// the first waits for the disk.
func (c *Call) handleWithQuotas(q *metadata.Quotas, handle func(*Call)) {
	usage := &quotaUsage{client: quota.Client{User: c.From.Principal.Name, ClientID: c.ClientID}}
	if c.From.Principal == authz.Anonymous {
		usage.client.From = c.From.Host
	}
	c.usage = usage

	runtime := c.Cluster.Runtime()
	tracker := c.Cluster.Quotas()
	start := runtime.Now()
	if r, ok := c.Body.(*kmsg.ProduceRequest); ok {
		recordBytes := float64(produceRecordBytes(r))
		wait := tracker.Charge(q, start, usage.client, quota.ProduceBytes, recordBytes)
		if wait > 0 {
			usage.throttledUntil = start.Add(wait)
			c.pending.Throttle(0, wait)
		}
	}

	handle(c)
	now := runtime.Now()
	// The request quota is a percentage of one core's time.
	percentSeconds := 100 * now.Sub(start).Seconds()
	tracker.Charge(q, now, usage.client, quota.RequestTime, percentSeconds)
}

// noQuotas is the empty quota set, used if the last quota is removed while a request is in flight.
var noQuotas = new(metadata.Quotas)

// currentQuotas returns the quotas from the latest metadata image. They must not be cached per
// request: a fetch can wait indefinitely, and alternating between an old and a new rate would erase
// a meter's debt.
func (c *Call) currentQuotas() *metadata.Quotas { return cmp.Or(c.Cluster.Image().Quotas, noQuotas) }

func produceRecordBytes(r *kmsg.ProduceRequest) (n int) {
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			n += len(r.Topics[i].Partitions[j].Records)
		}
	}
	return n
}

func shareFetchRecordBytes(r *kmsg.ShareFetchResponse) (n int) {
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			n += len(r.Topics[i].Partitions[j].Records)
		}
	}
	return n
}

// applyThrottle charges the fetched bytes in r. If the client exceeds a quota, it sets the throttle
// time in r and pauses reading from the connection for that time (KIP-219).
func (c *Call) applyThrottle(r kmsg.Response) {
	tracker := c.Cluster.Quotas()
	now := c.Cluster.Runtime().Now()
	charge := func(kind quota.Kind, amount int) time.Duration {
		return tracker.Charge(c.currentQuotas(), now, c.usage.client, kind, float64(amount))
	}

	// A charge of zero returns the throttle time that earlier charges have caused.
	wait := max(c.usage.throttledUntil.Sub(now), charge(quota.RequestTime, 0))
	switch r := r.(type) {
	case *protocol.FetchResponse:
		wait = max(wait, charge(quota.FetchBytes, r.RecordBytes()))
	case *kmsg.ShareFetchResponse:
		wait = max(wait, charge(quota.FetchBytes, shareFetchRecordBytes(r)))
	case *kmsg.CreateTopicsResponse, *kmsg.CreatePartitionsResponse, *kmsg.DeleteTopicsResponse, *kmsg.MetadataResponse:
		wait = max(wait, charge(quota.ControllerMutations, 0))
	}

	wait = wait.Round(time.Millisecond)
	if wait == 0 {
		return
	}

	if throttled, ok := r.(kmsg.SetThrottleResponse); ok {
		throttled.SetThrottle(int32(wait.Milliseconds()))
	}
	c.pending.Throttle(0, wait)
}

// isOverFetchQuota reports whether the client exceeds its fetch quota by so much that the response
// must contain no records.
func (c *Call) isOverFetchQuota() bool {
	u := c.usage
	return u != nil &&
		c.Cluster.Quotas().ExceedsMaxThrottle(c.currentQuotas(), c.Cluster.Runtime().Now(), u.client, quota.FetchBytes)
}

// maxFetchBytes returns the maximum record bytes in a response: the requested size, capped by
// fetch.max.bytes and the client's quota.
func (c *Call) maxFetchBytes(want int32) int {
	limit := min(int(want), c.Cluster.Image().Broker().FetchMaxBytes)
	if u := c.usage; u != nil {
		return quota.LimitToBurst(c.currentQuotas(), u.client, quota.FetchBytes, limit)
	}
	return limit
}

// chargeMutationQuota charges created or deleted partitions to the client's mutation quota
// (KIP-599). If the quota is exceeded, requests of minStrictVersion or later fail with
// THROTTLING_QUOTA_EXCEEDED. Older versions are only throttled.
func (c *Call) chargeMutationQuota(partitions int, minStrictVersion int16) error {
	u := c.usage
	if u == nil {
		return nil
	}

	tracker := c.Cluster.Quotas()
	now := c.Cluster.Runtime().Now()
	if c.Body.GetVersion() < minStrictVersion {
		tracker.Charge(c.currentQuotas(), now, u.client, quota.ControllerMutations, float64(partitions))
		return nil
	}

	wait := tracker.TryCharge(c.currentQuotas(), now, u.client, quota.ControllerMutations, float64(partitions))
	if wait > 0 {
		return protocol.Errorf(kerr.ThrottlingQuotaExceeded, "The throttling quota has been exceeded: try again in %v.",
			wait.Round(time.Millisecond))
	}
	return nil
}
