package partition

import (
	"encoding/binary"
	"errors"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// A node quarantines a replica after any other error, although an upgrade could resume it.
func TestNewerFormatsRequireUpgrade(t *testing.T) {
	appendEntry := func(kind, version byte, payload ...byte) error {
		header := [HeaderBytes]byte{kind, version}
		return New(Limits{}).Append(1, 1, append(header[:], payload...))
	}
	snapshot := func() []byte { return New(Limits{}).Snapshot() }
	restore := func(b []byte) error { return New(Limits{}).Restore(b) }

	for name, test := range map[string]struct {
		err     error
		isNewer bool
	}{
		"entry kind":         {appendEntry(maxKind+1, entryVersion), true},
		"entry version":      {appendEntry(KindTrim, entryVersion+1), true},
		"remote operation":   {appendEntry(KindRemote, entryVersion, byte(maxRemoteOp+1)), true},
		"snapshot version":   {restore([]byte{snapshotVersion + 1}), true},
		"snapshot section":   {restore(binary.AppendVarint(snapshot(), maxSection+1)), true},
		"zeroed entry":       {appendEntry(0, 0), false},
		"truncated entry":    {appendEntry(KindClock, entryVersion), false},
		"zeroed section":     {restore(append(snapshot(), 0)), false},
		"truncated snapshot": {restore(snapshot()[:3]), false},
	} {
		if test.err == nil || errors.Is(test.err, storage.ErrUpgradeRequired) != test.isNewer {
			t.Errorf("%s: got %v, want an error that requires an upgrade: %t", name, test.err, test.isNewer)
		}
	}
}
