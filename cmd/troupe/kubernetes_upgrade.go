package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/kubernetes"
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

	if err := errors.Join(u.checkScale(ctx), u.rollout.CheckPeerTLS()); err != nil {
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

// checkRestart returns an error if the rollout requires can-restart, and it fails until deadline.
func (u *upgradeCheck) checkRestart(ctx context.Context, deadline time.Time) error {
	if u.allowUnsafeRestart == u.rollout.ID() || !u.rollout.NeedsRestartCheck() {
		return nil
	}

	for {
		err := checkDisruption(ctx, u.clusterURL+"/disruption/restart")
		if err == nil {
			return nil
		}
		if !time.Now().Before(deadline) {
			return fmt.Errorf("cannot restart the brokers safely: %w; retry later, or accept an outage by repeating "+
				"this upgrade with allowUnsafeRestart=%s", err, u.rollout.ID())
		}

		select {
		case <-time.After(canRestartPollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
