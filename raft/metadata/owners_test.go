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

// Older versions ignore Caller, so it must have no effect below Level6.
func TestOwnersPersistFromLevel6(t *testing.T) {
	for level, want := range map[int16]string{Level5: "0 0 0 map[]", Level6: "1 3 4 map[g:5]"} {
		h := newFixtureWithMaxLevel(t, 1, Level6)
		h.mustApply(setLevelCommand(level))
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
		if got != want {
			t.Errorf("level %d: got owners %s, want %s", level, got, want)
		}
	}
}

func TestTenantIsolationGroupConfigs(t *testing.T) {
	h, mallory := newFixtureWithMaxLevel(t, 1, Level6), fairshare.Tenant{ID: 1}
	h.mustApply(setLevelCommand(Level6))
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
