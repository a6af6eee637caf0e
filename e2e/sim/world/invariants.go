package world

import (
	"fmt"
	"slices"
)

// Invariant is a checked safety or liveness property. See docs/internals/invariants.md.
type Invariant struct {
	Number int // number in docs/internals/invariants.md; 0 if simulator-only
	Name   string
	Text   string
}

// The invariants checked by the simulator.
var (
	NoDataLoss = Invariant{
		Number: 1,
		Name:   "NoDataLoss",
		Text:   "an acknowledged record is never lost, reordered, or duplicated within a producer epoch",
	}
	DurableBeforeAck = Invariant{
		Number: 2,
		Name:   "DurableBeforeAck",
		Text:   "entries and hard state are durable on a quorum before commit or acknowledgement",
	}
	MonotonicOffsets = Invariant{
		Number: 3,
		Name:   "MonotonicOffsets",
		Text:   "the high watermark and the last stable offset never decrease",
	}
	IdenticalReplicas = Invariant{
		Number: 4,
		Name:   "IdenticalReplicas",
		Text:   "replicas of a Raft group store identical bytes at every committed index",
	}
	OneLeader = Invariant{
		Number: 5,
		Name:   "OneLeader",
		Text:   "a Raft group has at most one leader per term",
	}
	NoVoteAfterStateLoss = Invariant{
		Number: 6,
		Name:   "NoVoteAfterStateLoss",
		Text:   "a replica that lost any part of its durable state neither votes nor acknowledges",
	}
	UniqueIDs = Invariant{
		Number: 7,
		Name:   "UniqueIDs",
		Text:   "Raft group IDs and replica IDs are never reused",
	}
	OneCluster = Invariant{
		Number: 8,
		Name:   "OneCluster",
		Text:   "all nodes belong to the same cluster",
	}
	Retriable = Invariant{
		Number: 9,
		Name:   "Retriable",
		Text:   "errors caused by an unavailable disk or leader are retriable",
	}
	RequestsComplete = Invariant{
		Number: 0,
		Name:   "RequestsComplete",
		Text:   "every request eventually receives a response or its connection is closed",
	}
	NoResourceLeak = Invariant{
		Number: 11,
		Name:   "NoResourceLeak",
		Text:   "all resources acquired for a request are released",
	}
	AtomicTransactions = Invariant{
		Number: 12,
		Name:   "AtomicTransactions",
		Text:   "a transaction is atomic and completes in bounded time",
	}
	ExclusiveOwnership = Invariant{
		Number: 0,
		Name:   "ExclusiveOwnership",
		Text: "a partition, share-group record or streams task has one owner at a time, and a " +
			"record is not delivered early or after completion",
	}
	MonotonicMetadata = Invariant{
		Number: 18,
		Name:   "MonotonicMetadata",
		Text:   "metadata that a node has applied never reverts, including across a restart",
	}
	TimeLimits = Invariant{
		Number: 22,
		Name:   "TimeLimits",
		Text:   "every time limit on data takes effect within its documented delay",
	}
	BoundedState = Invariant{
		Number: 0,
		Name:   "BoundedState",
		Text:   "state grows with live data, not with history",
	}
	SafeMoves = Invariant{
		Number: 23,
		Name:   "SafeMoves",
		Text:   "no step of a move leaves fewer voters or less rack tolerance than both its origin and target",
	}
	SlowIsNotLost = Invariant{
		Number: 25,
		Name:   "SlowIsNotLost",
		Text:   "work that makes progress is never discarded and repeated, and shares a slow link fairly",
	}
	AuthorizedAccess = Invariant{
		Number: 14,
		Name:   "AuthorizedAccess",
		Text:   "every access to data is authorized",
	}
	VerifiedResults = Invariant{
		Number: 20,
		Name:   "VerifiedResults",
		Text:   "a command that reports success has verified its result",
	}
	Available = Invariant{
		Number: 15,
		Name:   "Available",
		Text:   "a healthy majority accepts writes while one fault persists",
	}
	AccurateStatus = Invariant{
		Number: 20,
		Name:   "AccurateStatus",
		Text:   "readiness, the ISR and cluster health reflect a fault",
	}
	StableLeaders = Invariant{
		Number: 0,
		Name:   "StableLeaders",
		Text:   "leadership changes only if a fault requires it",
	}
	NoUnexpectedExit = Invariant{
		Number: 0,
		Name:   "NoUnexpectedExit",
		Text:   "no process panics or exits unless a disk fault was injected",
	}
	Converges = Invariant{
		Number: 0,
		Name:   "Converges",
		Text:   "the cluster recovers after all faults are healed",
	}
)

// Invariants lists all invariants.
var Invariants = []Invariant{
	NoDataLoss, DurableBeforeAck, MonotonicOffsets, IdenticalReplicas, OneLeader, NoVoteAfterStateLoss, UniqueIDs,
	OneCluster, Retriable, RequestsComplete, NoResourceLeak, AtomicTransactions, ExclusiveOwnership,
	NoUnexpectedExit, Converges, Available, AccurateStatus, StableLeaders, MonotonicMetadata, AuthorizedAccess,
	VerifiedResults, TimeLimits, BoundedState, SafeMoves, SlowIsNotLost,
}

// historyInvariants depend on earlier state. They are disabled after every disk is restored from
// backup, because the newest backup may contain data missing from the rest. The remaining
// invariants restart from empty state (see ResetHistory).
var historyInvariants = []Invariant{
	NoDataLoss, DurableBeforeAck, MonotonicOffsets, IdenticalReplicas, AtomicTransactions, ExclusiveOwnership,
	MonotonicMetadata, SafeMoves,
}

// Violation is an invariant that did not hold.
type Violation struct {
	Invariant Invariant
	At        string // virtual time
	Text      string
}

func (v Violation) String() string {
	return fmt.Sprintf("%s at %s: %s", v.Invariant.Name, v.At, v.Text)
}

// ReportViolation records a violation and stops the simulation.
func (w *World) ReportViolation(i Invariant, format string, a ...any) {
	isDisabled := w.RestoredFromBackup && slices.Contains(historyInvariants, i) || w.Diverged && i == UniqueIDs
	if w.Stopped || isDisabled {
		return
	}

	v := Violation{Invariant: i, At: fmt.Sprint(w.Now.Time().Sub(startTime)), Text: fmt.Sprintf(format, a...)}
	w.Violations = append(w.Violations, v)
	w.Tracef(w.Clients, "VIOLATION of %s (%s): %s", i.Name, i.Text, v.Text)
	w.Stopped = true
}
