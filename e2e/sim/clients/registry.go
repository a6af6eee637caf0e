package clients

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// SchemasPlan is the registry's topic, which loses its tombstones within the duration of a fault.
var SchemasPlan = TopicPlan{
	Name: metadata.Schemas, Partitions: 1, Dedicated: true,
	Configs: map[string]string{
		"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0",
		"delete.retention.ms": "1000",
	},
}

// registryPhase is the duration of the writers' alternating active and idle phases. An idle phase
// lets compaction remove the schema with the highest ID, and nodes restart without it.
const registryPhase = 12 * time.Second

// registryModel records the clients' knowledge of the schema registry.
type registryModel struct {
	subjects     int              // number of subjects used
	textByID     map[int32]string // of every schema that was acknowledged or read
	acknowledged []*modelSchema
}

// modelSchema is an acknowledged registration. Each has its own subject and text.
type modelSchema struct {
	*registry.Version
	registeredAt world.Instant
	purgeSent    bool          // a permanent deletion may have taken effect
	deletedAt    world.Instant // acknowledgement of the soft deletion, or 0
	purgedAt     world.Instant // acknowledgement of the permanent deletion, or 0
}

// RegisteredSchemas returns the number of acknowledged registrations.
func (ld *Load) RegisteredSchemas() int { return len(ld.registry.acknowledged) }

// registryOf returns the registry of a process, or nil unless it serves one.
func registryOf(p *world.Process) *schemaregistry.Service {
	if p == nil || !p.Serving {
		return nil
	}
	s, _ := p.Node.Registry().(*schemaregistry.Service)
	return s
}

// callRegistry runs request on a random node, as the REST API does, and reports whether it
// succeeded in time. A request that the client has abandoned keeps running.
func (c *Client) callRegistry(request func(context.Context, *world.Process, *schemaregistry.Service) error) bool {
	p := c.World.Machines[c.RandomNode()].Process
	s := registryOf(p)
	if s == nil {
		return false
	}

	var err error
	done := make(chan struct{})
	runtime := world.Runtime{Process: p}
	p.After(world.MinLatency, func() {
		runtime.Go(func() {
			ctx, cancel := runtime.Timeout(context.Background(), schemaregistry.RequestTimeout)
			defer cancel()
			err = request(ctx, p, s)
			c.World.After(world.MinLatency, func() { close(done) })
		})
	})

	return c.Wait(2*time.Second, done) == 0 && err == nil
}

// changeRegistry tries a command on several nodes. It calls acknowledge for each attempt that
// succeeds.
func (c *Client) changeRegistry(command registry.Command, acknowledge func(registry.Result)) bool {
	for range 4 {
		succeeded := c.callRegistry(func(ctx context.Context, p *world.Process, s *schemaregistry.Service) error {
			result, err := s.Execute(ctx, command)
			c.World.RecordEvent(p, "registry: %s %s: %v", command.Operation, command.Subject, err)
			if err == nil {
				acknowledge(result)
			}
			return err
		})
		if succeeded {
			return true
		}
	}
	return false
}

// RunSchemaWriter registers schemas and deletes most of them, either immediately or later.
func RunSchemaWriter(c *Client) {
	ld := c.World
	var retained []*modelSchema
	for ; !ld.Stopping; c.SleepUpTo(500 * time.Millisecond * time.Duration(ld.TimeScale)) {
		if isIdlePhase := (time.Duration(ld.Now)/registryPhase)%2 == 1; isIdlePhase {
			continue
		}

		switch m := c.registerSchema(); {
		case m == nil:
			// The registration was not acknowledged, so the model does not contain it.
		case !ld.OneIn(3):
			c.deleteSchema(m)
		case len(retained) > 0 && !ld.OneIn(4):
			c.deleteSchema(retained[0])
			retained = append(retained[1:], m)
		default:
			retained = append(retained, m)
		}
	}
}

