package clients

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ProbePlan is the topic of the liveness probes. It has enough partitions for every node to lead one.
var ProbePlan = TopicPlan{Name: "probe", Partitions: 5, Dedicated: true}

const (
	probeInterval = 700 * time.Millisecond
	// probeTimeout is short, so that a leader with a very slow disk counts as unavailable.
	probeTimeout = 500 * time.Millisecond
	// probeMetadataTimeout also covers a response that waits for an election. A timeout would move
	// the probe to another node, whereas a real client remains connected to an isolated one.
	probeMetadataTimeout = probeTimeout + time.Second
	// probedCoordinators is the number of group and transactional IDs. They differ only in the last
	// digit, so they hash to consecutive coordinator partitions.
	probedCoordinators = 3
)

// Probe repeatedly writes to one partition or coordinator. Like the Java and librdkafka clients, a
// partition's probe requests Metadata from its last leader for as long as that connection is open.
type Probe struct {
	Name string
	// WaitingSince is the end of the pause that follows the last success.
	WaitingSince world.Instant

	client    *Client
	bootstrap metadata.NodeID   // resolves the leader
	brokers   []metadata.NodeID // from the last Metadata response; nil unless it probes a partition
}

// StartProbes starts a probe for the metadata, each partition of ProbePlan, and each group and
// transaction coordinator. A probe additionally waits for pause after each success.
func (ld *Load) StartProbes(pause time.Duration) (all []*Probe) {
	start := func(name string, write func(*Probe) bool) {
		p := &Probe{Name: name}
		all = append(all, p)
		ld.Spawn(name, func(c *Client) {
			for p.client = c; !ld.Stopping; c.Wait(probeInterval) {
				if write(p) {
					p.WaitingSince = ld.Now.Plus(pause)
					c.Wait(pause)
				} else {
					p.selectBootstrap()
				}
			}
		})
	}

	start("metadata", (*Probe).alterConfig)
	for i := range ProbePlan.Partitions {
		start(fmt.Sprint("partition-", i), func(p *Probe) bool { return p.produce(i) })
	}
	for i := range probedCoordinators {
		start(fmt.Sprint("group-", i), (*Probe).commitOffset)
		start(fmt.Sprint("transaction-", i), (*Probe).restartTransaction)
	}
	return all
}

// selectBootstrap selects the node to ask after a failure.
func (p *Probe) selectBootstrap() {
	known := p.brokers
	if known == nil {
		known = p.client.World.NodeIDs
	} else if k := p.client.conns[p.bootstrap]; k != nil && !isClosed(k.closed) {
		return
	}
	p.bootstrap = known[(slices.Index(known, p.bootstrap)+1)%len(known)]
}

// request returns the response, or nil if the request failed.
func (p *Probe) request(to metadata.NodeID, r kmsg.Request) kmsg.Response {
	response, err := p.client.Await(p.client.Send(to, r), probeTimeout)
	if err != nil {
		return nil
	}
	return response
}

func (p *Probe) alterConfig() bool {
	value := strconv.Itoa(1<<20 + p.client.World.RandIntN(1<<10))
	r, ok := p.request(p.bootstrap, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: ProbePlan.Name,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: &value}},
	}}}).(*kmsg.AlterConfigsResponse)
	return ok && r.Resources[0].ErrorCode == 0
}

func (p *Probe) produce(partition int32) bool {
	request := &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{{Topic: &ProbePlan.Name}}}
	response, err := p.client.Await(p.client.Send(p.bootstrap, request), probeMetadataTimeout)
	m, ok := response.(*kmsg.MetadataResponse)
	if err != nil || !ok || m.Topics[0].ErrorCode != 0 {
		return false
	}

	p.brokers = nil
	for _, b := range m.Brokers {
		p.brokers = append(p.brokers, metadata.NodeID(b.NodeID))
	}

	leader := metadata.NodeID(m.Topics[0].Partitions[partition].Leader)
	if !slices.Contains(p.brokers, leader) {
		return false
	}
	p.bootstrap = leader

	records := batch.Build([]batch.Record{{Timestamp: p.client.World.Now.Time().UnixMilli(), Value: []byte("probe")}})
	r, ok := p.request(leader, &kmsg.ProduceRequest{
		Version: 9, Acks: -1, TimeoutMillis: 4000, Topics: []kmsg.ProduceRequestTopic{{
			Topic:      ProbePlan.Name,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: records}},
		}},
	}).(*kmsg.ProduceResponse)
	return ok && r.Topics[0].Partitions[0].ErrorCode == 0
}

// findCoordinator returns the probe's group (kind 0) or transaction (kind 1) coordinator, or -1.
func (p *Probe) findCoordinator(kind int8) metadata.NodeID {
	r, ok := p.request(p.bootstrap, &kmsg.FindCoordinatorRequest{
		Version: 3, CoordinatorType: kind, CoordinatorKey: p.Name,
	}).(*kmsg.FindCoordinatorResponse)
	if !ok || r.ErrorCode != 0 {
		return -1
	}
	return metadata.NodeID(r.NodeID)
}

func (p *Probe) commitOffset() bool {
	r, ok := p.request(p.findCoordinator(0), &kmsg.OffsetCommitRequest{
		Version: 5, Group: p.Name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic:      ProbePlan.Name,
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: int64(p.client.World.Now)}},
		}},
	}).(*kmsg.OffsetCommitResponse)
	return ok && r.Topics[0].Partitions[0].ErrorCode == 0
}

// restartTransaction aborts the previous transaction and opens a new transaction on all partitions.
// It succeeds only if the coordinator can write markers to every partition leader.
func (p *Probe) restartTransaction() bool {
	coordinator := p.findCoordinator(1)
	request := &kmsg.InitProducerIDRequest{
		TransactionalID: &p.Name, TransactionTimeoutMillis: int32(transactionTimeout.Milliseconds()),
	}
	id, ok := p.request(coordinator, request).(*kmsg.InitProducerIDResponse)

	// The coordinator responds with this error while it aborts the previous transaction.
	if ok && id.ErrorCode == kerr.ConcurrentTransactions.Code {
		p.client.Wait(probeTimeout / 2)
		id, ok = p.request(coordinator, request).(*kmsg.InitProducerIDResponse)
	}
	if !ok || id.ErrorCode != 0 {
		return false
	}

	topic := kmsg.AddPartitionsToTxnRequestTopic{Topic: ProbePlan.Name}
	for i := range ProbePlan.Partitions {
		topic.Partitions = append(topic.Partitions, i)
	}
	r, ok := p.request(coordinator, &kmsg.AddPartitionsToTxnRequest{
		TransactionalID: p.Name, ProducerID: id.ProducerID, ProducerEpoch: id.ProducerEpoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{topic},
	}).(*kmsg.AddPartitionsToTxnResponse)
	return ok && r.Topics[0].Partitions[0].ErrorCode == 0
}
