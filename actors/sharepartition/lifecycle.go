package sharepartition

// phase is the actor's progress in loading the persisted share-partition state.
//
//	unloaded     -> loading       a request or resumption arrives while the replica is the leader
//	loading      -> active        the persisted start offset is valid
//	loading      -> seeking       the start offset must be looked up by timestamp
//	loading      -> initializing  the start offset is new, or the log was truncated
//	seeking      -> initializing  the lookup completed
//	initializing -> active        the start offset is durable
//	any          -> unloaded      leadership changed or an operation failed; see actor.unloadState
type phase int8

const (
	phaseUnloaded     phase = iota // no state in memory and no read in flight
	phaseLoading                   // reading the state from the share coordinator
	phaseSeeking                   // searching the log for the start offset
	phaseInitializing              // persisting the start offset; no records are delivered yet
	phaseActive                    // serving fetches and acknowledgements
)

// demand describes whether members still need the actor. It is independent of the phase. The actor
// always completes its in-flight operations before it stops.
type demand int8

const (
	demandInUse   demand = iota // a share session may fetch from the partition
	demandIdle                  // no session includes the partition; stop once no records are locked
	demandClosing               // the group's last member has left this node; terminal
)

// isLoaded reports whether the delivery state is in memory, that is, whether a.delivery is non-nil.
func (a *actor) isLoaded() bool { return a.phase == phaseInitializing || a.phase == phaseActive }

// awaitingResponse reports whether a state read, an offset lookup or a state write is in flight. At most
// one of them is in flight at a time.
func (a *actor) awaitingResponse() bool {
	return a.phase == phaseLoading || a.phase == phaseSeeking || a.stateWriteInFlight
}

// stopIfUnused stops the actor if no member needs it and all writes have completed. Members that no
// longer fetch from the partition can still acknowledge the records that they hold.
func (a *actor) stopIfUnused(now int64) {
	writeDelayed := a.isLoaded() && a.nextWriteAt > now
	retryPending := a.deadLetterRetry.isWaiting() && !a.replicaRemoved
	if a.awaitingResponse() || a.deadLettersInFlight || retryPending || writeDelayed {
		return
	}

	switch {
	case a.demand == demandClosing:
		a.host.stopActor(a)
	case a.demand == demandIdle && (!a.isLoaded() || a.delivery.Progress().Locked == 0):
		a.demand = demandInUse // the actor keeps running if a member has returned
		a.host.stopIfStillUnused(a)
	}
}
