package metadata

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// acceptsProduce reports whether clients can write to the named topic.
func acceptsProduce(i *Image, topic string) bool {
	return i.CheckOperation(i.Topics[topic], OpProduce) == nil
}

func TestCheckOperation(t *testing.T) {
	operations := [...]TopicOperation{
		OpProduce, OpAddToTransaction, OpDeleteRecords, OpCreatePartitions, OpDeleteTopic, OpBrokerWrite,
	}
	type codes [len(operations)]*kerr.Error
	var (
		policy  = kerr.PolicyViolation
		invalid = kerr.InvalidTopicException
		retry   = kerr.KafkaStorageError
		owned   = codes{policy, policy, policy, policy, policy, nil}

		active    = &TopicMirror{Name: "m"}
		promoted  = &TopicMirror{Name: "m", Promoted: true}
		compact   = map[string]string{"cleanup.policy": "compact"}
		deletable = map[string]string{"troupe.registry.deletable": "true"}
	)
	check := func(state string, image *Image, topic Topic, want codes) {
		t.Helper()
		image.resolveTopicSettings(&topic)
		for n, op := range operations {
			var got *kerr.Error
			if err := image.CheckOperation(&topic, op); err != nil {
				got = err.Kafka
			}
			if got != want[n] {
				t.Errorf("%s, operation %d: got %v, want %v", state, op, got, want[n])
			}
		}
		if image.CheckOperation(&topic, 0) == nil {
			t.Errorf("%s: accepted an unknown operation", state)
		}
	}
	withRegistry := &Image{Nodes: map[NodeID]*Node{1: {}, 2: {RegistryURL: "http://n2"}}}
	for _, tc := range []struct {
		state string
		topic Topic
		want  codes
	}{
		{"ordinary", Topic{}, codes{}},
		{"compacted", Topic{Configs: compact}, codes{nil, nil, policy, nil, nil, nil}},
		{"compacted with retention", Topic{Configs: map[string]string{"cleanup.policy": "compact,delete"}}, codes{}},
		{"no cleanup", Topic{Configs: map[string]string{"cleanup.policy": ""}}, codes{}},
		{"internal", Topic{Internal: true, Configs: compact},
			codes{invalid, kerr.TopicAuthorizationFailed, invalid, kerr.InvalidPartitions, invalid, nil}},
		{"mirror", Topic{Mirror: active}, codes{policy, nil, policy, policy, nil, policy}},
		{"promoted mirror", Topic{Mirror: promoted}, codes{}},
		{"restoring", Topic{Restoring: true}, codes{retry, nil, retry, retry, nil, retry}},
		{"restored", Topic{RestoredFrom: "p"}, codes{}},
		{"schemas", Topic{Name: Schemas}, owned},
		{"deletable schemas", Topic{Name: Schemas, Configs: deletable},
			codes{policy, policy, policy, policy, nil, nil}},
		{"mirrored schemas", Topic{Name: Schemas, Mirror: active}, codes{policy, policy, policy, policy, nil, policy}},
		{"promoted schemas", Topic{Name: Schemas, Mirror: promoted}, owned},
		{"restoring schemas", Topic{Name: Schemas, Restoring: true}, codes{policy, policy, policy, policy, nil, retry}},
		{"restored schemas", Topic{Name: Schemas, RestoredFrom: "p"}, owned},
	} {
		check(tc.state, withRegistry, tc.topic, tc.want)
	}
	check("schemas of an external registry", &Image{Nodes: map[NodeID]*Node{1: {}}}, Topic{Name: Schemas}, codes{})
}
