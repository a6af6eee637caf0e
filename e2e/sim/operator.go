package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// operator is a client that administers the cluster through the node methods used by "troupe
// cluster" and through the Kafka API.
type operator struct {
	*clients.Client
	world             *simulation
	waitForCompletion bool // wait until each operation takes effect
	retryTimeout      time.Duration
}

// Retry timeouts. The long timeout applies to fault-free runs, where exceeding it indicates a
// stall.
const (
	longRetryTimeout  = 3 * time.Minute
	shortRetryTimeout = 20 * time.Second
	adminCallTimeout  = 10 * time.Second // per call
)

// retry calls f until it succeeds, the timeout expires or the workload stops.
func (o *operator) retry(f func() error) error {
	for end := o.world.Now.Plus(o.retryTimeout); ; {
		err := f()
		if err == nil || o.world.Stopping || o.world.Now >= end {
			return err
		}
		o.Wait(500 * time.Millisecond)
	}
}

// awaitCompletion retries f if waitForCompletion is set, and otherwise returns nil.
func (o *operator) awaitCompletion(f func() error) error {
	if !o.waitForCompletion {
		return nil
	}
	return o.retry(f)
}

// callAdmin runs f on a random serving node other than exclude, as the admin endpoint would.
func (o *operator) callAdmin(exclude metadata.NodeID, f func(context.Context, *node.Node) error) error {
	w := o.world
	up := slices.DeleteFunc(w.RunningMachines(), func(m *world.Machine) bool {
		return m.ID == exclude || m.Process.Node == nil || !m.Process.Serving
	})
	if len(up) == 0 {
		return clients.ErrRefused
	}

	p := up[w.RandIntN(len(up))].Process
	done := make(chan struct{})
	var result error
	p.After(world.MinLatency+w.RandDuration(world.MaxJitter), func() {
		(world.Runtime{Process: p}).Go(func() {
			ctx, cancel := (world.Runtime{Process: p}).Timeout(background, adminCallTimeout)
			defer cancel()
			err := f(ctx, p.Node)
			w.After(world.MinLatency+w.RandDuration(world.MaxJitter), func() {
				result = err
				close(done)
			})
		})
	})

	if o.Wait(adminCallTimeout+time.Second, done) < 0 {
		return clients.ErrTimeout
	}
	return result
}

// submitCommand submits a metadata command, with retries.
func (o *operator) submitCommand(exclude metadata.NodeID, c metadata.Command) error {
	return o.retry(func() error {
		return o.callAdmin(exclude, func(ctx context.Context, n *node.Node) error {
			return n.SubmitAdminCommand(ctx, c)
		})
	})
}

// noNode is an ID that matches no node.
const noNode metadata.NodeID = -1

// perform executes one operation.
func (o *operator) perform(op opsplan.Operation) error {
	m := o.world.Machines[metadata.NodeID(op.Node)]
	switch op.Kind {
	case "join":
		o.world.AddMachine(m)
		return o.awaitCompletion(func() error { return o.checkServing(m) })
	case "decommission":
		return o.decommission(m)
	case "cancel":
		return o.drainAndCancel(m, op.Duration)
	case "lose":
		o.world.Retire(m, "permanent failure")
		return o.decommission(m)
	case "replace":
		return o.replaceDisk(m)
	case "kill":
		o.world.Crash(m, world.KeepUnsyncedPrefix, "killed")
		o.Wait(op.Duration)
		o.world.Start(m)
		return nil
	case "restart":
		return o.restart(m)
	case "partition":
		heal := o.world.Isolate(m.ID)
		o.Wait(op.Duration)
		heal()
		return nil
	case "maintenance":
		return o.toggleMaintenance(m)
	case "reassign":
		return o.retry(func() error { return o.reassign(op) })
	case "readers":
		return o.retry(func() error {
			return o.callAdmin(noNode, func(ctx context.Context, n *node.Node) error {
				return n.SetReadOnlyReplicas(ctx, clients.MainTopic, op.Readers)
			})
		})
	}
	panic("sim: unknown operation: " + op.Kind)
}

func (o *operator) checkServing(m *world.Machine) error {
	if m.Process == nil || !m.Process.Serving {
		return fmt.Errorf("%s does not serve clients", m.Name())
	}
	return nil
}

// decommission drains and removes a live or failed node. A live node then exits.
func (o *operator) decommission(m *world.Machine) error {
	m.Decommissioning = true
	if err := o.submitCommand(m.ID, metadata.Command{DrainNode: &metadata.DrainNode{Node: m.ID}}); err != nil {
		return err
	}

	return o.awaitCompletion(func() error {
		if !m.Retired {
			return fmt.Errorf("%s has not finished draining", m.Name())
		}
		return o.callAdmin(m.ID, func(_ context.Context, n *node.Node) error {
			if n.Image().Nodes[m.ID] != nil {
				return fmt.Errorf("%s is still a member after decommissioning", m.Name())
			}
			return nil
		})
	})
}

// drainAndCancel starts a drain and cancels it after a delay. If the node was already removed, it
// rejoins.
func (o *operator) drainAndCancel(m *world.Machine, after time.Duration) error {
	m.Decommissioning = true
	if err := o.submitCommand(m.ID, metadata.Command{DrainNode: &metadata.DrainNode{Node: m.ID}}); err != nil {
		return err
	}

	o.Wait(after)
	err := o.retry(func() error {
		if m.Retired {
			return nil
		}
		return o.callAdmin(noNode, func(ctx context.Context, n *node.Node) error {
			return n.SubmitAdminCommand(ctx, metadata.Command{DrainNode: &metadata.DrainNode{Node: m.ID, Cancel: true}})
		})
	})
	if err != nil || !m.Retired {
		return err
	}

	o.world.ReplaceDisk(m, "rejoining after removal")
	m.Retired = false
	m.UseJoin = true
	o.world.Start(m)
	return nil
}

