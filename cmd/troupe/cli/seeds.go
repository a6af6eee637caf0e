package cli

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// seedGracePeriod limits the wait for the remaining bootstrap servers after the first response.
const seedGracePeriod = 250 * time.Millisecond

// responsiveSeeds probes all seeds concurrently and returns the responsive seeds in their original
// order. franz-go tries seeds sequentially, so a hung node would consume the entire deadline.
func responsiveSeeds(ctx context.Context, seeds []string, opts []kgo.Opt) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, ConnectTimeout)
	defer cancel()

	type result struct {
		seed string
		err  error
	}
	results := make(chan result, len(seeds))
	for _, seed := range seeds {
		go func() {
			client, err := kgo.NewClient(append(slices.Clone(opts), kgo.SeedBrokers(seed))...)
			if err == nil {
				defer client.Close()
				err = pingBrokers(ctx, client)
			}
			results <- result{seed: seed, err: err}
		}()
	}

	var failure error
	var grace <-chan time.Time
	responded := map[string]bool{}
collect:
	for range seeds {
		select {
		case <-grace:
			break collect
		case r := <-results:
			if r.err == nil {
				responded[r.seed] = true
				if grace == nil {
					grace = time.After(seedGracePeriod)
				}
			} else if failure == nil || isUnreachable(failure) { // TLS and SASL errors are more informative.
				failure = r.err
			}
		}
	}

	if len(responded) == 0 {
		return nil, failure
	}
	return slices.DeleteFunc(slices.Clone(seeds), func(seed string) bool { return !responded[seed] }), nil
}

// isUnreachable reports whether err is a failed connection attempt or a timeout. It excludes a close
// before the first response, which a wrong security.protocol also causes.
func isUnreachable(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	isNetworkFailure := ok && (op.Op == "dial" || op.Timeout()) && !errors.Is(err, errClosedBeforeResponse)
	return isNetworkFailure || errors.Is(err, context.DeadlineExceeded)
}
