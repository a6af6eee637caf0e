package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/e2e/chaos"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/e2e/internal/standalone"
)

// run starts a cluster and executes the selected faults or operations.
func run(o *options) error {
	if o.Plan {
		o.printPlan()
		return nil
	}

	if err := hosts.CheckPrerequisites(); err != nil {
		return err
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	standalone.Logf("seed %d", o.Seed)
	rounds := 0
	var transactions load.TxnCounts
	began := time.Now()
	err := standalone.Run("chaos", func(h *standalone.Host) error {
		r := chaos.Start(h, o.Config)

		// A fatal failure unwinds this function with a panic, so the counts are saved in a deferred
		// call.
		defer func() { transactions = r.Transactions }()

		if o.Operations > 0 {
			r.Operate(ctx, o.operations())
			return nil
		}

		for i := 0; o.hasNextEpisode(i, rounds, time.Since(began)); i++ {
			list := o.episode(i, o.PowerLosses-rounds)
			if !r.Episode(ctx, list) {
				standalone.Logf("interrupted in episode %d", i+1)
				return nil
			}
			rounds += len(list)
		}
		return nil
	})

	standalone.Logf("transactions: %s", transactions)
	if o.Operations > 0 {
		standalone.Logf("ran operations for %s with seed %d", time.Since(began).Round(time.Second), o.Seed)
		return err
	}
	standalone.Logf("%d rounds in %s with seed %d", rounds, time.Since(began).Round(time.Second), o.Seed)
	return err
}

// hasNextEpisode reports whether another episode should start.
func (o *options) hasNextEpisode(episode, rounds int, elapsed time.Duration) bool {
	if o.PowerLosses > 0 {
		return rounds < o.PowerLosses
	}
	return episode == 0 || elapsed < o.Duration
}

func (o *options) printPlan() {
	for i, op := range o.operations() {
		fmt.Printf("operation %d: %s\n", i+1, op)
	}
	if o.Operations > 0 {
		return
	}

	const episodes = 3
	rounds := 0
	for i := 0; i < episodes && (o.PowerLosses == 0 || rounds < o.PowerLosses); i++ {
		for _, r := range o.episode(i, o.PowerLosses-rounds) {
			rounds++
			fmt.Printf("episode %d: %s\n", i+1, r)
		}
	}
}
