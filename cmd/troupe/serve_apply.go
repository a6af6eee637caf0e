package main

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/apply"
)

const (
	minApplyBackoff = 100 * time.Millisecond
	maxApplyBackoff = 15 * time.Second
)

// startupFile applies the file of `troupe server --apply`. A failure delays readiness but does not
// stop the node, because a manual change to one topic must not cause an outage at the next restart.
type startupFile struct {
	apply.Startup
	applied atomic.Bool
}

// checkApplied returns an error until the file is applied. It omits the cause, because /readyz is
// public.
func (f *startupFile) checkApplied() error {
	if f.Path == "" || f.applied.Load() {
		return nil
	}
	return errors.New("the file in --apply or TROUPE_APPLY is not applied yet: see the node's log")
}

// run retries until the file is applied or ctx is done.
func (f *startupFile) run(ctx context.Context, b *broker.Broker, settings map[string]string, log *slog.Logger) {
	start := time.Now()
	for delay := minApplyBackoff; f.checkApplied() != nil; delay = min(2*delay, maxApplyBackoff) {
		output, err := f.attempt(ctx, b, settings)
		if err == nil {
			log.Info("applied startup file", "file", f.Path, "changes", output)
			f.applied.Store(true)
			return
		}
		// Early failures are normal: other nodes may be starting or applying the same file.
		if time.Since(start) > time.Second {
			log.Warn("failed to apply startup file; the node is not ready and will retry",
				"file", f.Path, "error", err, "changes", output)
		}
		if sleepContext(ctx, delay) != nil {
			return
		}
	}
}

func (f *startupFile) attempt(ctx context.Context, b *broker.Broker, settings map[string]string) (string, error) {
	// The initial users are created only in a cluster that has never had a user.
	if settings["sasl.scram.bootstrap.users.file"] != "" && !hooks.Node(b).Image().HadUsers() {
		return "", errors.New("the users in sasl.scram.bootstrap.users.file do not exist yet")
	}
	var listeners []cli.OwnListener
	for _, l := range b.Addresses().Kafka {
		p, err := authn.ProtocolOf(l.Name, settings["listener.security.protocol.map"])
		if err != nil {
			return "", err
		}
		own := cli.OwnListener{Bound: l.Listen, Advertised: l.Advertised, TLS: p.TLS(), SASL: p.SASL()}
		listeners = append(listeners, own)
	}
	tool, opts, err := cli.NewInProcessTool(version(), listeners)
	if err != nil {
		return "", err
	}
	return f.Apply(ctx, tool, opts...)
}
