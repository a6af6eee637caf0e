package combined

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/registry"
)

// schemaActor follows allActors if the clusters run the registry.
var schemaActor = actor{name: "schemas", interval: 5 * time.Second, pauses: true, act: (*scenario).changeSchemas}

// SchemaActorNames is like ActorNames for RunWithSchemas.
func SchemaActorNames() []string { return append(ActorNames(), schemaActor.name) }

// RunWithSchemas is like Run, but all nodes run the schema registry, and the records of the
// original topics contain schema IDs. Every copy of a record must have its schema.
func RunWithSchemas(w *world.World) map[string]int {
	w.Registry = func(m *world.Machine) host.Config {
		return host.Config{URL: "http://" + m.Name(), New: schemaregistry.New}
	}
	return Run(w)
}

func (s *scenario) hasRegistry() bool { return s.Registry != nil }

// schema is an acknowledged registration.
type schema struct {
	*registry.Version
	purgedAt world.Instant // of the request for its permanent deletion, or never
}

func (c *cluster) changeRegistry(change registry.Command) (registry.Result, error) {
	return command(c, func(ctx context.Context, n *node.Node) (registry.Result, error) {
		return n.Registry().(*schemaregistry.Service).Execute(ctx, change)
	})
}

func (c *cluster) readRegistry() (*registry.State, error) {
	return command(c, func(ctx context.Context, n *node.Node) (*registry.State, error) {
		return n.Registry().(*schemaregistry.Service).Current(ctx)
	})
}

// registerSchema adds a version, which the later records of t use.
func (s *scenario) registerSchema(t *topic) error {
	const format = `{"type":"record","name":"R","fields":[{"name":"f%d","type":"int","default":0}]}`
	result, err := s.primary.changeRegistry(registry.Command{
		Operation: registry.Register, Subject: t.name + "-value",
		Schema: registry.Schema{Text: fmt.Sprintf(format, s.nextID())},
	})
	s.tracef("register a schema for %s: %v", t.name, err)
	if err == nil {
		t.schemas = append(t.schemas, &schema{Version: result.Version, purgedAt: never})
	}
	return err
}

// changeSchemas deletes an old schema, or uses a new one immediately and reads the mirror.
func (s *scenario) changeSchemas() {
	l := s.randomLog(isOriginal)
	if l == nil {
		return
	}

	if t := l.topic; len(t.schemas) > 2 && s.OneIn(4) {
		s.purgeSchema(t.schemas[0])
		t.schemas = t.schemas[1:]
		return
	}

	p, err := s.primary.initProducer(nil)
	if err != nil || s.registerSchema(l.topic) != nil || !s.write(p, l, nil) {
		return
	}

	s.sleepUpTo(300 * time.Millisecond)
	if !s.mirrorCreated || !isMirrored(l.topic) {
		return
	}
	if c, err := s.read(s.standby, l.Topic, l); err == nil {
		s.checkMirroredSchemas(l, c)
	}
}

func (s *scenario) purgeSchema(old *schema) {
	old.purgedAt = s.Now
	for _, permanent := range []bool{false, true} {
		_, err := s.primary.changeRegistry(registry.Command{
			Operation: registry.DeleteVersion, Subject: old.Subject, Version: old.Number, Permanent: permanent,
		})
		s.tracef("delete schema %d, permanently: %t: %v", old.ID, permanent, err)
	}
}

// checkMirroredSchemas verifies that the standby has the schemas of records that it has served.
func (s *scenario) checkMirroredSchemas(l *log, c contents) {
	s.checkSchemas(s.standby, l.Topic, c, never-1, "mirrored schemas")
}

// checkRestoredSchemas verifies that a restored topic has the schemas that existed at the point,
// unless the restore has reported a fault. No conflict is possible.
func (s *scenario) checkRestoredSchemas(on *cluster, name string, c contents, e expectation, report backup.Report) {
	reportsFault := func(text string) bool {
		mayLack := strings.Contains(text, "may lack their schemas") && !strings.Contains(text, "conflicts")
		return strings.Contains(text, "lacks the schemas") || mayLack
	}
	if !slices.ContainsFunc(report.Warnings, reportsFault) {
		s.checkSchemas(on, name, c, e.cutoff, "restored schemas")
	}
}

// checkSchemas reports a record whose schema the topic's subject lacks, unless its deletion was
// requested by cutoff.
func (s *scenario) checkSchemas(on *cluster, topic string, c contents, cutoff world.Instant, outcome string) {
	if !s.hasRegistry() {
		return
	}

	state, err := on.readRegistry()
	if err != nil {
		return // A consumer would retry.
	}

	for _, r := range c.records {
		if r.schema == nil || r.schema.purgedAt <= cutoff {
			continue
		}
		if v := state.ByIDInSubject(r.schema.ID, topic+"-value"); v == nil || v.Text != r.schema.Text {
			s.ReportViolation(world.NoDataLoss, "%s serves offset %d of %s without its schema %d",
				on.Name, r.offset, topic, r.schema.ID)
			return
		}
		s.outcomes[outcome]++
	}
}
