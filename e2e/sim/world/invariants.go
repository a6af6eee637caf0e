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
		1, "NoDataLoss", "an acknowledged record is never lost, reordered, or duplicated for an idempotent producer",
	}
	DurableBeforeAck = Invariant{
		2, "DurableBeforeAck", "entries and hard state are durable on a quorum before commit or acknowledgement",
	}
	MonotonicOffsets = Invariant{
		3, "MonotonicOffsets", "the high watermark and the last stable offset never decrease",
	}
	IdenticalReplicas = Invariant{
		4, "IdenticalReplicas", "replicas of a Raft group store identical bytes at every committed index",
	}
	OneLeader            = Invariant{5, "OneLeader", "a Raft group has at most one leader per term"}
	NoVoteAfterStateLoss = Invariant{
		6, "NoVoteAfterStateLoss", "a replica that lost any part of its durable state neither votes nor acknowledges",
	}
	UniqueIDs        = Invariant{7, "UniqueIDs", "Raft group IDs and replica IDs are never reused"}
	OneCluster       = Invariant{8, "OneCluster", "all nodes belong to the same cluster"}
	Retriable        = Invariant{9, "Retriable", "errors caused by an unavailable disk or leader are retriable"}
	RequestsComplete = Invariant{
		0, "RequestsComplete", "every request eventually receives a response or its connection is closed",
	}
	NoResourceLeak     = Invariant{11, "NoResourceLeak", "all resources acquired for a request are released"}
	AtomicTransactions = Invariant{12, "AtomicTransactions", "a transaction is atomic and completes in bounded time"}
	ExclusiveOwnership = Invariant{0, "ExclusiveOwnership",
		"a partition, share-group record or streams task has one owner at a time, and a " +
			"record is not delivered early or after completion"}
	MonotonicMetadata = Invariant{
		18, "MonotonicMetadata", "metadata that a node has applied never reverts, including across a restart",
	}
	TimeLimits   = Invariant{22, "TimeLimits", "every time limit on data takes effect within its documented delay"}
	BoundedState = Invariant{0, "BoundedState", "state grows with live data, not with history"}
	SafeMoves    = Invariant{
		23, "SafeMoves", "no step of a move leaves fewer voters or less rack tolerance than both its origin and target",
	}
	AuthorizedAccess = Invariant{14, "AuthorizedAccess", "every access to data is authorized"}
	VerifiedResults  = Invariant{20, "VerifiedResults", "a command that reports success has verified its result"}
	Available        = Invariant{15, "Available", "a healthy majority accepts writes while one fault persists"}
	AccurateStatus   = Invariant{20, "AccurateStatus", "readiness, the ISR and cluster health reflect a fault"}
	StableLeaders    = Invariant{0, "StableLeaders", "leadership changes only if a fault requires it"}
	NoUnexpectedExit = Invariant{0, "NoUnexpectedExit", "no process panics or exits unless a disk fault was injected"}
	Converges        = Invariant{0, "Converges", "the cluster recovers after all faults are healed"}
)

// Invariants lists all invariants.
var Invariants = []Invariant{
	NoDataLoss, DurableBeforeAck, MonotonicOffsets, IdenticalReplicas, OneLeader, NoVoteAfterStateLoss, UniqueIDs,
	OneCluster, Retriable, RequestsComplete, NoResourceLeak, AtomicTransactions, ExclusiveOwnership,
	NoUnexpectedExit, Converges, Available, AccurateStatus, StableLeaders, MonotonicMetadata, AuthorizedAccess,
	VerifiedResults, TimeLimits, BoundedState, SafeMoves,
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
	if w.Stopped || w.RestoredFromBackup && slices.Contains(historyInvariants, i) {
		return
	}

	v := Violation{i, fmt.Sprint(w.Now.Time().Sub(startTime)), fmt.Sprintf(format, a...)}
	w.Violations = append(w.Violations, v)
	w.Tracef(w.Clients, "VIOLATION of %s (%s): %s", i.Name, i.Text, v.Text)
	w.Stopped = true
}
