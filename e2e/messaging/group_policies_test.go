//go:build kafka

package messaging

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// For each migration policy, Troupe matches Kafka in admitting mixed-protocol members and
// converting the group type.
func TestMigrationPoliciesMatchKafka(t *testing.T) {
	for _, policy := range []string{"bidirectional", "upgrade", "downgrade", "disabled"} {
		t.Run(policy, func(t *testing.T) {
			const setting = "group.consumer.migration.policy"
			kafkaCluster := cluster.Start(t, 1, cluster.WithFlavor(cluster.Kafka{Jars: javatools.Jars(t)}),
				cluster.NoVerify(), cluster.Set("offsets.topic.num.partitions", "1"),
				cluster.Set("group.initial.rebalance.delay.ms", "0"), cluster.Set(setting, policy))
			troupeCluster := troupetest.Start(t, troupetest.Setting(setting, policy))
			want, got := runMigrationScenario(t, kafkaCluster.Client()), runMigrationScenario(t, troupeCluster.Client())
			if t.Log(want); got != want {
				t.Errorf("troupe\n%s\nkafka\n%s", got, want)
			}
		})
	}
}

// runMigrationScenario joins members of each protocol to a group of the other protocol and returns
// a transcript.
func runMigrationScenario(t *testing.T, client *kgo.Client) string {
	var b strings.Builder
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(t.Context(), 2, 1, nil, workTopic); err != nil {
		t.Fatal(err)
	}
	logResult := func(step string, code int16) {
		fmt.Fprintf(&b, "%s: %v\n", step, kerr.ErrorForCode(code))
	}
	logGroupType := func(group string) {
		all, err := admin.ListGroupsByType(t.Context(), []string{"consumer"})
		_, isConsumer := all[group]
		fmt.Fprintf(&b, "%s is of the consumer protocol: %v, %v\n", group, isConsumer, err)
	}
	id, code := joinClassic(t, client, "was-classic", "")
	logResult("classic member creates the group", code)
	logResult("consumer member joins", consumerHeartbeat(t, client, "was-classic", 0))
	logGroupType("was-classic")
	logResult("classic member leaves", leaveClassic(t, client, "was-classic", id))
	logGroupType("was-classic")

	logResult("consumer member creates the group", consumerHeartbeat(t, client, "was-consumer", 0))
	id, code = joinClassic(t, client, "was-consumer", "")
	logResult("a classic member joins it", code)
	logGroupType("was-consumer")
	logResult("consumer member leaves", consumerHeartbeat(t, client, "was-consumer", -1))
	if code == 0 { // The conversion may require a rebalance.
		joinClassic(t, client, "was-consumer", id)
		joinClassic(t, client, "was-consumer", id)
	}
	logGroupType("was-consumer")
	return b.String()
}

// joinClassic performs JoinGroup and SyncGroup. member is empty for the first join.
func joinClassic(t *testing.T, client *kgo.Client, group, member string) (id string, code int16) {
	t.Helper()
	metadata := kmsg.NewConsumerMemberMetadata()
	metadata.Version, metadata.Topics = 1, []string{workTopic}
	r, p := kmsg.NewPtrJoinGroupRequest(), kmsg.NewJoinGroupRequestProtocol()
	r.Group, r.MemberID, r.ProtocolType, r.SessionTimeoutMillis, r.RebalanceTimeoutMillis =
		group, member, "consumer", 30_000, 30_000
	p.Name, p.Metadata = "range", metadata.AppendTo(nil)
	r.Protocols = append(r.Protocols, p)
	var got *kmsg.JoinGroupResponse
	for began := time.Now(); time.Since(began) < 20*time.Second; {
		var err error
		if got, err = r.RequestWith(t.Context(), client); err != nil {
			t.Fatal(err)
		}
		if r.MemberID = got.MemberID; got.ErrorCode != kerr.MemberIDRequired.Code &&
			!kerr.IsRetriable(kerr.ErrorForCode(got.ErrorCode)) {
			break
		}
	}
	if got.ErrorCode == 0 {
		s := kmsg.NewPtrSyncGroupRequest()
		s.Group, s.MemberID, s.Generation = group, got.MemberID, got.Generation
		s.ProtocolType, s.Protocol = kmsg.StringPtr("consumer"), got.Protocol
		if got.LeaderID == got.MemberID {
			a, assigned := kmsg.NewSyncGroupRequestGroupAssignment(), kmsg.NewConsumerMemberAssignment()
			a.MemberID, a.MemberAssignment = got.MemberID, assigned.AppendTo(nil)
			s.GroupAssignment = append(s.GroupAssignment, a)
		}
		synced, err := s.RequestWith(t.Context(), client)
		switch {
		case err != nil:
			t.Fatal(err)
		case synced.ErrorCode == kerr.RebalanceInProgress.Code:
			return joinClassic(t, client, group, got.MemberID)
		case synced.ErrorCode != 0:
			t.Fatal(synced)
		}
	}
	return got.MemberID, got.ErrorCode
}

func leaveClassic(t *testing.T, client *kgo.Client, group, id string) int16 {
	t.Helper()
	r, m := kmsg.NewPtrLeaveGroupRequest(), kmsg.NewLeaveGroupRequestMember()
	r.Group, m.MemberID = group, id
	r.Members = append(r.Members, m)
	got, err := r.RequestWith(t.Context(), client)
	if err != nil {
		t.Fatal(err)
	}
	return got.ErrorCode
}

// consumerHeartbeat joins with epoch 0 or leaves with epoch -1, using the consumer protocol.
func consumerHeartbeat(t *testing.T, client *kgo.Client, group string, epoch int32) (code int16) {
	t.Helper()
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Group, r.MemberID, r.MemberEpoch = group, "by-consumer-protocol", epoch
	if epoch == 0 {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames, r.Topics =
			30_000, []string{workTopic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}
	for began := time.Now(); time.Since(began) < 20*time.Second; {
		got, err := r.RequestWith(t.Context(), client)
		if err != nil {
			t.Fatal(err)
		}
		if code = got.ErrorCode; code == 0 || !kerr.IsRetriable(kerr.ErrorForCode(code)) {
			break
		}
	}
	return code
}
