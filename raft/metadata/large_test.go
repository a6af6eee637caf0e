package metadata

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/storage"
)

// Encode never returns a command above the storage entry limit.
func TestEncodeRejectsOversizedCommand(t *testing.T) {
	command := func(n int) *Command {
		return &Command{
			CreateTopic: &CreateTopic{Name: "t", Configs: map[string]string{"retention.ms": strings.Repeat("1", n)}},
		}
	}

	encoded := mustEncode(t, *command(MaxCommandBytes - 1000))
	if len(encoded) > storage.MaxEntryBytes {
		t.Errorf("got a command of %d bytes, want at most %d", len(encoded), storage.MaxEntryBytes)
	}

	for _, n := range []int{MaxCommandBytes, storage.MaxEntryBytes} {
		if _, err := command(n).Encode(); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("a value of %d bytes: got error %v, want POLICY_VIOLATION", n, err)
		}
	}
}
