//go:build linux

package chaos

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/troupe-mq/troupe/e2e/internal/damage"
)

// maxDamagedPlaces limits the places that one fault damages on each node.
const maxDamagedPlaces = 5

// scrubIntervalWithDamage is so short that repairs coincide with the other faults of a round.
const scrubIntervalWithDamage = "3s"

// damageState belongs to the faults that damage stored entries.
type damageState struct {
	injector *damage.Injector // of the latest round with damage
	// places counts the damaged places, and whileStopped those of them on stopped nodes.
	places, whileStopped int
}

// prepareDamage waits for the repair of earlier damage if the round adds more, so that the injector
// knows every damaged entry.
func (r *Run) prepareDamage(round Round, l *workload) {
	r.t.Helper()
	if slices.ContainsFunc(round, func(f Fault) bool { return IsDamage(f.Kind) }) {
		r.damage.injector = damage.Survey(r.t, r.Cluster, l.topics[emptyTopic], l.topics[0], l.topics[bulkTopic])
	}
}

// applyDamage damages entries when the fault begins. Every second fault also stops its first node,
// which then starts with the damage.
func (r *Run) applyDamage(f *Fault, phase faultPhase) {
	r.t.Helper()

	if f.Strength < 0.5 {
		r.applyKill(&Fault{Nodes: f.Nodes[:1]}, phase)
	}
	if phase != phaseBegin {
		return
	}

	random := rand.New(rand.NewPCG(math.Float64bits(f.Strength), 0))
	for _, n := range f.Nodes {
		if r.powerOffCount[n] > 0 {
			continue
		}

		r.thaw(n) // writing to a frozen disk would block
		places := r.damage.injector.Inject(r.node(n), damageKinds[f.Kind], 1+random.IntN(maxDamagedPlaces), random)
		r.damage.places += places
		if r.downCount[n] > 0 {
			r.damage.whileStopped += places
		}
	}
}

// verifyRepairs requires intact storage on every node, and logs the totals of the run.
func (r *Run) verifyRepairs() {
	r.t.Helper()
	if r.damage == nil {
		return
	}

	r.Cluster.WaitStorageIntact()
	repairs := r.Cluster.Repairs()
	r.t.Logf("storage verify passes on every node; so far, %d places were damaged (%d on stopped nodes), "+
		"%d entries in %d ranges were repaired, and %d replicas were quarantined",
		r.damage.places, r.damage.whileStopped, repairs.Entries, repairs.Ranges, repairs.Quarantines)
}
