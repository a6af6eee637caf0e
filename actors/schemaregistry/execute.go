package schemaregistry

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// outcome is the result of one attempt to execute a command.
type outcome struct {
	Result registry.Result `json:"Result"`
	// Err has the code Unavailable if the attempt had no effect and may be repeated.
	Err       *registry.Error `json:"Err"`
	Ambiguous bool            `json:"Ambiguous"` // the command may still take effect, despite Err
}

var executeRPC = rpc.Method[registry.Command, outcome]{Name: "registry-execute"}

// attemptTimeout leaves time for an attempt on another node.
const attemptTimeout = RequestTimeout / 2

// RegisterRPCs implements host.Service.
func (s *Service) RegisterRPCs(r *rpc.Registry) {
	executeRPC.HandleInGoroutine(r, func(_ metadata.NodeID, c registry.Command) (outcome, error) {
		ctx, cancel := s.node.Timeout(s.node.Context, attemptTimeout)
		defer cancel()
		return s.executeLocally(ctx, c), nil
	})
}

// Execute applies an authorized command. It returns after the change is durable on a majority. It
// retries until ctx is done, but does not repeat a deletion whose outcome is unknown.
func (s *Service) Execute(ctx context.Context, c registry.Command) (registry.Result, error) {
	for ambiguous := false; ; {
		o := s.attempt(ctx, c)

		// A later attempt without effect does not show that an earlier one had none, so the doubt
		// persists.
		ambiguous = ambiguous || o.Ambiguous

		switch {
		case o.Err == nil:
			ctx, cancel := s.node.Timeout(ctx, pollInterval)
			defer cancel()
			_, _ = s.Current(ctx) // updates Cached; the change is durable even if this fails
			return o.Result, nil
		case o.Err.Code != registry.Unavailable:
			// Only an unavailable registry justifies another attempt.
		case (!ambiguous || c.Operation.Idempotent()) && s.pause(ctx):
			continue
		case ambiguous:
			o.Err = registry.Errorf(registry.Timeout, "The change was not confirmed and may still take effect. %v", o.Err)
		}
		return registry.Result{}, o.Err
	}
}

// attempt executes c on the partition's leader, or locally if that node does not run the registry.
func (s *Service) attempt(ctx context.Context, c registry.Command) outcome {
	ctx, cancel := s.node.Timeout(ctx, attemptTimeout)
	defer cancel()

	leader, _ := s.node.Schemas.Leader()
	n := s.node.Image().Nodes[leader]
	runsRegistry := n != nil && n.RegistryURL != ""
	if !runsRegistry || leader == s.node.ID || !s.node.Alive(leader) {
		return s.executeLocally(ctx, c)
	}

	o, err := executeRPC.Call(ctx, s.node.Transport, leader, c)
	if err != nil {
		return outcome{Err: unavailable(err), Ambiguous: true}
	}
	return o
}

// decision is the result of evaluating a command against a snapshot.
type decision struct {
	snapshot *snapshot
	topic    *metadata.Topic
	result   registry.Result
	records  []registry.Record
	err      error
}

func (s *Service) decide(c registry.Command, f *formats) decision {
	d := decision{snapshot: s.published.Load(), topic: s.node.Schemas.Topic()}
	env := registry.Environment{Formats: f, MaxBytes: s.node.MaxBytes, ForeignIDs: hasMirrored(s.node.Image())}
	if d.topic != nil {
		env.Log = logID(d.topic)
		env.LostLog = d.topic.Partitions[0].IsRecreated()
	}

	d.result, d.records, d.err = d.snapshot.state.Decide(c, env)
	return d
}

// logID returns the value of registry.Environment.Log. It changes with each recreation of the
// partition, because the registry would otherwise skip to the IDs that the lost log has assigned.
func logID(t *metadata.Topic) string {
	id := hex.EncodeToString(t.ID[:])
	if p := t.Partitions[0]; p.IsRecreated() {
		return fmt.Sprintf("%s-%d", id, p.FirstOffset)
	}
	return id
}