// registerSchema returns nil unless the registration was acknowledged.
func (c *Client) registerSchema() (m *modelSchema) {
	ld := c.World
	ld.registry.subjects++
	name := fmt.Sprint("S", ld.registry.subjects)
	schema := registry.Schema{Text: fmt.Sprintf(`{"type":"record","name":%q,"fields":[]}`, name)}

	c.changeRegistry(registry.Command{Operation: registry.Register, Subject: name, Schema: schema},
		func(r registry.Result) {
			ld.observeSchema(r.Version.ID, schema.Text)
			if m == nil {
				m = &modelSchema{Version: r.Version, registeredAt: ld.Now}
				ld.registry.acknowledged = append(ld.registry.acknowledged, m)
			}
		})
	return m
}

func (c *Client) deleteSchema(m *modelSchema) {
	command := registry.Command{Operation: registry.DeleteSubject, Subject: m.Subject}
	if c.World.OneIn(2) {
		command.Operation = registry.DeleteVersion
		command.Version = m.Number
	}

	c.changeRegistry(command, func(registry.Result) { m.deletedAt = c.World.Now })
	m.purgeSent = true
	command.Permanent = true
	c.changeRegistry(command, func(registry.Result) { m.purgedAt = c.World.Now })
}

func (ld *Load) observeSchema(id int32, text string) {
	if earlier, used := ld.registry.textByID[id]; used && earlier != text {
		ld.ReportViolation(world.NoDataLoss, "schema ID %d identifies both %s and %s", id, earlier, text)
	}
	ld.registry.textByID[id] = text
}

// RunSchemaReader compares linearizable reads on random nodes with the model.
func RunSchemaReader(c *Client) {
	for ld := c.World; !ld.Stopping; c.SleepUpTo(300 * time.Millisecond * time.Duration(ld.TimeScale)) {
		c.callRegistry(func(ctx context.Context, p *world.Process, s *schemaregistry.Service) error {
			started := ld.Now
			state, err := s.Current(ctx)
			if err == nil {
				ld.checkSchemas(p, state, started)
			}
			return err
		})
	}
}

// checkSchemas verifies that state reflects every change that was acknowledged before a time.
func (ld *Load) checkSchemas(p *world.Process, state *registry.State, before world.Instant) {
	for v := range state.WithPrefix("", registry.All) {
		ld.observeSchema(v.ID, v.Text)
	}

	precedes := func(at world.Instant) bool { return at != 0 && at < before }
	for _, m := range ld.registry.acknowledged {
		// A delayed attempt can register a deleted schema again, but with another version or ID.
		switch v := state.ByIDInSubject(m.ID, m.Subject); {
		case v == nil && precedes(m.registeredAt) && !m.purgeSent:
			ld.ReportViolation(world.NoDataLoss, "%s lacks the acknowledged schema %d", p.Name(), m.ID)
		case v != nil && v.Number == m.Number && (precedes(m.purgedAt) || (precedes(m.deletedAt) && !v.Deleted)):
			ld.ReportViolation(world.NoDataLoss, "%s serves the deleted schema %d", p.Name(), m.ID)
		}
	}
}

// CheckRegistry verifies that the healed cluster accepts a registration, and that all nodes then
// reach the same state without a request.
func (ld *Load) CheckRegistry() {
	serving := slices.DeleteFunc(ld.RunningMachines(), func(m *world.Machine) bool {
		return registryOf(m.Process) == nil
	})
	if len(serving) == 0 {
		return
	}

	var last *modelSchema
	deadline := ld.Now.Plus(schemaregistry.RequestTimeout)
	register := func(c *Client) {
		for ; last == nil && ld.Now < deadline; c.SleepUpTo(100 * time.Millisecond) {
			last = c.registerSchema()
		}
	}
	ld.After(0, func() { ld.Spawn("last schema", register) })
	ld.Run(deadline.Plus(5 * time.Second))

	if last == nil {
		ld.ReportViolation(world.Converges, "the healed cluster does not accept a schema")
	}

	var first []string
	for _, m := range serving {
		s := registryOf(m.Process)
		if s == nil {
			continue
		}
		ld.checkSchemas(m.Process, s.Cached(), ld.Now)

		versions := []string{}
		for v := range s.Cached().WithPrefix("", registry.All) {
			versions = append(versions, fmt.Sprintln(v.Subject, v.Number, v.ID, v.GUID, v.Deleted))
		}
		if first == nil {
			first = versions
		} else if !slices.Equal(first, versions) {
			ld.ReportViolation(world.Converges, "the registry of %s differs from that of another node", m.Name())
		}
	}
}
