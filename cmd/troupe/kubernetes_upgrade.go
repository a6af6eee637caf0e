package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/kubernetes"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

// upgradeRestartWait is the time for which the hook retries can-restart, so that an election or
// brief lag does not fail an upgrade.
const upgradeRestartWait = 20 * time.Second

// upgradeCheck is the chart's hook before an upgrade or rollback.
type upgradeCheck struct {
	rollout                          kubernetes.Rollout
	clusterURL, configFile, selector string
	allowUnsafeRestart               string // a rollout ID
}

func checkUpgradeCommand() *cobra.Command {
	var u upgradeCheck
	c := &cobra.Command{
		Use: "check-upgrade", Args: cobra.NoArgs,
		Short: "Check that the $CURRENT_REPLICAS brokers at $CURRENT_URL can be upgraded safely",
		RunE: func(c *cobra.Command, _ []string) error {
			if err := u.run(c.Context()); err != nil {
				return runtimeError{err}
			}
			return nil
		},
	}

	c.Flags().IntVar(&u.rollout.To, "replicas", 0, "new number of brokers")
	c.Flags().StringVar(&u.rollout.Target.Checksum, "checksum", "", "checksum of the new pod template")
	c.Flags().StringVar(&u.rollout.Target.PeerTLSStage, "peer-tls-stage", "", "new peer.tls.stage, or disabled")
	c.Flags().StringVar(&u.configFile, "config", "", "new configuration file of one broker")
	c.Flags().StringVar(&u.selector, "selector", "", "label selector of the broker pods")
	c.Flags().StringVar(&u.allowUnsafeRestart, "allow-unsafe-restart", "", "ID of a rollout that ignores can-restart")
	return c
}

func (u *upgradeCheck) run(ctx context.Context) error {
	if err := checkSettingsWithoutFiles(u.configFile, os.Environ()); err != nil {
		return fmt.Errorf("invalid configuration:\n%w", err)
	}

	current := os.Getenv("CURRENT_REPLICAS")
	if current == "" { // The release is not installed yet.
		return nil
	}

	client, err := kubernetes.InCluster()
	if err != nil {
		return err
	}
	u.clusterURL = os.Getenv("CURRENT_URL")
	u.rollout.From, err = strconv.Atoi(current)
	if err != nil {
		return fmt.Errorf("parse CURRENT_REPLICAS: %w", err)
	}
	u.rollout.Ready, err = client.ReadyBrokers(ctx, u.selector)
	if err != nil {
		return err
	}

	if err := errors.Join(u.checkScale(ctx), u.rollout.CheckPeerTLS(), u.checkVersions(ctx)); err != nil {
		return err
	}
	return u.checkRestart(ctx, time.Now().Add(upgradeRestartWait))
}

// checkSettingsWithoutFiles validates a configuration, except for placeholders and the files that
// it refers to. Their Secrets may be created by the same upgrade.
func checkSettingsWithoutFiles(file string, environ []string) error {
	c, err := config.Load(config.Sources{File: file, Environ: environ, Catalog: catalog, KeepPlaceholders: true})
	if err != nil {
		return err
	}
	_, err = auditOptions(c)
	return errors.Join(err, checkObjectStoreURLs(c))
}

// checkScale returns an error if the rollout could remove a member. Only a decrease needs the
// cluster, so an upgrade can repair an outage.
func (u *upgradeCheck) checkScale(ctx context.Context) error {
	from, to := u.rollout.From, u.rollout.To
	if to >= from {
		return nil
	}
	if err := checkDisruption(ctx, fmt.Sprintf("%s/disruption/scale-down?replicas=%d", u.clusterURL, to)); err != nil {
		return fmt.Errorf("cannot lower replicas from %d to %d: %w", from, to, err)
	}
	return nil
}

const downtimeRolloutSteps = "run kubectl scale statefulset NAME --replicas=0, wait until its pods are deleted, " +
	"and repeat this upgrade with --force-conflicts"

// checkVersions returns an error if this image could not join the ready brokers. It ignores the
// others, because the rollout may be about to repair them.
func (u *upgradeCheck) checkVersions(ctx context.Context) error {
	if len(u.rollout.Ready) == 0 {
		return nil
	}

	// Like checkDisruption, send no credentials, bypass proxies and skip the verification.
	anonymous := cli.AdminSettings{TLS: &tls.Config{InsecureSkipVerify: true}}
	e, err := newAdminEndpoint(anonymous, u.clusterURL, disruptionCheckTimeout)
	if err != nil {
		return err
	}
	e.transport.Proxy = nil

	// Restarting the only broker stops the whole cluster, so it needs no compatible peer.
	isOnlyBroker := u.rollout.To == 1
	cluster, err := fetchRunningCluster(ctx, e, downtimeRolloutSteps)
	switch {
	case errors.Is(err, errNoVersions) && !isOnlyBroker:
		return err
	case err != nil && u.needsCluster():
		return u.errUnsafeRestart(err)
	case err != nil:
		return nil
	}

	peers := slices.DeleteFunc(cluster.Nodes, func(n adminapi.NodeVersion) bool {
		_, isReady := u.rollout.Ready[int(n.ID)]
		return isOnlyBroker || !isReady
	})
	return cmp.Or(cluster.checkLevels(), checkPeers(peers, downtimeRolloutSteps))
}

// needsCluster reports whether the rollout may start only if the cluster confirms its safety.
func (u *upgradeCheck) needsCluster() bool {
	return u.allowUnsafeRestart != u.rollout.ID() && u.rollout.NeedsRestartCheck()
}

func (u *upgradeCheck) errUnsafeRestart(cause error) error {
	return fmt.Errorf("cannot restart the brokers safely: %w; retry later, or accept an outage by repeating "+
		"this upgrade with allowUnsafeRestart=%s", cause, u.rollout.ID())
}

// checkRestart returns an error if the rollout requires can-restart, and it fails until deadline.
func (u *upgradeCheck) checkRestart(ctx context.Context, deadline time.Time) error {
	if !u.needsCluster() {
		return nil
	}

	for {
		err := checkDisruption(ctx, u.clusterURL+"/disruption/restart")
		if err == nil {
			return nil
		}
		if !time.Now().Before(deadline) {
			return u.errUnsafeRestart(err)
		}

		if err := backoff.Sleep(ctx, canRestartPollInterval); err != nil {
			return err
		}
	}
}
