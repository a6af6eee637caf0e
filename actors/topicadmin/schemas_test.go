package topicadmin

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// registryCluster has the schema registry enabled on one of two nodes.
type registryCluster struct{ Cluster }

func (registryCluster) Image() *metadata.Image {
	return &metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{1: {}, 2: {RegistryURL: "http://n2"}}}
}

func (c registryCluster) TopicSetting(t *metadata.Topic, name string) configdef.Value {
	return metadata.LocalConfig{}.TopicSetting(c.Image(), t, name)
}

func TestSchemasDeletion(t *testing.T) {
	for name, test := range map[string]struct {
		topic   metadata.Topic
		allowed bool
	}{
		"original":            {metadata.Topic{}, false},
		"deletable":           {metadata.Topic{Configs: map[string]string{"troupe.registry.deletable": "true"}}, true},
		"mirror":              {metadata.Topic{Mirror: &metadata.TopicMirror{}}, true},
		"promoted mirror":     {metadata.Topic{Mirror: &metadata.TopicMirror{Promoted: true}}, false},
		"interrupted restore": {metadata.Topic{RestoredFrom: "p", Restoring: true}, true},
		"finished restore":    {metadata.Topic{RestoredFrom: "p"}, false},
	} {
		test.topic.Name = metadata.Schemas
		if err := CheckSchemasDeletion(registryCluster{}, &test.topic); (err == nil) != test.allowed {
			t.Errorf("%s: got error %v, want allowed=%t", name, err, test.allowed)
		}
	}
}