// executeLocally parses and compares schemas before it acquires s.writer, because a costly schema
// would otherwise block the changes of all tenants.
func (s *Service) executeLocally(ctx context.Context, c registry.Command) outcome {
	f := &formats{compiler: s.compiler, tenant: c.Caller}
	defer f.stopWaiting() // releases the slot after a panic
	for {
		f.ctx = ctx
		d := s.decide(c, f)
		f.stopWaiting()
		if e, ok := errors.AsType[*registry.Error](d.err); ok && e.Code == registry.Timeout {
			return failure(e)
		}

		o, done := s.commit(ctx, c, d, f)
		if done {
			return o
		}
	}
}

// commit applies d if its snapshot is current, and otherwise decides again with the results in f.
// It has no effect and returns false if that needs another compilation or comparison.
func (s *Service) commit(ctx context.Context, c registry.Command, d decision, f *formats) (o outcome, done bool) {
	if s.node.Wait(actors.Forever, s.writer, ctx.Done()) != 0 {
		return failure(errors.New("too many changes are in progress")), true
	}
	defer s.writer.Release()

	// Catch up while holding the semaphore, so that the decision reflects this node's previous
	// change. The append succeeds only if the log still ends where the snapshot does, which detects
	// the changes of other nodes.
	if _, err := s.Current(ctx); err != nil {
		return failure(err), true
	}
	if d.snapshot != s.published.Load() || d.topic != s.node.Schemas.Topic() {
		d = s.decide(c, f)
	}
	if f.neededBytes > 0 {
		return outcome{}, false
	}

	return s.appendDecision(ctx, d), true
}

func (s *Service) appendDecision(ctx context.Context, d decision) outcome {
	current, topic := d.snapshot, d.topic
	switch {
	case d.err != nil:
		return failure(d.err)
	case len(d.records) == 0:
		return outcome{Result: d.result}
	case topic == nil: // Until the first change, a mirror or restore can still create the topic.
		return s.createTopic(ctx)
	case topic.Partitions[0].RaftGroup != current.position.RaftGroup:
		return failure(errors.New("the _schemas topic was replaced"))
	}

	if err := s.node.Schemas.CheckWritable(topic); err != nil {
		return failure(registry.Errorf(registry.NotPermitted, "The schema registry is read-only: %s", err.Detail))
	}
	if err := s.node.Schemas.Append(ctx, current.position, s.buildBatch(d.records)); err != nil {
		return outcome{Err: unavailable(err), Ambiguous: !errors.As(err, new(host.RejectedError))}
	}
	return outcome{Result: d.result}
}

// createTopic creates the topic for the next attempt, unless a mirror may still create it.
func (s *Service) createTopic(ctx context.Context) outcome {
	if name := supplyingMirror(s.node.Image()); name != "" {
		return failure(registry.Errorf(registry.NotPermitted, "The schema registry is read-only, because mirror "+
			"%q selects the _schemas topic: use the source's registry, promote the mirror, or exclude the topic "+
			"with `troupe mirror update %[1]s --exclude-topics`", name))
	}
	return failure(errors.Join(errors.New("the _schemas topic does not exist yet"), s.node.Schemas.Create(ctx)))
}

// failure returns the outcome of an attempt that had no effect.
func failure(err error) outcome {
	if e, ok := errors.AsType[*registry.Error](err); ok {
		return outcome{Err: e}
	}
	return outcome{Err: unavailable(err)}
}

func (s *Service) buildBatch(records []registry.Record) batch.Batch {
	all := make([]batch.Record, len(records))
	now := s.node.Now().UnixMilli()
	for i, r := range records {
		all[i] = batch.Record{Timestamp: now, Key: r.Key, Value: r.Value, Headers: coordinator.EncodeOwner(r.Owner)}
	}
	return batch.Build(all)
}
