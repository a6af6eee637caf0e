package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// operator is a client that operates the cluster by what is behind `troupe cluster` and by Kafka's
// API.
type operator struct {
	*clients.Client
	world    *scene
	thorough bool // waits until what it asked for has come about
	patience time.Duration
}

// How long an operator tries. Thorough ones have a cluster without other troubles: what takes
// longer is stuck.
const (
	thoroughly = 3 * time.Minute
	briefly    = 20 * time.Second
	orderTime  = 10 * time.Second // for one answer
)

// until tries until f has no error any more, or patience ends.
func (o *operator) until(f func() error) error {
	for end := o.world.Now.Plus(o.patience); ; {
		err := f()
		if err == nil || o.world.Stopping || o.world.Now >= end {
			return err
		}
		o.Wait(500 * time.Millisecond)
	}
}

// finally is until for those who are thorough.
func (o *operator) finally(f func() error) error {
	if !o.thorough {
		return nil
	}
	return o.until(f)
}

// order has another node than one do something, as its endpoint for operators does.
func (o *operator) order(but metadata.NodeID, f func(context.Context, *node.Node) error) error {
	w := o.world
	up := slices.DeleteFunc(w.RunningMachines(), func(m *world.Machine) bool { return m.ID == but || m.Process.Node == nil || !m.Process.Serving })
	if len(up) == 0 {
		return clients.ErrRefused
	}
	p := up[w.RandIntN(len(up))].Process
	done := make(chan struct{})
	var answer error
	p.After(world.MinLatency+w.RandDuration(world.MaxJitter), func() {
		(world.Runtime{Process: p}).Go(func() {
			ctx, cancel := (world.Runtime{Process: p}).Timeout(background, orderTime)
			defer cancel()
			err := f(ctx, p.Node)
			w.After(world.MinLatency+w.RandDuration(world.MaxJitter), func() {
				answer = err
				close(done)
			})
		})
	})
	if o.Wait(orderTime+time.Second, done) < 0 {
		return clients.ErrTimeout
	}
	return answer
}

// command gives the metadata a command, until it is taken.
func (o *operator) command(but metadata.NodeID, c metadata.Command) error {
	return o.until(func() error {
		return o.order(but, func(ctx context.Context, n *node.Node) error { return n.SubmitAdminCommand(ctx, c) })
	})
}

// nobody is no node.
const nobody metadata.NodeID = -1

// perform does one operation.
func (o *operator) perform(op opsplan.Operation) error {
	m := o.world.Machines[metadata.NodeID(op.Node)]
	switch op.Kind {
	case "join":
		o.world.AddMachine(m)
		return o.finally(func() error { return o.serves(m) })
	case "decommission":
		return o.decommission(m)
	case "cancel":
		return o.cancel(m, op.Duration)
	case "lose":
		o.world.Retire(m, "it dies for good")
		return o.decommission(m)
	case "replace":
		return o.replace(m)
	case "kill":
		o.world.Crash(m, world.KeepUnsyncedPrefix, "it is killed")
		o.Wait(op.Duration)
		o.world.Start(m)
		return nil
	case "restart":
		return o.restart(m)
	case "partition":
		mend := o.world.Isolate(m.ID)
		o.Wait(op.Duration)
		mend()
		return nil
	case "maintenance":
		return o.maintain(m)
	case "reassign":
		return o.until(func() error { return o.reassign(op) })
	case "readers":
		return o.until(func() error {
			return o.order(nobody, func(ctx context.Context, n *node.Node) error {
				return n.SetReadOnlyReplicas(ctx, clients.MainTopic, op.Readers)
			})
		})
	}
	panic("sim: no such operation: " + op.Kind)
}

func (o *operator) serves(m *world.Machine) error {
	if m.Process == nil || !m.Process.Serving {
		return fmt.Errorf("%s does not serve clients", m.Name())
	}
	return nil
}

// decommission has a node, dead or alive, emptied and removed. A live one ends then.
func (o *operator) decommission(m *world.Machine) error {
	m.Decommissioning = true
	if err := o.command(m.ID, metadata.Command{DrainNode: &metadata.DrainNode{Node: m.ID}}); err != nil {
		return err
	}
	return o.finally(func() error {
		if !m.Retired {
			return fmt.Errorf("%s was to be emptied, and is still there", m.Name())
		}
		return o.order(m.ID, func(_ context.Context, n *node.Node) error {
			if n.Image().Nodes[m.ID] != nil {
				return fmt.Errorf("%s is dead and was to leave, and is still a member", m.Name())
			}
			return nil
		})
	})
}

