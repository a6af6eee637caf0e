package sim

// faultType identifies a class of injected fault.
type faultType int

const (
	faultPowerLoss faultType = iota
	faultKill
	faultClusterPowerLoss
	faultPartition
	faultOneWayPartition
	faultFlapping
	faultUnreliableNetwork
	faultSlowDisk
	faultFullDisk
	faultResponseLoss
	faultCorruption
	faultCrashLoop
	faultLeaderTransfer
	faultMisconfiguredNode
	faultPause
	faultClockJump
	faultCrashOnWrite
	faultTornWrite
	faultShutdown
	faultBucket
	faultHold
	faultSlowLinks
	faultDamage
	faultPausedDisk
)

// losesDurableData reports whether the fault can destroy acknowledged data on a disk.
func (t faultType) losesDurableData() bool { return t == faultCorruption || t == faultTornWrite }

// defaultFaults is the default fault distribution. Repetition increases a type's weight.
var defaultFaults = []faultType{
	faultPowerLoss, faultPowerLoss, faultKill, faultKill, faultClusterPowerLoss, faultPartition, faultOneWayPartition,
	faultFlapping, faultUnreliableNetwork, faultSlowDisk, faultFullDisk, faultResponseLoss, faultCorruption,
	faultCrashLoop, faultLeaderTransfer, faultMisconfiguredNode, faultPause, faultClockJump, faultClockJump,
	faultCrashOnWrite, faultTornWrite, faultShutdown, faultSlowLinks,
}

// reassignmentFaults favors faults that interrupt membership changes.
var reassignmentFaults = []faultType{
	faultPowerLoss, faultKill, faultKill, faultPartition, faultOneWayPartition, faultFlapping, faultSlowDisk,
	faultCrashLoop, faultLeaderTransfer, faultLeaderTransfer, faultLeaderTransfer, faultLeaderTransfer, faultPause,
	faultShutdown, faultShutdown, faultSlowLinks,
}

// electionFaults favors faults that interrupt elections: slow disks and partial connectivity.
var electionFaults = []faultType{
	faultPowerLoss, faultKill, faultPartition, faultPartition, faultPartition, faultOneWayPartition,
	faultOneWayPartition, faultFlapping, faultUnreliableNetwork, faultUnreliableNetwork, faultSlowDisk, faultSlowDisk,
	faultSlowDisk, faultSlowDisk,
	faultCrashLoop, faultLeaderTransfer, faultPause, faultPause,
}
