package handler

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// usage is what a request takes of its client's quotas. Calls have none while the cluster has no
// quotas.
type usage struct {
	client quota.Client
	// until when the client is silent for the records that the request writes; zero if it need not be
	silent time.Time
}

// metered handles a call of a client that may have quotas. The time that it keeps the connection's
// goroutine counts for the client's next answers. What it writes counts at once, and silences it
// before the next request is read: those that a client has sent ahead would otherwise all be
// carried out while the first one waits for the disk.
func (c *Call) metered(q *metadata.Quotas, handle func(*Call)) {
	u := &usage{client: quota.Client{User: c.From.Principal.Name, ClientID: c.ClientID}}
	if c.From.Principal == authz.Anonymous {
		u.client.From = c.From.Host
	}
	c.usage = u
	runtime, keeper := c.Cluster.Runtime(), c.Cluster.Quotas()
	began := runtime.Now()
	if r, ok := c.Body.(*kmsg.ProduceRequest); ok {
		if wait := keeper.Charge(q, began, u.client, quota.Produced, float64(bytesWritten(r))); wait > 0 {
			u.silent = began.Add(wait)
			c.pending.Throttle(0, wait)
		}
	}
	handle(c)
	now := runtime.Now()
	keeper.Charge(q, now, u.client, quota.Worked, 100*now.Sub(began).Seconds())
}

// noQuotas stands for those of a cluster whose last one was removed while a call was under way.
var noQuotas = new(metadata.Quotas)

// quotas are those of now, not of the call's arrival: a fetch waits for as long as its client
// likes, and a meter that is given an old rate and a new one in turn forgives what is owed.
func (c *Call) quotas() *metadata.Quotas { return cmp.Or(c.Cluster.Image().Quotas, noQuotas) }

func bytesWritten(r *kmsg.ProduceRequest) (n int) {
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			n += len(r.Topics[i].Partitions[j].Records)
		}
	}
	return n
}

func bytesShared(r *kmsg.ShareFetchResponse) (n int) {
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			n += len(r.Topics[i].Partitions[j].Records)
		}
	}
	return n
}

// throttle tells a client that has used more than it may for how long to be silent, and has its
// connection take nothing for as long (KIP-219).
func (c *Call) throttle(r kmsg.Response) {
	keeper, now, u := c.Cluster.Quotas(), c.Cluster.Runtime().Now(), c.usage
	wait := max(u.silent.Sub(now), keeper.Charge(c.quotas(), now, u.client, quota.Worked, 0))
	switch r := r.(type) {
	case *protocol.Fetched:
		wait = max(wait, keeper.Charge(c.quotas(), now, u.client, quota.Fetched, float64(r.RecordBytes())))
	case *kmsg.ShareFetchResponse:
		wait = max(wait, keeper.Charge(c.quotas(), now, u.client, quota.Fetched, float64(bytesShared(r))))
	case *kmsg.CreateTopicsResponse, *kmsg.CreatePartitionsResponse, *kmsg.DeleteTopicsResponse, *kmsg.MetadataResponse:
		wait = max(wait, keeper.Charge(c.quotas(), now, u.client, quota.Mutated, 0))
	}
	wait = wait.Round(time.Millisecond)
	if wait == 0 {
		return
	}
	if told, ok := r.(kmsg.SetThrottleResponse); ok {
		told.SetThrottle(int32(wait.Milliseconds()))
	}
	c.pending.Throttle(0, wait)
}

// overdrawn reports whether the client has read so much more than it may that it gets no records.
func (c *Call) overdrawn() bool {
	u := c.usage
	return u != nil && c.Cluster.Quotas().Overdrawn(c.quotas(), c.Cluster.Runtime().Now(), u.client, quota.Fetched)
}

// mostFetched is how many bytes of records an answer may have, of so many that the client wants.
func (c *Call) mostFetched(want int32) int {
	most := min(int(want), c.Cluster.Image().Broker().FetchMaxBytes)
	if u := c.usage; u != nil {
		return quota.AtOnce(c.quotas(), u.client, quota.Fetched, most)
	}
	return most
}

// mutate takes partitions that are to be created or deleted from what the client may change
// (KIP-599). Requests from a version on are refused if it has changed too much; clients that send
// older ones are only made to wait.
func (c *Call) mutate(partitions int, strictSince int16) error {
	u := c.usage
	if u == nil {
		return nil
	}
	keeper, now := c.Cluster.Quotas(), c.Cluster.Runtime().Now()
	if c.Body.GetVersion() < strictSince {
		keeper.Charge(c.quotas(), now, u.client, quota.Mutated, float64(partitions))
		return nil
	}
	if wait := keeper.Take(c.quotas(), now, u.client, quota.Mutated, float64(partitions)); wait > 0 {
		return protocol.Errorf(kerr.ThrottlingQuotaExceeded, "The throttling quota has been exceeded: try again in %v.", wait.Round(time.Millisecond))
	}
	return nil
}

// portion is what a request brings for one partition.
type portion struct {
	to      *replica.Ref
	records *replica.AppendRequest
}

// give has a replica append records: at once, or in its turn if the client has used more than it
// may.
func (p *producing) give(one portion) {
	if u := p.call.usage; u == nil || u.silent.IsZero() {
		one.to.Append(one.records)
		return
	}
	p.portions = append(p.portions, one)
}

// spread gives the replicas what they have not got yet, one after the other. No other request of
// the connection is read before that is over, so the order stays.
func (p *producing) spread(patience time.Duration) {
	if len(p.portions) == 0 {
		return
	}
	sizes := make([]int, len(p.portions))
	for i, one := range p.portions {
		sizes[i] = len(one.records.Batches)
	}
	inTurn(p.call.Cluster, quota.Spread(p.call.usage.silent.Sub(p.call.Cluster.Runtime().Now()), patience, sizes), func(i int) {
		p.portions[i].to.Append(p.portions[i].records)
	})
}

// inTurn calls do for each of some moments, which are counted from now, never two at a time.
func inTurn(c LocalNode, moments []time.Duration, do func(i int)) {
	runtime, books, began := c.Runtime(), c.Ledger(), c.Runtime().Now()
	var from func(i int)
	from = func(i int) {
		for ; i < len(moments); i++ {
			if left := moments[i] - runtime.Now().Sub(began); left > 0 {
				books.Acquire(inflight.Waits, 1)
				runtime.After(left, func() {
					books.Release(inflight.Waits, 1)
					do(i)
					from(i + 1)
				})
				return
			}
			do(i)
		}
	}
	from(0)
}