// cancel has a node stay that was told to leave. If it has left already, it joins anew.
func (o *operator) cancel(m *world.Machine, after time.Duration) error {
	m.Decommissioning = true
	if err := o.command(m.ID, metadata.Command{DrainNode: &metadata.DrainNode{Node: m.ID}}); err != nil {
		return err
	}
	o.Wait(after)
	err := o.until(func() error {
		if m.Retired {
			return nil
		}
		return o.order(nobody, func(ctx context.Context, n *node.Node) error {
			return n.SubmitAdminCommand(ctx, metadata.Command{DrainNode: &metadata.DrainNode{Node: m.ID, Cancel: true}})
		})
	})
	if err != nil || !m.Retired {
		return err
	}
	o.world.ReplaceDisk(m, "it was removed, and joins anew")
	m.Retired, m.UseJoin = false, true
	o.world.Start(m)
	return nil
}

// replace gives a node another disk.
func (o *operator) replace(m *world.Machine) error {
	o.world.Crash(m, world.LoseUnsynced, "its disk dies")
	m.MayExit = true
	o.world.ReplaceDisk(m, "its disk was replaced")
	err := o.command(m.ID, metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: m.ID}})
	o.world.Start(m)
	if err != nil {
		return err
	}
	err = o.finally(func() error { return o.serves(m) })
	m.MayExit = !o.thorough
	return err
}

// restart stops a node in order, once it may be stopped, and starts it.
func (o *operator) restart(m *world.Machine) error {
	err := o.until(func() error {
		return o.order(m.ID, func(ctx context.Context, n *node.Node) error {
			if reason := n.StopBlockers(ctx, m.ID); len(reason) > 0 {
				return errors.New(reason[0])
			}
			return nil
		})
	})
	if err != nil {
		return err
	}
	o.world.shutDown(m, func() bool { return false })
	if err := o.until(func() error {
		if m.Process != nil {
			return fmt.Errorf("%s does not end", m.Name())
		}
		return nil
	}); err != nil {
		return err
	}
	o.world.Start(m)
	return nil
}

// maintain takes a node out of the lead, or, if it is, lets it back.
func (o *operator) maintain(m *world.Machine) error {
	w := o.world
	on := w.resting != m
	w.resting = nil
	if on {
		w.resting = m
	}
	err := o.until(func() error {
		return o.order(nobody, func(ctx context.Context, n *node.Node) error { return n.SetMaintenance(ctx, m.ID, on) })
	})
	if err != nil || !on {
		return err
	}
	return o.finally(func() error {
		return o.healthy(func(h health.Cluster) error {
			for _, n := range h.Nodes {
				if n.ID == m.ID && n.Leaders > 0 {
					return fmt.Errorf("%s is in maintenance and leads %d partitions", m.Name(), n.Leaders)
				}
			}
			return nil
		})
	})
}

// reassign gives a partition other replicas.
func (o *operator) reassign(op opsplan.Operation) error {
	topic := clients.MainTopic
	if o.world.kind.frequentReassignment {
		topic = o.world.RandomPartition(func(clients.TopicPlan) bool { return true }).Topic
	}
	return o.reassignTo(topic, op)
}

// reassignTo gives a partition of a topic the replicas that an operation says.
func (o *operator) reassignTo(topic string, op opsplan.Operation) error {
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
	answer, err := o.Request(o.RandomNode(), r)
	if err != nil {
		return err
	}
	a := answer.(*kmsg.AlterPartitionAssignmentsResponse)
	if a.ErrorCode != 0 {
		return kerr.ErrorForCode(a.ErrorCode)
	}
	return kerr.ErrorForCode(a.Topics[0].Partitions[0].ErrorCode)
}

// healthy asks a node how the cluster is.
func (o *operator) healthy(ok func(health.Cluster) error) error {
	return o.order(nobody, func(ctx context.Context, n *node.Node) error { return ok(n.Health(ctx)) })
}

// refused reports whether an error will not go away by trying again.
func refused(err error) bool {
	var e *protocol.Error
	return errors.As(err, &e) && !e.Kafka.Retriable
}
