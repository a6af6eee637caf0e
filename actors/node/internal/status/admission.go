package status

import (
	"errors"
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/nodehealth"
)

// maxStartupTime is the time after which a node that has not started its listeners yields its
// leaderships.
const maxStartupTime = 10 * time.Second

// checkAdmission returns the reason why the node rejects clients, or nil. Readiness, the health
// report and leadership all depend on it, so every new reason belongs here. The exception is stale
// metadata, which package nodehealth detects itself. The error must not name any resource, because
// /readyz is public.
func (o *Observer) checkAdmission() error {
	if !o.hasJoined() {
		if cause := o.Membership.LastJoinError(); cause != "" {
			return fmt.Errorf("not a member of the cluster yet: %s", cause)
		}
		return errors.New("not a member of the cluster yet")
	}

	if err := o.Listeners.CheckListeners(); err != nil {
		return err
	}
	if o.StartupFile != nil {
		return o.StartupFile.CheckAdmission()
	}
	return nil
}

// hasJoined reports whether the node is registered and has started its listeners.
func (o *Observer) hasJoined() bool {
	select {
	case <-o.Ready:
		return true
	default:
		return false
	}
}

// Rejection returns the clients that the node rejects. A node that rejects any yields its
// leaderships. It does not block.
func (o *Observer) Rejection() nodehealth.Rejection {
	if !o.hasJoined() {
		// Placement avoids impaired nodes, so an ordinary start, or the wait for the other members of
		// a new cluster, would skew the first topics.
		isOverdue := o.nodeCtx.Now().Sub(o.nodeCtx.StartTime) >= maxStartupTime
		if isOverdue && o.nodeCtx.MetaLeader() >= 0 {
			return nodehealth.RejectsAll
		}
		return nodehealth.RejectsNone
	}

	switch {
	case o.checkAdmission() == nil:
		return nodehealth.RejectsNone
	case o.StartupFile != nil && o.StartupFile.CheckAdmission() != nil:
		return nodehealth.RejectsAll
	}
	return nodehealth.RejectsSome
}

// admissionConditions returns the reason why the node rejects clients, or else the failure of its
// startup file. A file that does both is one problem.
func (o *Observer) admissionConditions() []clusterhealth.Condition {
	fileFailure := ""
	if o.StartupFile != nil {
		fileFailure = o.StartupFile.Failure()
	}

	rejection := o.checkAdmission()
	switch {
	case rejection != nil && fileFailure != "":
		detail := fmt.Sprintf("%v; %s", rejection, fileFailure)
		return []clusterhealth.Condition{{Kind: clusterhealth.RejectingClients, Detail: detail}}
	case rejection != nil:
		return []clusterhealth.Condition{{Kind: clusterhealth.RejectingClients, Detail: rejection.Error()}}
	case fileFailure != "":
		return []clusterhealth.Condition{{Kind: clusterhealth.StartupFileFailed, Detail: fileFailure}}
	}
	return nil
}

// certificateConditions returns a condition for each listener whose certificate lacks the host that
// clients receive in the cluster metadata.
func (o *Observer) certificateConditions() (all []clusterhealth.Condition) {
	self := o.nodeCtx.Image().Nodes[o.nodeCtx.ID]
	if self == nil {
		return nil
	}

	for _, l := range self.Listeners {
		if err := o.Listeners.CheckCertificateHost(l.Name, l.Host); err != nil {
			all = append(all, clusterhealth.Condition{Kind: clusterhealth.CertificateHost, Detail: err.Error()})
		}
	}
	return all
}

// usersFileConditions returns a condition for each PLAIN users file that is not fully in effect.
func (o *Observer) usersFileConditions() (all []clusterhealth.Condition) {
	for _, err := range o.Listeners.CheckUsersFiles() {
		all = append(all, clusterhealth.Condition{Kind: clusterhealth.UsersFileInvalid, Detail: err.Error()})
	}
	return all
}
