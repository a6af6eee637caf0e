package topicadmin

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// checkSchemaValidation rejects new overrides that enable schema validation while no node runs the
// registry. Callers exempt mirrors and restores, which must retain the settings of their source.
func checkSchemaValidation(c Cluster, current, configs map[string]string) *protocol.Error {
	for _, name := range []string{"troupe.key.schema.validation", "troupe.value.schema.validation"} {
		level, isSet := configs[name]
		enables := isSet && level != "none" && level != current[name]
		if enables && !c.Image().RegistryOwns(metadata.Schemas) {
			return protocol.Errorf(kerr.InvalidConfig,
				"%s=%s requires the built-in schema registry: set schema.registry.listen on every node first",
				name, level)
		}
	}
	return nil
}
