package metadata

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

func configureGroup(as fairshare.Tenant, group string, value *string) Command {
	return Command{Caller: as, AlterGroup: &AlterGroup{Group: group, Set: map[string]*string{"a": value}}}
}

func TestOwnersPersist(t *testing.T) {
	h := newFixture(t, 1)
	id, placement := TopicID{2}, [][]NodeID{{1}}
	create := Command{CreateTopic: &CreateTopic{Name: "u", ID: id, Placement: placement}}

	// Command n has caller n, starting at 1, so each owner identifies the command that set it.
	for n, c := range []Command{
		create, create,
		{CreatePartitions: &CreatePartitions{ID: id, From: 1, Placement: placement}},
		{AlterConfigs: &AlterConfigs{Topic: &id}},
		configureGroup(fairshare.Tenant{}, "g", new("1")),
		configureGroup(fairshare.Tenant{}, "deleted", new("1")),
		configureGroup(fairshare.Tenant{}, "deleted", nil),
	} {
		c.Caller.ID = fairshare.ID(n + 1)
		h.mustApply(c)
	}

	restored := mustRestore(t, h.m.Snapshot()).Image()
	topic := restored.Topics["u"]
	if got := topic.PartitionOwner(0); got != 1 {
		t.Errorf("got partition 0 owner %v, want 1", got)
	}
	if got := topic.PartitionOwner(1); got != 3 {
		t.Errorf("got partition 1 owner %v, want 3", got)
	}
	if topic.Owner != 4 {
		t.Errorf("got topic owner %v, want 4", topic.Owner)
	}
	if got := fmt.Sprint(restored.GroupOwners); got != "map[g:5]" {
		t.Errorf("got group owners %q, want %q", got, "map[g:5]")
	}
}

func TestTenantIsolationGroupConfigs(t *testing.T) {
	h := newFixture(t, 1)
	mallory := fairshare.Tenant{ID: 1}
	i := h.mustApply(configureGroup(mallory, "first", new("1")))
	for n := range maxGroupsWithConfigs - 2 { // Commands would take quadratic time.
		i.GroupConfigs[fmt.Sprint(n)], i.GroupOwners[fmt.Sprint(n)] = i.GroupConfigs["first"], mallory.ID
	}
	i.groupValues = parseConfigs(configdef.Group, i.GroupConfigs)

	h.mustApply(configureGroup(mallory, "last", new("1")))
	h.mustReject(configureGroup(mallory, "excess", new("1")))

	// The limit affects neither other tenants nor changes to existing groups.
	h.mustApply(configureGroup(fairshare.Tenant{ID: 2}, "alice", new("1")))
	h.mustApply(configureGroup(fairshare.Tenant{ID: 3, Admin: true}, "admin", new("1")))
	h.mustApply(configureGroup(mallory, "last", new("2")))
}
