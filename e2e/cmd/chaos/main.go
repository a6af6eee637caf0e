// Command chaos injects faults into a cluster of real processes under load. Run "task chaos --
// --help" for usage.
package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/chaos"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
)

const help = `Run a cluster with a network namespace and disk per node, apply producer, consumer and
transactional load, and inject faults. --seed determines the schedule. The first episode injects
each fault type once, and later episodes combine them.

The run verifies that:
  - acknowledged records are not lost, and idempotent writes are not reordered or duplicated
  - transactions are atomic, and each offset has one value
  - nodes without a quorum acknowledge no writes
  - committed offsets never decrease
  - share groups receive every committed record, not before its delivery time, and not again after
    its acceptance
  - Produce, Fetch and ListOffsets are linearizable
  - replicas are identical and no process panics
  - the cluster recovers after every round
  - damaged entries are repaired, so that "troupe storage verify" passes on every node

Damage affects the committed entries of running and stopped nodes, and leaves each entry an intact
copy.

The cluster also backs up continuously, and is mirrored by a standby whose nodes are killed. Each
episode ends with a promotion, and with restores of points from during and after the faults. Their
records, transactions and offsets must match the client history.

With --mixed-builds, the previous release (.ci/previous-release) forms both clusters, and each
episode runs it together with the current build. They take turns at leading the metadata. A stopped
node restarts with the other build, unless it is the last node of its own.

With --liveness, hold one fault at a time. Writes must resume within the given time, and /readyz,
the ISR and the cluster status must reflect the fault.

With --operations, run a sequence of cluster operations instead. The cluster must stabilize after
each operation and end balanced.

Requires Linux and root. Ctrl-C stops after the current round. A failed run prints the location of
its data and logs.

Faults:
`

// options are the command's flags.
type options struct {
	Duration    time.Duration
	Seed        uint64
	Faults      []string
	MaxFaults   int
	PowerLosses int
	Operations  int
	Liveness    time.Duration
	Plan        bool
	chaos.Config
}

func command() *cobra.Command {
	o := options{}
	c := &cobra.Command{
		Use:   "chaos",
		Short: "Inject faults into a cluster under load and verify its consistency",
		Long:  help + faultHelp(),
		Example: "  task chaos                      # each fault once, then combinations for two minutes\n" +
			"  task chaos -- --duration 2h --seed 7\n" +
			"  task chaos -- --faults split,pause --max-faults 2 --duration 10m\n" +
			"  task chaos -- --power-losses 100 --fs xfs\n" +
			"  task chaos -- --operations 100 --seed 7\n" +
			"  task chaos -- --mixed-builds --duration 30m\n" +
			"  task chaos -- --seed 7 --plan   # print the schedule",
		Args:          cobra.NoArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE: func(*cobra.Command, []string) error {
			if err := o.validate(); err != nil {
				return err
			}

			o.Standby = o.Standby && o.Operations == 0 && o.Liveness == 0
			o.Queues = o.Operations == 0 && o.Liveness == 0
			o.Damage = o.Operations+o.PowerLosses == 0 && o.Liveness == 0 &&
				slices.ContainsFunc(o.Faults, chaos.IsDamage)
			return run(&o)
		},
	}

	f := c.Flags()
	f.DurationVar(&o.Duration, "duration", 2*time.Minute, "time after which no new episode starts")
	f.Uint64Var(&o.Seed, "seed", uint64(time.Now().UnixNano()), "random seed for the schedule")
	f.StringSliceVar(&o.Faults, "faults", chaos.Names(), "fault types to inject")
	f.IntVar(&o.MaxFaults, "max-faults", 3, "maximum number of faults per round")
	f.IntVar(&o.PowerLosses, "power-losses", 0, "run this many cluster-wide power failures instead of other faults")
	f.IntVar(&o.Operations, "operations", 0, "run this many cluster operations instead of fault rounds")
	f.DurationVar(&o.Liveness, "liveness", 0, "hold each fault, and require writes to resume within this time")
	f.BoolVar(&o.Standby, "standby", true, "test backup and mirroring, except with --liveness and --operations")
	f.BoolVar(&o.MixedBuilds, "mixed-builds", false, "run the previous release on some nodes")
	f.BoolVar(&o.Plan, "plan", false, "print the schedule of the first episodes and exit")
	f.IntVar(&o.Nodes, "nodes", 3, "number of nodes")
	f.StringVar(&o.FS, "fs", "ext4", "file system of the nodes' disks: ext4 or xfs")
	f.Int64Var(&o.Disk, "disk", chaos.DefaultDisk, "disk size per node in bytes")
	f.StringVar(&o.Dir, "dir", os.TempDir(), "directory for disk images")

	return c
}

