package offsite

import (
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror/migration"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// afterListOffsets is a client hook that runs before the caller receives a ListOffsets response.
type afterListOffsets func()

func (f afterListOffsets) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == kmsg.ListOffsets.Int16() {
		f()
	}
}

func TestMirrorCheckToleratesAdvancingLogStart(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, troupetest.Nodes(1), troupetest.Topic("t", 1))
	a.produce(a.Client(), "t", "expired", "retained")
	client := a.Client(kgo.WithHooks(afterListOffsets(sync.OnceFunc(func() {
		if _, err := a.admin.DeleteRecords(a.ctx, offsetAt("t", 1)); err != nil {
			t.Error(err)
		}
	}))))
	i, err := migration.Check(a.ctx, source.Client{Client: client},
		migration.CheckOptions{MirrorOptions: metadata.MirrorOptions{Topics: ".*"}, Scan: true})
	if a.check(err); i.Blocked() {
		t.Errorf("the check is blocked: %+v", i)
	}
	a.awaitValues("t", "retained")
}
