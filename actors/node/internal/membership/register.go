package membership

import (
	"encoding/base64"
	"reflect"
	"time"

	"github.com/google/uuid"

	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Register makes the node a member: it gives the cluster its id where this node leads __meta,
// enters the node into the image, opens the doors to clients, and says so.
func (m *Membership) Register() {
	for !m.registered() {
		formed := m.here.Image().ClusterID != ""
		switch {
		case !formed && m.here.IsMetaLeader():
			m.command(metadata.Command{FormCluster: &metadata.FormCluster{
				ClusterID: newClusterID(), InitialNodes: m.here.Identity().BootstrapMembers, Levels: m.initialFeatureLevels(),
			}})
		case formed && m.command(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: m.Describe()}}):
			m.entered()
			return
		default:
			m.awaitImage()
		}
	}
	m.entered()
}

// entered lets clients in.
func (m *Membership) entered() {
	if m.here.Stopped() {
		return
	}
	m.serving = m.here.Now()
	m.Serve()
	m.Hosting.Sweep()
	m.here.StartTask(m.keepDescribed)
}

// Pauses between two tries to have the metadata show this node as it is.
const (
	describeAgain = 5 * time.Second
	describeMost  = 5 * time.Minute
)

// keepDescribed has the metadata show this node as it is, until the node stops. A leader of an
// older build may drop what it does not know, and does so again each time: it is tried after pauses
// that grow, and works once a newer build leads.
func (m *Membership) keepDescribed() {
	pause := describeAgain
	for m.here.Wait(pause, m.here.Stopping) != 0 {
		have := m.here.Image().Nodes[m.here.ID]
		if have == nil || have.Incarnation != m.here.Identity().Incarnation || m.registered() {
			pause = describeAgain
			continue
		}
		if pause = min(2*pause, describeMost); pause > 2*describeAgain {
			m.here.Log.Warn("the metadata does not show this node as it is: a node of an older build led it when that was written", "next_try", pause)
		}
		ctx, cancel := m.here.Timeout(m.here.Context, nodectx.CommandTimeout)
		_, err := m.Submit(ctx, metadata.Command{RegisterNode: &metadata.RegisterNode{Node: m.Describe()}})
		cancel()
		if err != nil {
			m.here.Log.Debug("the metadata could not be told how this node is", "error", err)
		}
	}
}

// registerAgain is how long to wait for another image before what was refused is tried again.
const registerAgain = 50 * time.Millisecond

// awaitImage waits for another image, or a moment, or the end.
func (m *Membership) awaitImage() {
	m.here.Wait(registerAgain, m.here.ImageChanged.Changed(), m.here.Stopping)
}

// registered reports whether the image describes this node as it is. A node that is stopping need
// not be.
func (m *Membership) registered() bool {
	have := m.here.Image().Nodes[m.here.ID]
	if have == nil {
		return m.here.Stopped()
	}
	want := m.Describe()
	want.State = have.State
	return m.here.Stopped() || reflect.DeepEqual(*have, want)
}

// command submits one of the node's own commands and reports whether it was carried out; if not, it
// waits a moment. A refusal is final: it is about this node.
func (m *Membership) command(c metadata.Command) bool {
	ctx, cancel := m.here.Timeout(m.here.Context, nodectx.CommandTimeout)
	defer cancel()
	result, err := m.Submit(ctx, c)
	switch {
	case err != nil && !m.here.Stopped():
		m.here.Log.Warn("the metadata could not be changed yet, trying again", "error", err)
		m.awaitImage()
	case result.Err != nil:
		m.here.FatalUnlessStopping(result.Err)
	}
	return err == nil && result.Err == nil
}

// newClusterID draws a cluster id in Kafka's form: a random UUID in 22 characters of base64.
func newClusterID() string {
	id := metadata.WithoutLeadingDash(uuid.New())
	return base64.RawURLEncoding.EncodeToString(id[:])
}