// replaceDisk fails a node's disk, declares it lost and restarts the node.
func (o *operator) replaceDisk(m *world.Machine) error {
	o.world.Crash(m, world.LoseUnsynced, "disk failure")
	m.MayExit = true
	o.world.ReplaceDisk(m, "disk replaced")

	err := o.submitCommand(m.ID, metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: m.ID}})
	o.world.Start(m)
	if err != nil {
		return err
	}

	err = o.awaitCompletion(func() error { return o.checkServing(m) })
	m.MayExit = !o.waitForCompletion
	return err
}

// restart waits until a node is safe to stop, then restarts it gracefully.
func (o *operator) restart(m *world.Machine) error {
	err := o.retry(func() error {
		return o.callAdmin(m.ID, func(ctx context.Context, n *node.Node) error {
			if reason := n.StopBlockers(ctx, m.ID); len(reason) > 0 {
				return errors.New(reason[0])
			}
			return nil
		})
	})
	if err != nil {
		return err
	}

	o.world.stopGracefully(m, func() bool { return false })
	if err := o.retry(func() error {
		if m.Process != nil {
			return fmt.Errorf("%s has not exited", m.Name())
		}
		return nil
	}); err != nil {
		return err
	}

	o.world.Start(m)
	return nil
}

// unpinAll resumes automatic balancing of all manually assigned partitions.
func (o *operator) unpinAll() error {
	return o.callAdmin(noNode, func(ctx context.Context, n *node.Node) error {
		return n.SubmitAdminCommand(ctx, metadata.Command{UnpinReplicas: &metadata.UnpinReplicas{}})
	})
}

// toggleMaintenance enables or disables maintenance mode on a node.
func (o *operator) toggleMaintenance(m *world.Machine) error {
	w := o.world
	on := w.maintenanceNode != m
	w.maintenanceNode = nil
	if on {
		w.maintenanceNode = m
	}

	err := o.retry(func() error {
		return o.callAdmin(noNode, func(ctx context.Context, n *node.Node) error {
			return n.SetMaintenance(ctx, m.ID, on)
		})
	})
	if err != nil || !on {
		return err
	}

	return o.awaitCompletion(func() error {
		return o.checkHealth(func(h clusterhealth.Cluster) error {
			for _, n := range h.Nodes {
				if n.ID == m.ID && n.Leaders > 0 {
					return fmt.Errorf("%s is in maintenance and leads %d partitions", m.Name(), n.Leaders)
				}
			}
			return nil
		})
	})
}

// reassign reassigns a partition of the main topic, or of a random topic in the reassignment
// scenario. It then cancels or repeats half of the reassignments.
func (o *operator) reassign(op opsplan.Operation) error {
	topic := clients.MainTopic
	if o.world.scenario.frequentReassignment {
		topic = o.world.RandomPartition(func(clients.TopicPlan) bool { return true }).Topic
	}

	err := o.reassignTo(topic, op)
	if err == nil && o.world.OneIn(2) {
		o.reviseReassignment(topic, op)
	}
	return err
}

// reviseReassignment cancels or repeats a reassignment several times, at intervals near the duration of a move.
func (o *operator) reviseReassignment(topic string, op opsplan.Operation) {
	for range 2 + o.world.RandIntN(3) {
		o.SleepUpTo(1500 * time.Millisecond)
		next := op
		if !o.world.OneIn(4) {
			next.Replicas = nil
		}
		err := o.reassignTo(topic, next) // fails if the move has finished
		o.world.Tracef(o.world.Clients, "operator: reassign %s-%d to %v: %v", topic, op.Partition, next.Replicas, err)
	}
}

// reassignTo sends AlterPartitionReassignments for op's partition and replicas. Nil replicas cancel a move.
func (o *operator) reassignTo(topic string, op opsplan.Operation) error {
	if op.Replicas != nil {
		o.world.RecordReassignment(len(op.Replicas))
	}

	r := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	r.TimeoutMillis = 5000
	t := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	t.Topic = topic
	p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	p.Partition = op.Partition
	for _, n := range op.Replicas {
		p.Replicas = append(p.Replicas, int32(n))
	}
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)

	resp, err := o.Request(o.RandomNode(), r)
	if err != nil {
		return err
	}

	result := resp.(*kmsg.AlterPartitionAssignmentsResponse)
	if result.ErrorCode != 0 {
		return kerr.ErrorForCode(result.ErrorCode)
	}
	return kerr.ErrorForCode(result.Topics[0].Partitions[0].ErrorCode)
}

// checkHealth passes a random node's cluster health report to ok.
func (o *operator) checkHealth(ok func(clusterhealth.Cluster) error) error {
	return o.callAdmin(noNode, func(ctx context.Context, n *node.Node) error { return ok(n.Health(ctx)) })
}

// isPermanentError reports whether err is a non-retriable Kafka error.
func isPermanentError(err error) bool {
	var e *protocol.Error
	return errors.As(err, &e) && !e.Kafka.Retriable
}
