package membership

import (
	"encoding/base64"
	"reflect"
	"time"

	"github.com/google/uuid"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Register registers the node in the metadata. If the cluster has no ID yet, the metadata leader
// assigns it first. It returns false if the node stops.
//
// The node counts as registered once its command is applied, even if the stored record differs.
// MaintainRegistration corrects any difference in the background.
func (m *Manager) Register() bool {
	for registered := false; !registered && !m.isRegistered(); {
		formed := m.nodeCtx.Image().ClusterID != ""
		switch {
		case !formed && m.nodeCtx.IsMetaLeader():
			m.trySubmit(metadata.Command{FormCluster: &metadata.FormCluster{
				ClusterID:    newClusterID(),
				InitialNodes: m.nodeCtx.Identity().BootstrapMembers,
				Levels:       m.initialFeatureLevels(),
			}})
		case formed:
			registered = m.trySubmit(m.registerCommand())
			if !registered {
				m.awaitImage()
			}
		default:
			m.awaitImage()
		}
	}

	m.servingSince = m.nodeCtx.Now()
	return !m.nodeCtx.Stopped()
}

func (m *Manager) registerCommand() metadata.Command {
	return metadata.Command{RegisterNode: &metadata.RegisterNode{Node: m.nodeCtx.Registration()}}
}

// Backoff bounds for MaintainRegistration.
const (
	minReregisterBackoff = 5 * time.Second
	maxReregisterBackoff = 5 * time.Minute
)

// MaintainRegistration registers the node again whenever its metadata record is outdated, until the
// node stops. It retries with exponential backoff, so that a record that never matches cannot flood
// the metadata log.
func (m *Manager) MaintainRegistration() {
	retries := 0
	for m.nodeCtx.Wait(backoff.Delay(retries, minReregisterBackoff, maxReregisterBackoff), m.nodeCtx.Stopping) != 0 {
		current := m.nodeCtx.Image().Nodes[m.nodeCtx.ID]
		isSameDisk := current != nil && current.Incarnation == m.nodeCtx.Identity().Incarnation
		if !isSameDisk || m.isRegistered() {
			retries = 0
			continue
		}

		retries++
		if retries > 1 {
			m.nodeCtx.Log.Warn("node registration is incomplete; retrying", "attempt", retries)
		}

		ctx, cancel := m.nodeCtx.Timeout(m.nodeCtx.Context, nodectx.CommandTimeout)
		_, err := m.Metadata.Submit(ctx, m.registerCommand())
		cancel()
		if err != nil {
			m.nodeCtx.Log.Debug("failed to update node registration", "error", err)
		}
	}
}

// registerRetryInterval is the maximum wait for a new image before a retry.
const registerRetryInterval = 50 * time.Millisecond

// awaitImage waits for a new image, registerRetryInterval or shutdown.
func (m *Manager) awaitImage() {
	m.nodeCtx.Wait(registerRetryInterval, m.nodeCtx.ImageChanged.Changed(), m.nodeCtx.Stopping)
}

// isRegistered reports whether the image has this node's current registration. It also returns true
// during shutdown, to end retry loops.
func (m *Manager) isRegistered() bool {
	current := m.nodeCtx.Image().Nodes[m.nodeCtx.ID]
	if current == nil {
		return m.nodeCtx.Stopped()
	}

	want := m.nodeCtx.Registration()

	// The state, such as draining, is set by the cluster and is not part of the registration.
	want.State = current.State
	return m.nodeCtx.Stopped() || reflect.DeepEqual(*current, want)
}

// trySubmit submits a command and reports whether it was applied. It waits briefly after a
// transient error. A rejection fails the node.
func (m *Manager) trySubmit(c metadata.Command) bool {
	ctx, cancel := m.nodeCtx.Timeout(m.nodeCtx.Context, nodectx.CommandTimeout)
	defer cancel()

	result, err := m.Metadata.Submit(ctx, c)
	switch {
	case err != nil && !m.nodeCtx.Stopped():
		m.nodeCtx.Log.Warn("failed to submit metadata command; retrying", "error", err)
		m.awaitImage()
	case result.Err != nil:
		m.nodeCtx.FatalUnlessStopping(result.Err)
	}
	return err == nil && result.Err == nil
}

// newClusterID generates a cluster ID in Kafka's format: a random UUID as 22 base64 characters.
func newClusterID() string {
	id := metadata.WithoutLeadingDash(uuid.New())
	return base64.RawURLEncoding.EncodeToString(id[:])
}
