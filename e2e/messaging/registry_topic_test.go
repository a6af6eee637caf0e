package messaging

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func (s *registrySite) trimSchemas() error {
	r, err := s.admin.DeleteRecords(s.ctx, kadm.Offsets{metadata.Schemas: {0: {Topic: metadata.Schemas, At: 1}}})
	s.check(err)
	return r[metadata.Schemas][0].Err
}

func TestTopicIsProtectedOnlyWithRegistry(t *testing.T) {
	t.Parallel()
	owned := startRegistrySite(t, registrytest.Enable())
	ordinary := startRegistrySite(t, troupetest.Topic(metadata.Schemas, 1))
	owned.register("a", `"id":1,`)
	for _, change := range []struct {
		want  error
		apply func(*registrySite) error
	}{
		{kerr.PolicyViolation, func(s *registrySite) error { return s.produce(metadata.Schemas, nil) }},
		{kerr.PolicyViolation, func(s *registrySite) error {
			client := s.Client(kgo.TransactionalID("t"))
			s.check(client.BeginTransaction())
			defer client.EndTransaction(s.ctx, kgo.TryAbort)
			return client.ProduceSync(s.ctx, &kgo.Record{Topic: metadata.Schemas, Key: []byte("k")}).FirstErr()
		}},
		{kerr.PolicyViolation, (*registrySite).trimSchemas},
		{kerr.InvalidConfig, func(s *registrySite) error { return s.alterSchemas("cleanup.policy", "compact,delete") }},
		{nil, func(s *registrySite) error { return s.alterSchemas("segment.ms", "60000") }},
		{kerr.PolicyViolation, func(s *registrySite) error {
			r, err := s.admin.UpdatePartitions(s.ctx, 2, metadata.Schemas)
			s.check(err)
			return r.Error()
		}},
		{kerr.PolicyViolation, func(s *registrySite) error {
			return errorOf(s.admin.DeleteTopic(s.ctx, metadata.Schemas))
		}},
	} {
		owned.wantError(change.apply(owned), change.want)
		ordinary.check(change.apply(ordinary))
	}
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID = "t"
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: metadata.Schemas, Partitions: []int32{0}}}
	added, err := add.RequestWith(owned.ctx, owned.Client(kgo.MaxVersions(kversion.V3_0_0())))
	owned.check(err)
	owned.wantError(kerr.ErrorForCode(added.Topics[0].Partitions[0].ErrorCode), kerr.PolicyViolation)
	owned.register("b", `"id":2,`)
	owned.deleteSchemas()
	owned.check(owned.expect(1, "GET /subjects", "", "[]"))
}

func TestRegistryTopicCreationRequiresOneCompactedPartition(t *testing.T) {
	t.Parallel()
	s := startRegistrySite(t, registrytest.Enable(), troupetest.Setting("auto.create.topics.enable", "true"))
	request := kmsg.NewPtrMetadataRequest()
	request.AllowAutoTopicCreation, request.Topics = true, []kmsg.MetadataRequestTopic{{Topic: new(metadata.Schemas)}}
	response, err := request.RequestWith(s.ctx, s.Client())
	s.check(err)
	s.wantError(kerr.ErrorForCode(response.Topics[0].ErrorCode), kerr.UnknownTopicOrPartition)
	compact := map[string]*string{"cleanup.policy": new("compact")}
	s.wantError(errorOf(s.admin.CreateTopic(s.ctx, 2, 1, compact, metadata.Schemas)), kerr.InvalidPartitions)
	s.wantError(errorOf(s.admin.CreateTopic(s.ctx, 1, 1, nil, metadata.Schemas)), kerr.InvalidConfig)
	s.check(errorOf(s.admin.CreateTopic(s.ctx, 1, 1, compact, metadata.Schemas)))
	s.register("a", `"id":1,`)
}

func TestPartitionLeaderWithoutRegistry(t *testing.T) {
	t.Parallel()
	s := startRegistrySite(t, troupetest.Nodes(3), troupetest.Internal(registryhook.New("127.0.0.1:0"), 1, 2))
	if url := s.node().Image().Nodes[3].RegistryURL; url != "" {
		t.Fatalf("node 3 serves the registry at %s", url)
	}
	s.register("a", `"id":1,`)
	s.MoveLeader(metadata.Schemas, 0, 3)
	s.register("b", `"id":2,`)
	s.check(s.expect(2, "GET /subjects", "", `["a","b"]`))
	s.wantError(s.produce(metadata.Schemas, nil), kerr.PolicyViolation)
}

func (s *registrySite) countTombstones() (n int) {
	v := s.node().Replica(s.node().Image().Partition(metadata.Schemas, 0).RaftGroup).View()
	chunks, err := v.Read(v.LogStart, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: v.HighWatermark})
	s.check(err)
	for _, chunk := range chunks {
		for b, rest, ok := batch.Next(chunk); ok; b, rest, ok = batch.Next(rest) {
			s.check(b.Each(func(r batch.Record) bool {
				if r.Value == nil {
					n++
				}
				return true
			}))
		}
	}
	return n
}

func TestRegistryIsolatedNodeAppliesDeletionWithoutTombstone(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	s := startRegistrySite(t, troupetest.Nodes(3), registrytest.Enable(),
		troupetest.Setting("log.cleaner.backoff.ms", "100"))
	s.register("kept", `"id":1,`)
	s.register("deleted", `"id":2,`)
	s.check(s.alterSchemas("segment.ms", "100"))
	s.check(s.alterSchemas("delete.retention.ms", "0"))
	s.check(s.alterSchemas("min.cleanable.dirty.ratio", "0"))
	s.MoveLeader(metadata.Schemas, 0, 1)
	s.check(s.expect(3, "GET /subjects", "", `["deleted","kept"]`))
	s.Isolate(3)
	s.check(s.expect(1, "DELETE /subjects/deleted", "", "[1]"))
	s.check(s.expect(1, "DELETE /subjects/deleted?permanent=true", "", "[1]"))
	polltest.Until(t, "the removal of the tombstones", func() bool { return s.countTombstones() == 0 })
	s.Heal()
	s.eventually("node 3 applies the deletion", func() error {
		return s.expect(3, "GET /subjects?deleted=true", "", `["kept"]`)
	})
	s.MoveLeader(metadata.Schemas, 0, 3)
	s.register("next", `"id":3,`)
}
