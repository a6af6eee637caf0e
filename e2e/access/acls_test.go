package access

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// from has a client come from an address of this machine, by which ACLs know it.
func from(address string) kgo.Opt {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(address)}}
	return kgo.Dialer(d.DialContext)
}

const (
	operator = "127.0.0.1"
	guest    = "127.0.0.2"
)

// guarded starts a cluster in which the operator may do everything, and others what ACLs say.
func guarded(t *testing.T) (*troupetest.Cluster, *kadm.Client) {
	t.Helper()
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Topic("secret", 3),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer), troupetest.Setting("allow.everyone.if.no.acl.found", "true"))
	admin := kadm.NewClient(c.Client(from(operator)))
	create(t, admin, kadm.NewACLs().Topics("*").Groups("*").TransactionalIDs("*").Clusters().
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll).Allow("User:ANONYMOUS").AllowHosts(operator))
	return c, admin
}

func create(t *testing.T, admin *kadm.Client, acls *kadm.ACLBuilder) {
	t.Helper()
	created, err := admin.CreateACLs(t.Context(), acls)
	if err != nil {
		t.Fatal(err)
	}
	for _, one := range created {
		if one.Err != nil {
			t.Fatal(one.Err, one.ErrMessage)
		}
	}
}

func mayUse(topic, group string) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(topic).Groups(group).ResourcePatternType(kadm.ACLPatternLiteral).
		Operations(kadm.OpRead, kadm.OpWrite).Allow("User:ANONYMOUS").AllowHosts(guest + "/32")
}

// must returns what a call returned, and fails the test over its error.
func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}

// awaitListed waits until every node lists so many topics to a client: all of them know its ACLs.
func awaitListed(t *testing.T, client *kgo.Client, topics int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for node := 1; node <= 3; node++ {
		for listed := -1; listed != topics; {
			r, err := client.Broker(node).Request(ctx, kmsg.NewPtrMetadataRequest())
			if err != nil {
				t.Fatalf("node %d lists %d topics, and should %d: %v", node, listed, topics, err)
			}
			listed = len(r.(*kmsg.MetadataResponse).Topics)
		}
	}
}

// A client sees, writes and reads what its ACLs allow, and is told no more.
func TestAClientDoesWhatItsACLsAllow(t *testing.T) {
	c, admin := guarded(t)
	create(t, admin, mayUse("orders", "g"))
	awaitListed(t, c.Client(from(guest)), 1) // a consumer asks at once, and tells of a refusal later
	client := c.Client(from(guest), kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("g"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	asked := kadm.NewClient(client)
	if all, err := asked.ListTopics(t.Context()); err != nil || len(all) != 1 || !all.Has("orders") {
		t.Errorf("it is told of %v (%v)", all.Names(), err)
	}
	write := func(topic string) error {
		return client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr()
	}
	if err := write("orders"); err != nil {
		t.Errorf("written to its own topic: %v", err)
	}
	for _, topic := range []string{"secret", "nothing"} {
		if err := write(topic); !errors.Is(err, kerr.TopicAuthorizationFailed) {
			t.Errorf("written to %s: %v", topic, err)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if got := client.PollFetches(ctx); got.Err() != nil || got.NumRecords() == 0 {
		t.Errorf("read from its own topic: %d records, %v", got.NumRecords(), got.Err())
	}
	if err := client.CommitUncommittedOffsets(ctx); err != nil {
		t.Errorf("committed offsets of its own group: %v", err)
	}
	if err := client.LeaveGroupContext(ctx); err != nil {
		t.Error(err)
	}
	if got, err := asked.DeleteGroups(ctx, "g"); !errors.Is(errors.Join(err, got["g"].Err), kerr.GroupAuthorizationFailed) {
		t.Errorf("a group is deleted by who may read it only: %+v, %v", got, err)
	}
	filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().Deny().AllowHosts().DenyHosts()
	for _, got := range must(asked.DescribeACLs(ctx, filter))(t) {
		if !errors.Is(got.Err, kerr.ClusterAuthorizationFailed) || len(got.Described) > 0 {
			t.Errorf("ACLs: %+v", got)
		}
	}
	if got, err := asked.DeleteTopics(ctx, "secret"); err != nil || !errors.Is(got["secret"].Err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a topic of others is deleted: %+v, %v", got, err)
	}
}

// keepWriting has the operator write to every partition without a pause, until stop is called,
// which says how many records that were. None may be refused for what changes for others.
func keepWriting(t *testing.T, c *troupetest.Cluster) (stop func() int64) {
	client := c.Client(from(operator), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var writers sync.WaitGroup
	var written atomic.Int64
	var enough atomic.Bool
	for p := range int32(3) {
		writers.Go(func() {
			for more := true; more; more = !enough.Load() {
				records := make([]*kgo.Record, 20)
				for i := range records {
					records[i] = &kgo.Record{Topic: "orders", Partition: p, Value: make([]byte, 1000)}
				}
				if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
					t.Errorf("the operator writes to partition %d: %v", p, err)
					return
				}
				written.Add(int64(len(records)))
			}
		})
	}
	return func() int64 {
		enough.Store(true)
		writers.Wait()
		return written.Load()
	}
}

// What is given to a client and what is taken from it counts for all partitions within a second of
// being asked for, while it and others write. A machine that does much else may be late now and
// then, so the median counts: of grants and of revocations, each by themselves.
func TestACLsChangeUnderLoad(t *testing.T) {
	c, admin := guarded(t)
	stop := keepWriting(t, c)
	defer func() { t.Logf("%d records were written meanwhile", stop()) }()
	client := c.Client(from(guest), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(20*time.Millisecond))
	write := func(partition int32) error { // each is led by another node
		return client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Partition: partition, Value: []byte("v")}).FirstErr()
	}
	// until returns how long after a time every partition has answered so.
	until := func(began time.Time, want error) time.Duration {
		for p := range int32(3) {
			for err := write(p); !errors.Is(err, want); err = write(p) {
				if time.Since(began) > time.Minute {
					t.Fatalf("partition %d answers %v, and should %v", p, err, want)
				}
			}
		}
		return time.Since(began)
	}
	var grants, revocations []time.Duration
	for range 9 {
		began := time.Now()
		create(t, admin, mayUse("orders", "g"))
		grants = append(grants, until(began, nil))
		began = time.Now()
		if deleted, err := admin.DeleteACLs(t.Context(), mayUse("orders", "g")); err != nil || len(deleted) == 0 {
			t.Fatal(deleted, err)
		}
		revocations = append(revocations, until(began, kerr.TopicAuthorizationFailed))
	}
	for what, took := range map[string][]time.Duration{"grants": grants, "revocations": revocations} {
		slices.Sort(took)
		median := took[len(took)/2]
		t.Logf("%s: the median %v, the slowest %v", what, median, slices.Max(took))
		if median > time.Second {
			t.Errorf("%s were in force after %v, want most within a second", what, took)
		}
	}
}
