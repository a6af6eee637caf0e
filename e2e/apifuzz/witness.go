package apifuzz

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
)

// witness is an honest client beside the hostile ones: it asks something small again and again, and
// notes how long it ever waited.
type witness struct {
	*validreq.Client
	longest atomic.Int64 // ns
	during  atomic.Value // string: what was sent when it waited longest
}

// newWitness has all that it needs before anybody is hostile.
func newWitness(ctx context.Context, address string) (*witness, error) {
	h := validreq.New(ctx, address, "witness")
	h.Anonymous = true
	return &witness{Client: h}, h.Prepare()
}

// watch asks until ctx ends. It returns an error when an answer does not come in time, or is none.
func (w *witness) watch(ctx context.Context, limit time.Duration, now func() string) error {
	defer w.Close()
	w.Limit = limit
	for i := 0; ctx.Err() == nil; i++ {
		began := time.Now()
		if err := w.question(i); err != nil && ctx.Err() == nil {
			return fmt.Errorf("an honest client was not answered within %s (%w) while this was sent: %s", limit, err, now())
		}
		if took := int64(time.Since(began)); took > w.longest.Load() {
			w.longest.Store(took)
			w.during.Store(now())
		}
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Millisecond):
		}
	}
	return nil
}

// question asks for the metadata of no topic, and each tenth time writes a record.
func (w *witness) question(i int) error {
	if i%10 == 0 {
		_, err := w.Once(w.Writing())
		return err
	}
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.Topics = 1, []kmsg.MetadataRequestTopic{}
	_, err := w.Once(r)
	return err
}
