package storage

import "errors"

// PendingRepair is the error for a Damage of committed entries, which the node requests from other
// replicas. The replica remains in service, and the read can be repeated. A Store never returns it.
type PendingRepair struct {
	Damage *Damage
	// Wait blocks until the read is worth repeating. Actors must not call it. It is nil if the repair
	// is stalled, because the readers' deadline has passed.
	Wait func()
}

func (p *PendingRepair) Error() string {
	if p.Wait == nil {
		return p.Damage.Error() + "; it has not been repaired; see troupe cluster status"
	}
	return p.Damage.Error() + "; repairing it from another replica"
}

// Unwrap returns the Damage.
func (p *PendingRepair) Unwrap() error { return p.Damage }

// IsRepairPending reports whether err is a PendingRepair, stalled or not.
func IsRepairPending(err error) bool {
	_, ok := errors.AsType[*PendingRepair](err)
	return ok
}

// IsRepairInFlight reports whether err is a PendingRepair that is not stalled.
func IsRepairInFlight(err error) bool {
	p, ok := errors.AsType[*PendingRepair](err)
	return ok && p.Wait != nil
}

// AwaitRepair waits if err is a repair in flight, and reports whether the caller should repeat its
// read.
func AwaitRepair(err error) bool {
	p, ok := errors.AsType[*PendingRepair](err)
	if !ok || p.Wait == nil {
		return false
	}
	p.Wait()
	return true
}
