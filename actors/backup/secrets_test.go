package backup

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestStoreSecretsAreNotBackedUp(t *testing.T) {
	const prefix = "listener.name.ssl.ssl.keystore."
	got := brokerConfigsOf(&metadata.Image{NodeConfigs: map[metadata.NodeID]map[string]string{
		1: {prefix + "location": "path", prefix + "password": "secret", prefix + "key": "secret"},
	}})[1]
	if len(got) != 1 || got[prefix+"location"] != "path" {
		t.Errorf("got %v, want only the location", got)
	}
}
