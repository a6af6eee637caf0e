package broker_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// protectiveSettings retain and restrict more than the defaults.
var protectiveSettings = map[string]string{
	"log.retention.hours": "-1", configdef.AuthorizerClass: configdef.StandardAuthorizer,
}

func TestReplacementRequiresAcceptanceOfEndingSettings(t *testing.T) {
	t.Parallel()
	c := startSettingsCluster(t, nil)
	c.start(3, protectiveSettings)
	c.kill(3)
	delete(c.brokers, 3)

	var plan node.Replacement
	polltest.Eventually(t, "a plan", func(ctx context.Context) (err error) {
		plan, err = c.node(1).PlanReplacement(ctx, 3)
		return err
	})
	got := strings.Join(plan.Consequences, "\n")
	for _, want := range []string{"log.retention.ms: -1 applies", "604800000 applies", "the ACLs are not enforced"} {
		if !strings.Contains(got, want) {
			t.Errorf("got the consequences %q, want %q", got, want)
		}
	}

	if err := c.node(1).Replace(polltest.Context(t), node.ReplaceRequest{Node: 3}); err == nil {
		t.Error("node 3 was replaced, although the operator did not accept the consequences")
	}
}

// Neither node is the only one with the values.
func TestRecoveryPlanListsEndingSettings(t *testing.T) {
	t.Parallel()
	c := startSettingsCluster(t, nil)
	lost := []metadata.NodeID{2, 3}
	for _, id := range lost {
		c.start(id, protectiveSettings)
	}
	for _, id := range lost {
		c.kill(id)
		delete(c.brokers, id)
	}

	var plan recovery.Plan
	polltest.Eventually(t, "a plan", func(ctx context.Context) (err error) {
		plan, err = c.node(1).PlanRecovery(ctx, lost)
		return err
	})

	got := strings.Join(plan.Consequences, "\n")
	for _, want := range []string{"log.retention.ms: -1 applies", "the ACLs are not enforced"} {
		if !strings.Contains(got, want) {
			t.Errorf("got the consequences %q, want %q", got, want)
		}
	}
}

func TestAutomaticReplacementWaitsForEndingSettings(t *testing.T) {
	t.Parallel()
	c := startSettingsCluster(t, nil)
	config := c.configs[3]
	config.Control.Advertised = config.Peers[3].Control // The replacement must respond there.
	c.configs[3] = config
	c.start(3, protectiveSettings)

	lostDisk := c.node(1).Image().Nodes[3].Incarnation
	c.kill(3)
	empty := newMemberConfig(t, 3, 3, hooks.InMemory(memory.New()), c.network)
	empty.Control = config.Control
	empty.AutoReplaceDisk = true
	c.configs[3] = empty

	c.launch(3, nil)

	polltest.Eventually(t, "the empty node states its reason", func(context.Context) error {
		if err := c.node(3).CheckReady(); err == nil || !strings.Contains(err.Error(), "the ACLs are not enforced") {
			return fmt.Errorf("got readiness error %v", err)
		}
		return nil
	})
	if got := c.node(1).Image().Nodes[3].Incarnation; got != lostDisk {
		t.Fatalf("node 3 has registered disk %d, want %d", got, lostDisk)
	}

	c.kill(3)
	c.launch(3, protectiveSettings)
	c.awaitAll()
}
