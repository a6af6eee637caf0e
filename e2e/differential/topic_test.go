//go:build kafka

package differential

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// settings maps setting names to values.
type settings map[string]string

// with returns a copy of s with one changed setting.
func (s settings) with(name, value string) settings {
	changed := settings{}
	maps.Copy(changed, s)
	changed[name] = value
	return changed
}

// errorCode is a Kafka error code that prints as its name.
type errorCode int16

func (c errorCode) String() string {
	if c == 0 {
		return "NONE"
	}
	return kerr.TypedErrorForCode(int16(c)).Message
}

// topic is a client for a topic with one partition on one cluster. The name is also its group ID
// and its transactional ID. Methods retry transient errors and fail the test after the timeout.
type topic struct {
	t       *testing.T
	cluster *cluster.Cluster
	name    string
	client  *kgo.Client
	leader  int32 // -1 if unknown
	barrier int   // number of awaitSettings calls

	idempotent, transactional producer
}

// newClient returns a client whose seed brokers are the running nodes.
func newClient(t *testing.T, c *cluster.Cluster, options ...kgo.Opt) *kgo.Client {
	versions := kversion.Stable() // Later versions of these requests require topic IDs.
	versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	versions.SetMaxKeyVersion(kmsg.OffsetCommit.Int16(), 9)
	versions.SetMaxKeyVersion(kmsg.OffsetFetch.Int16(), 9)
	versions.SetMaxKeyVersion(kmsg.TxnOffsetCommit.Int16(), 5)
	options = append(options, kgo.MaxVersions(versions), kgo.RequestTimeoutOverhead(timeout))
	client, err := kgo.NewClient(append(cluster.ClientOptions(c.Seeds()[:runningNodes]...), options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func createTopic(t *testing.T, c *cluster.Cluster, name string, replicas []int32, config settings) *topic {
	p := &topic{t: t, cluster: c, name: name, client: newClient(t, c), leader: -1}

	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}
	for name, value := range config {
		req.Topics[0].Configs = append(req.Topics[0].Configs,
			kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	p.require(send(p, req, func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode }))
	t.Cleanup(func() {
		if !t.Failed() {
			p.await("delete the topic", func(ctx context.Context) error {
				_, err := kadm.NewClient(p.client).DeleteTopics(ctx, name)
				return err
			})
		}
	})
	p.awaitReplicas(replicas)
	p.require(p.initProducer(&p.idempotent))
	return p
}

func (p *topic) await(description string, check func(context.Context) error) {
	p.t.Helper()
	polltest.Within(p.t, timeout, p.cluster.Flavor()+": "+description, check)
}

func (p *topic) require(code errorCode) {
	p.t.Helper()
	if code != 0 {
		p.t.Fatalf("%s: unexpected error %v", p.cluster.Flavor(), code)
	}
}

// send sends req until extract returns success or a permanent error for its response.
func send[R kmsg.Response](p *topic, req kmsg.Request, extract func(R) int16) (code errorCode) {
	p.t.Helper()
	p.await(kmsg.NameForKey(req.Key()), func(ctx context.Context) error {
		resp, err := p.route(ctx, req)
		if err == nil {
			code = errorCode(extract(resp.(R)))
			err = transientError(code)
		}
		if err != nil {
			p.leader = -1
		}
		return err
	})
	return code
}

// transientError returns the error for code if it depends on timing, and otherwise nil.
func transientError(code errorCode) error {
	switch err := kerr.ErrorForCode(int16(code)); {
	case err == kerr.CorruptMessage, err == kerr.UnstableOffsetCommit, err == kerr.NotEnoughReplicas:
		return nil
	case err == kerr.ConcurrentTransactions, kerr.IsRetriable(err):
		return err
	}
	return nil
}

// route sends partition requests to the leader. The client routes all other requests.
func (p *topic) route(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	partitionRequests := []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.DeleteRecords}
	if !slices.Contains(partitionRequests, kmsg.Key(req.Key())) {
		return p.client.Request(ctx, req)
	}
	if p.leader < 0 {
		partition, err := p.metadata(ctx, p.client)
		if err != nil {
			return nil, err
		}
		p.leader = partition.Leader
	}
	return p.client.Broker(int(p.leader)).Request(ctx, req)
}

func (p *topic) metadata(ctx context.Context, from kmsg.Requestor) (*kmsg.MetadataResponseTopicPartition, error) {
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &p.name}}}
	resp, err := req.RequestWith(ctx, from)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return nil, err
	}
	partition := &resp.Topics[0].Partitions[0]
	return partition, kerr.ErrorForCode(partition.ErrorCode)
}

