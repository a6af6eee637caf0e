package broker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A user who may describe all groups, but only some topics, still gets the lag in these topics.
func TestGroupLagIgnoresOtherGroupsOfHiddenTopics(t *testing.T) {
	_, options := startSecuredBroker(t)
	admin := newSuperUserClient(t, options, "open", "hidden")
	acl := kadm.NewACLs().Allow("User:alice").AllowHosts().Topics("open").Groups("*").Operations(kadm.OpDescribe)
	if _, err := kadm.NewClient(admin).CreateACLs(t.Context(), acl); err != nil {
		t.Fatal(err)
	}

	var names []string
	for _, topic := range []string{"hidden", "open"} {
		produceRecords(t, admin, &kgo.Record{Topic: topic})
		start := kadm.Offsets{topic: {0: {Topic: topic, LeaderEpoch: -1}}}
		for _, group := range []string{topic + "-classic", topic + "-consumer"} {
			polltest.Eventually(t, "the first commit", func(ctx context.Context) error {
				return kadm.NewClient(admin).CommitAllOffsets(ctx, group, start)
			})
		}

		reader := slices.Concat(options, []kgo.Opt{kgo.ConsumeTopics(topic), kgo.DisableAutoCommit()})
		clienttest.New(t, nil, append(reader, kgo.ConsumerGroup(topic+"-classic"))...)
		clienttest.New(t, nil, append(reader, kgo.ConsumerGroup(topic+"-consumer"), kgo.ServerSideBalancer())...)
		names = append(names, topic+"-classic", topic+"-consumer")
	}

	checkLags := func(ctx context.Context, client adminclient.Client, known []string) error {
		lags, err := client.LoadOffsetLags(ctx, names)
		for _, name := range names {
			total := adminclient.TotalLag(lags[name])
			isWrong := total.IsKnown() && (total.Lag != 1 || lags[name][0].Members == "")
			if isWrong || total.IsKnown() != slices.Contains(known, name) {
				return errors.Join(fmt.Errorf("%s has the lag %+v", name, lags[name]), err)
			}
		}
		return nil
	}
	polltest.Eventually(t, "all partitions are assigned", func(ctx context.Context) error {
		return checkLags(ctx, adminclient.New(admin), names)
	})

	// The first mechanism wins, so admin's must be replaced.
	login := kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism())
	alice := adminclient.New(clienttest.New(t, nil, slices.Replace(options, 1, 2, login)...))
	if _, err := alice.ListTopics(t.Context()); err != nil { // fills the metadata cache, as `top` does
		t.Fatal(err)
	}
	if err := checkLags(t.Context(), alice, []string{"open-classic", "open-consumer"}); err != nil {
		t.Error(err)
	}
	if _, err := alice.DescribeAnyGroup(t.Context(), "hidden-consumer"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("describing a group of a hidden topic: got %v, want TOPIC_AUTHORIZATION_FAILED", err)
	}
}
