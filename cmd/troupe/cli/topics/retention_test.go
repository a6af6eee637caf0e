package topics

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

func TestCanDeleteRecords(t *testing.T) {
	for _, test := range []struct {
		change, current string
		want            bool
	}{
		{"retention.ms=1", "2", true}, {"retention.ms=2", "2", false}, {"retention.ms=-1", "2", false},
		{"retention.bytes=9", "-1", true}, {"log.retention.ms=9", "", true}, {"max.message.bytes=1", "2", false},
		{"cleanup.policy=compact", "delete", true}, {"cleanup.policy=compact", "compact,delete", false},
		{"cleanup.policy+=delete", "compact", true}, {"cleanup.policy-=delete", "", false},
		{"remote.storage.enable=false", "true", true}, {"remote.storage.enable=false", "false", false},
		{"remote.storage.enable=TRUE", "true", false}, {"local.retention.ms=1", "2", false},
		{"delete.retention.ms=1", "2", true}, {"log.cleaner.min.compaction.lag.ms=1", "2", true},
		{"min.compaction.lag.ms=1", "0", false},
		{"max.compaction.lag.ms=1", "2", false}, {"segment.ms=1", "2", false}, // They only hasten the policy.
	} {
		changes, err := ParseConfigChanges([]string{test.change}, nil)
		if err != nil || adminclient.CanDeleteRecords(changes[0], test.current) != test.want {
			t.Errorf("wrong result for %+v (error %v)", test, err)
		}
	}
}
