package recovery

import (
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Recreation identifies a partition that lost all its replicas and receives a new Raft group (ADR 36).
type Recreation struct {
	RaftGroup storage.RaftGroupID
	Name      string
}

// RecreatedNames returns the names of the partitions that the plan recreates.
func (p *Plan) RecreatedNames() (names []string) {
	for _, r := range p.Recreations {
		names = append(names, r.Name)
	}
	return names
}

// addLostPartition adds a partition without a usable replica to the plan.
func (p *Plan) addLostPartition(image *metadata.Image, part *metadata.Partition, survivors []Survivor) {
	name := clusterhealth.PartitionName(part)
	if reason := recreationBlocker(image, part, p.Lost, survivors); reason != "" {
		p.Unrecoverable = append(p.Unrecoverable, name)
		p.Consequences = append(p.Consequences, fmt.Sprintf("%s remains offline: %s.", name, reason))
		return
	}

	p.Recreations = append(p.Recreations, Recreation{RaftGroup: part.RaftGroup, Name: name})
	for _, text := range consequencesOf(image, image.Topics[part.Topic]) {
		if !slices.Contains(p.Consequences, text) {
			p.Consequences = append(p.Consequences, text)
		}
	}
}

// recreationBlocker returns the reason why a partition must not be recreated, or "" if it may be.
func recreationBlocker(
	image *metadata.Image, part *metadata.Partition, lost []metadata.NodeID, survivors []Survivor,
) string {
	if part.RaftGroup == metadata.MetaRaftGroup {
		return "the metadata cannot be recreated; restore a data directory or a backup"
	}

	// The node of a surviving disk would delete its replica together with the old Raft group.
	for _, r := range part.Members() {
		if image.IsReplicaLost(r) || slices.Contains(lost, r.Node) {
			continue
		}
		isQuarantined := func(s Survivor) bool { return s.Replica == r.ID && s.OutOfService }
		if r.HasJoined() || slices.ContainsFunc(survivors, isQuarantined) {
			return fmt.Sprintf("node %d has an unusable replica that may contain intact records; "+
				"run troupe salvage on that node", r.Node)
		}
	}

	isExternalRegistry := part.Topic == metadata.Schemas && !image.RegistryOwns(part.Topic)
	if isExternalRegistry && !IsRefilled(image, image.Topics[part.Topic]) {
		return "an external schema registry would reuse the IDs of the lost schemas; stop it, run " +
			"`troupe topic delete _schemas --yes`, and restore or import the schemas"
	}
	return ""
}

// IsRefilled reports whether a mirror or an unfinished restore copies the records of t again, at their
// original offsets.
func IsRefilled(image *metadata.Image, t *metadata.Topic) bool {
	if t.Mirror.Active() {
		m := image.Mirrors[t.Mirror.Name]
		return m != nil && !m.IsCutOver(t.Name)
	}
	return t.Restoring
}

// consequencesOf describes the effects of recreating a partition of t.
func consequencesOf(image *metadata.Image, t *metadata.Topic) []string {
	switch {
	case t.Restoring:
		return []string{"Unfinished restores copy these partitions again when you repeat troupe backup restore."}
	case IsRefilled(image, t):
		return []string{"Mirrors copy these partitions again, as far as the source retains their records."}
	case t.Name == metadata.ConsumerOffsets:
		return []string{"Groups whose coordinator is lost lose their committed offsets. A running consumer rejoins, " +
			"but any consumer may apply auto.offset.reset, and thus skip or repeat records. To choose their " +
			"position, stop the groups now and run troupe group reset afterward."}
	case t.Name == metadata.ShareGroupState:
		return []string{"Share groups lose their progress in the partitions whose coordinator is lost. They apply " +
			"share.auto.offset.reset, and thus skip or repeat records."}
	case t.Name == metadata.TransactionState:
		return []string{
			"An open transaction whose coordinator is lost commits if any partition has its commit marker, and " +
				"otherwise aborts, even if its commit was acknowledged. Its producer must initialize again, which " +
				"some clients do only when they restart.",
			"Markers of transaction version 1 (librdkafka, and Java before 4.0) do not identify their transaction. " +
				"Such a transaction always aborts where it is still open, even if it has committed elsewhere.",
		}
	case t.Name == metadata.Schemas:
		return []string{"The schema registry loses all schemas and settings. To avoid reusing their IDs, it rejects " +
			"new schemas until you run `troupe backup restore --topic _schemas --before TIME_OF_LOSS` or " +
			"`troupe registry import`."}
	}

	all := []string{
		fmt.Sprintf("New records start at offset %d or higher, above every offset committed in Troupe. Consumers "+
			"and groups continue at the first new record. Offsets stored elsewhere are not checked: one that "+
			"exceeds the new start offset skips records.", int64(offsetGap)),
		"A transaction that wrote to a lost partition remains committed, or can still commit, without those records.",
	}
	if t.UsesBucket {
		all = append(all, "Tiered records remain readable. Deleted records reappear if their segments still exist.")
	}
	return all
}

// offsetGap separates the offsets of a recreated partition from those of its lost log, whose end is
// unknown. A partition with 10,000 records per second needs three years to cover it. Four gaps are
// within the range that a mirror can skip in one request.
const offsetGap = 1_000_000_000_000

// FirstOffset returns the offset of the first record of a recreated partition. highest is the highest
// offset that is known to have existed. The result is a multiple of offsetGap, and exceeds highest by
// at least half of it.
func FirstOffset(highest int64) int64 {
	return (highest + offsetGap + offsetGap/2) / offsetGap * offsetGap
}

// lostTermGap exceeds the terms that a lost partition is assumed to have used for elections and
// salvages.
const lostTermGap = 16 * storage.RecoveryTermGap

// FirstTerm returns a term above all leader epochs of a lost partition, which no surviving replica
// records. Restoring the disks raises the terms of all Raft groups, which metaTerm accounts for.
// Each forced recovery in the image may also have advanced the lost partition's term.
func FirstTerm(image *metadata.Image, lost *metadata.Partition, metaTerm uint64) uint64 {
	forcedRecoveries := uint64(len(image.Recoveries)) * storage.RecoveryTermGap
	return lost.FirstTerm + metaTerm + forcedRecoveries + lostTermGap
}