func faultHelp() string {
	var b strings.Builder
	for _, k := range chaos.Kinds {
		fmt.Fprintf(&b, "  %-16s%s\n", k.Name, k.Help)
	}

	b.WriteString("\nOperations:\n")
	for _, k := range opsplan.Kinds {
		if slices.Contains(opsplan.ProcessKindNames(), k.Name) {
			fmt.Fprintf(&b, "  %-13s%s\n", k.Name, k.Help)
		}
	}
	return strings.TrimSuffix(b.String(), "\n")
}

func (o *options) validate() error {
	hasOtherMode := o.Operations+o.PowerLosses > 0

	switch {
	case o.Nodes < 3 || o.Nodes > 9:
		return fmt.Errorf("invalid --nodes %d: must be between 3 and 9", o.Nodes)
	case o.MaxFaults < 1:
		return fmt.Errorf("invalid --max-faults %d: must be at least 1", o.MaxFaults)
	case o.Operations < 0 || (o.Operations > 0 && o.PowerLosses > 0):
		return fmt.Errorf("invalid --operations %d: cannot be negative or combined with --power-losses", o.Operations)
	case o.Operations > 0 && o.Nodes != 3:
		return fmt.Errorf("invalid --nodes %d: --operations requires 3", o.Nodes)
	case o.PowerLosses < 0:
		return fmt.Errorf("invalid --power-losses %d: cannot be negative", o.PowerLosses)
	case o.Liveness > 0 && (hasOtherMode || len(o.plan().Persistent(0, o.Liveness)) == 0):
		return fmt.Errorf("--liveness requires a fault that can persist, and excludes --operations and --power-losses")
	case len(o.Faults) == 0:
		return fmt.Errorf("--faults: name at least one of %s", strings.Join(chaos.Names(), ", "))
	case o.FS != "ext4" && o.FS != "xfs":
		return fmt.Errorf("invalid --fs %s: must be ext4 or xfs", o.FS)
	case o.Disk < 256<<20:
		return fmt.Errorf("invalid --disk %d: must be at least %d bytes", o.Disk, 256<<20)
	}

	return chaos.ValidateNames(o.Faults)
}

// plan returns the schedule generator for the flags.
func (o *options) plan() chaos.Plan { return chaos.Plan{Seed: o.Seed, Nodes: o.Nodes, Kinds: o.Faults} }

// operations returns the plan for --operations.
func (o *options) operations() []opsplan.Operation {
	return o.plan().Operations(0, o.Operations)
}

// Number of rounds between history checks.
const (
	powerLossesPerEpisode = 10
	roundsPerEpisode      = 6
)

// episode returns the rounds of a zero-based episode. remaining is the number of power failures
// still to inject.
func (o *options) episode(number, remaining int) []chaos.Round {
	rounds := o.clusterFaults(number, remaining)
	if o.Standby {
		return o.plan().WithStandbyKills(number, rounds)
	}
	return rounds
}

func (o *options) clusterFaults(number, remaining int) []chaos.Round {
	switch {
	case o.PowerLosses > 0:
		return o.plan().PowerLosses(number, min(remaining, powerLossesPerEpisode))
	case o.Liveness > 0:
		return o.plan().Persistent(number, o.Liveness)
	case number == 0:
		return o.plan().SingleFaultRounds(number)
	default:
		return o.plan().Mixed(number, roundsPerEpisode, o.MaxFaults)
	}
}

func main() {
	if err := command().Execute(); err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(1)
	}
}