func (p *topic) alterConfigs(kind kmsg.ConfigResourceType, resource string, changes settings) errorCode {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: resource}
	for name, value := range changes {
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
	return send(p, req, func(r *kmsg.IncrementalAlterConfigsResponse) int16 { return r.Resources[0].ErrorCode })
}

// set changes a topic setting. On success, it waits until all nodes have applied the change.
func (p *topic) set(name, value string) errorCode {
	code := p.alterConfigs(kmsg.ConfigResourceTypeTopic, p.name, settings{name: value})
	if code == 0 {
		// Kafka describes a change before it applies the change to the log, but it finishes one
		// metadata update before it describes the next.
		p.awaitSettings()
		p.awaitSettings()
	}
	return code
}

// awaitSettings changes a setting without a visible effect, and waits until all nodes describe it.
func (p *topic) awaitSettings() {
	const name = "file.delete.delay.ms"
	p.barrier++
	want := strconv.Itoa(60_000 + p.barrier)
	p.require(p.alterConfigs(kmsg.ConfigResourceTypeTopic, p.name, settings{name: want}))
	req := kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.name, ConfigNames: []string{name}},
	}}
	for _, node := range p.client.SeedBrokers() {
		p.await("propagate settings", func(ctx context.Context) error {
			resp, err := req.RequestWith(ctx, node)
			if err == nil && (len(resp.Resources[0].Configs) == 0 || *resp.Resources[0].Configs[0].Value != want) {
				return fmt.Errorf("%s is not %s", name, want)
			}
			return err
		})
	}
}

// reassign starts a reassignment, or cancels it if replicas is nil.
func (p *topic) reassign(replicas []int32) errorCode {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: p.name, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
	}}
	return send(p, req, func(r *kmsg.AlterPartitionAssignmentsResponse) int16 {
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	})
}

// reassignment describes the reassignment in progress, or returns "".
func (p *topic) reassignment() (description string) {
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	req.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: p.name, Partitions: []int32{0}}}
	p.require(send(p, req, func(r *kmsg.ListPartitionReassignmentsResponse) int16 {
		for _, listed := range r.Topics {
			for _, m := range listed.Partitions {
				description = fmt.Sprintf("replicas %v, adding %v, removing %v",
					sorted(m.Replicas), sorted(m.AddingReplicas), sorted(m.RemovingReplicas))
			}
		}
		return r.ErrorCode
	}))
	return description
}

// awaitReplicas waits until no reassignment is in progress and all nodes list the replicas in any order.
func (p *topic) awaitReplicas(want []int32) {
	for _, node := range p.client.SeedBrokers() {
		p.await("assignment", func(ctx context.Context) error {
			partition, err := p.metadata(ctx, node)
			if err != nil {
				return err
			}
			if !slices.Equal(sorted(partition.Replicas), sorted(want)) {
				return fmt.Errorf("got replicas %v, want %v", partition.Replicas, want)
			}
			if move := p.reassignment(); move != "" {
				return fmt.Errorf("still in progress: %s", move)
			}
			return nil
		})
	}
}

func sorted(nodes []int32) []int32 { return slices.Sorted(slices.Values(nodes)) }
