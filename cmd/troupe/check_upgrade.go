package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

const downtimeUpgradeSteps = "once all have stopped, install this binary and start them. See " +
	"https://github.com/troupe-mq/troupe/blob/main/docs/guides/upgrades.md#upgrade-with-downtime"

// checkUpgrade implements `troupe server --check-upgrade`. It reports whether the configured node
// could restart with this build while the other nodes keep running. listeners and configErr are
// the results of the startup checks. An empty address selects the node itself.
func checkUpgrade(
	c *cobra.Command, cfg *config.Config, address string, listeners startup.Result, configErr error,
) error {
	cluster, err := queryCluster(c.Context(), cfg, address)
	if err != nil && !errors.Is(err, errNoVersions) {
		err = fmt.Errorf("cannot check the cluster; run this command while the node is running, or pass the "+
			"--address of another node: %w", err)
	}
	if err != nil {
		return errors.Join(invalidConfiguration(configErr), runtimeError{err})
	}

	// The running node has locked its store, so it must supply what a starting node reads there.
	contentsErr := listeners.Protection.CheckContents(func() (bool, error) {
		return hasUsers(c.Context(), cfg, listeners.Anonymous)
	})
	configErr = invalidConfiguration(errors.Join(configErr, contentsErr, checkDataDir(cfg, address == "")))

	peers := slices.DeleteFunc(cluster.Nodes, func(n adminapi.NodeVersion) bool { return n.ID == cfg.NodeID })
	err = cmp.Or(cluster.checkLevels(), checkPeers(peers, downtimeUpgradeSteps), checkRunning(peers))
	if err != nil {
		return errors.Join(configErr, runtimeError{err})
	}
	if configErr != nil {
		return configErr
	}

	fmt.Fprintf(c.OutOrStdout(), "node %d can join the running cluster with build %s\n", cfg.NodeID, version())
	return nil
}

// checkDataDir returns an error if data.dir is evidently not the node's directory. The locked store
// hides its node ID, but the token file names the HTTP address of its node. isServing is set if a
// node has responded at http.listen.
func checkDataDir(cfg *config.Config, isServing bool) error {
	if startup.IsNewDataDir(cfg.DataDir) {
		return fmt.Errorf("data.dir: %s contains no store, so node %d would restart without its data: check the "+
			"setting, and the working directory if the path is relative", cfg.DataDir, cfg.NodeID)
	}

	token, _ := os.ReadFile(filepath.Join(cfg.DataDir, httpauth.LocalTokenFile)) // The file is optional.
	_, owner, _ := strings.Cut(strings.TrimSpace(string(token)), "@")
	_, ownerPort, _ := net.SplitHostPort(owner)
	_, port, _ := net.SplitHostPort(startup.LocalAddress(cfg.HTTPListen))
	if isServing && ownerPort != "" && port != "" && ownerPort != port {
		return fmt.Errorf("data.dir: %s belongs to the node with HTTP port %s, but node %d has port %s: check the "+
			"setting", cfg.DataDir, ownerPort, cfg.NodeID, port)
	}
	return nil
}

// checkRunning returns an error if a node is down, because its version is then unknown.
func checkRunning(nodes []adminapi.NodeVersion) error {
	var down []string
	for _, n := range nodes {
		if n.MaxPeerProtocol == 0 {
			down = append(down, fmt.Sprintf("node %d", n.ID))
		}
	}

	if down == nil {
		return nil
	}
	return fmt.Errorf("cannot check the version of %s: start every node, then repeat the check",
		strings.Join(down, ", "))
}

// queryCluster uses the TLS settings of the other admin commands.
func queryCluster(ctx context.Context, cfg *config.Config, address string) (runningCluster, error) {
	a := &adminClient{
		address: cmp.Or(address, startup.LocalAddress(cfg.HTTPListen)),
		caFile:  os.Getenv("TROUPE_ADMIN_CA"),
	}
	s, err := a.settings()
	if err != nil {
		return runningCluster{}, err
	}

	e, err := newAdminEndpoint(s, s.Addresses[0], defaultResponseTimeout)
	if err != nil {
		return runningCluster{}, err
	}
	return fetchRunningCluster(ctx, e, downtimeUpgradeSteps)
}

// userQueryTimeout limits the attempts of hasUsers on each listener.
const userQueryTimeout = 15 * time.Second

// hasUsers asks the running node for its SCRAM users, through the first anonymous listener that
// responds. It cannot ask for ACLs, because a node without an authorizer does not list them.
func hasUsers(ctx context.Context, cfg *config.Config, anonymous []startup.Listener) (found bool, err error) {
	err = errors.New("the node has no listener for anonymous clients")
	for _, l := range anonymous {
		opts := []kgo.Opt{kgo.SeedBrokers(startup.LocalAddress(l.Listen))}
		protocol, _ := authn.ProtocolOf(l.Name, cfg.Kafka["listener.security.protocol.map"]) // validated
		if protocol.TLS() {
			opts = append(opts, kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true})) // Nothing secret is sent.
		}

		if found, err = queryUsers(ctx, opts); err == nil {
			break
		}
	}
	return found, err
}

func queryUsers(ctx context.Context, opts []kgo.Opt) (found bool, err error) {
	client, err := kgo.NewClient(opts...)
	if err != nil {
		return false, err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, userQueryTimeout)
	defer cancel()

	// The advertised addresses may be unreachable from the node's own machine.
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, client.SeedBrokers()[0])
	if err != nil {
		return false, err
	}
	return len(resp.Results) > 0, kerr.ErrorForCode(resp.ErrorCode)
}
