package sim

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

var registryScenario = Scenario{
	Name: "registry", Description: "concurrent schema registrations and deletions, with frequent compaction",
	minNodes: 3, maxNodes: 5, registry: true,
	settings: map[string]string{"log.cleaner.backoff.ms": "1000"},
	topics:   []clients.TopicPlan{clients.SchemasPlan},
	workloads: slices.Concat(repeatWorkload(4, "schema-writer", clients.RunSchemaWriter),
		repeatWorkload(2, "schema-reader", clients.RunSchemaReader), []workload{{"plain", clients.RunPlainProducer}}),
}

// enableRegistry runs the registry on all nodes or, for an odd seed, on every second node. Nodes
// append concurrently while the partition's leader has no registry.
func enableRegistry(w *world.World) {
	w.Registry = func(m *world.Machine) host.Config {
		if w.Options.Seed%2 == 1 && m.ID%2 == 1 {
			return host.Config{}
		}
		return host.Config{URL: "http://" + m.Name(), New: schemaregistry.New}
	}
}
