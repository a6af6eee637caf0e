package handler

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestBrokerConfigEventShowsCordon(t *testing.T) {
	set := map[string]*string{"cordoned.log.dirs": new("*"), "ssl.key.password": new("*")}
	got := brokerConfigChanged(&metadata.AlterConfigs{Set: set}).attrs
	if want := "cordoned.log.dirs=*,ssl.key.password=[redacted]"; !slices.Contains(got, any(want)) {
		t.Errorf("got %v, want %s", got, want)
	}
}
