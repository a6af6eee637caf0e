package selftest

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rounds is how often each broker is asked, and slowRound how long half the answers may take: what
// is written waits for other nodes as long.
const (
	rounds    = 100
	slowRound = 5 * time.Millisecond
)

// brokerTime is how long a broker may take for all rounds: one that hangs keeps the others from
// nothing.
const brokerTime = 5 * time.Second

// Network measures how long each broker of a cluster takes to answer what costs it nothing.
func Network(ctx context.Context, client *kgo.Client) (all []Result) {
	brokers, err := kadm.NewClient(client).ListBrokers(ctx)
	if err != nil {
		return []Result{failed("network", "cluster", err)}
	}
	for _, b := range brokers {
		all = append(all, answers(ctx, fmt.Sprintf("broker %d at %s:%d", b.NodeID, b.Host, b.Port), func(ctx context.Context) error {
			_, err := client.Broker(int(b.NodeID)).Request(ctx, kmsg.NewPtrApiVersionsRequest())
			return err
		}))
	}
	return all
}

// answers measures how long somebody takes to answer.
func answers(ctx context.Context, name string, ask func(context.Context) error) Result {
	ctx, cancel := context.WithTimeout(ctx, brokerTime)
	defer cancel()
	took := make([]time.Duration, 0, rounds)
	for i := range rounds + 1 {
		begin := time.Now()
		if err := ask(ctx); ctx.Err() != nil {
			return failed("network", name, fmt.Errorf("%d of %d answers within %v", i, rounds+1, brokerTime))
		} else if err != nil {
			return failed("network", name, err)
		}
		if i > 0 { // the first one connects
			took = append(took, time.Since(begin))
		}
	}
	return judged("network", name, took, slowRound)
}
