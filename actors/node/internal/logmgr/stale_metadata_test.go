package logmgr

import (
	"errors"
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
)

type syncFunc func() error

func (f syncFunc) Sync() error { return f() }

func TestCompactionRequiresCurrentPolicy(t *testing.T) {
	for _, tc := range []struct {
		key, value string // a change that only the metadata barrier reveals
		err        error
		want       bool
	}{
		{"retention.ms", "-1", nil, true},
		{"retention.ms", "-1", errors.New("no quorum"), false},
		{"cleanup.policy", "delete", nil, false},
		{"min.compaction.lag.ms", "1000", nil, false},
		{"delete.retention.ms", "999999999", nil, false},
	} {
		s := testReplicas{newTestLeader(t, 256)}
		s[0].produce(5, 1, 1<<20-1000)
		c := s.newWorker(1 << 30)
		c.nodeCtx.SetImage(s.image("compact"))
		c.Metadata = syncFunc(func() error {
			image := s.image("compact")
			image.Topics["topic 0"].Configs[tc.key] = tc.value
			c.nodeCtx.SetImage(image)
			return tc.err
		})
		compacted := false
		s[0].onSend = func(m any) {
			_, ok := m.(*replica.AppendCompacted)
			compacted = compacted || ok
		}
		if c.compactAll(1); compacted != tc.want {
			t.Errorf("%s=%s, barrier error %v: compacted = %v, want %v", tc.key, tc.value, tc.err, compacted, tc.want)
		}
	}
}
