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
	restored := NewMachine()
	if err := restored.Restore(h.m.Snapshot()); err != nil {
		t.Fatal(err)
	}
	u := restored.Image().Topics["u"]
	got := fmt.Sprint(u.PartitionOwner(0), u.PartitionOwner(1), u.Owner, restored.Image().GroupOwners)
	if want := "1 3 4 map[g:5]"; got != want {
		t.Errorf("got owners %s, want %s", got, want)
	}
}

func TestTenantIsolationGroupConfigs(t *testing.T) {
	h, mallory := newFixture(t, 1), fairshare.Tenant{ID: 1}
	i := h.mustApply(configureGroup(mallory, "first", new("1")))
	for n := range maxGroupsWithConfigs - 2 { // Commands would take quadratic time.
		i.GroupConfigs[fmt.Sprint(n)], i.GroupOwners[fmt.Sprint(n)] = i.GroupConfigs["first"], mallory.ID
	}
	i.groupValues = parseConfigs(configdef.Group, i.GroupConfigs)
	h.mustApply(configureGroup(mallory, "last", new("1")))
	h.mustReject(configureGroup(mallory, "excess", new("1")))
	h.mustApply(configureGroup(fairshare.Tenant{ID: 2}, "alice", new("1")))
	h.mustApply(configureGroup(fairshare.Tenant{ID: 3, Admin: true}, "admin", new("1")))
	h.mustApply(configureGroup(mallory, "last", new("2")))
}
