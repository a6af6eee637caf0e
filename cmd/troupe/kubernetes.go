package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/kubernetes"
)

const disruptionCheckTimeout = 10 * time.Second

// kubernetesCommand returns the commands of the Helm chart's helper pods (ADR 32).
func kubernetesCommand() *cobra.Command {
	c := &cobra.Command{Use: "kubernetes", Short: "Run the helpers of the Helm chart", Hidden: true}
	c.AddCommand(&cobra.Command{
		Use: "eviction-guard LISTEN URL", Args: cobra.ExactArgs(2),
		Short: "Serve a readiness probe that succeeds while any one node can be stopped",
		RunE: func(c *cobra.Command, args []string) error {
			return serveEvictionGuard(c.Context(), args[0], args[1])
		},
	}, checkUpgradeCommand())
	return c
}

// kubernetesBootstrapClaim returns the ClaimBootstrap hook in a pod of the Helm chart, or nil.
func kubernetesBootstrapClaim() func(context.Context, string) error {
	name := os.Getenv("KUBERNETES_BOOTSTRAP_CONFIGMAP")
	if name == "" {
		return nil
	}
	return func(ctx context.Context, disks string) error {
		client, err := kubernetes.InCluster()
		if err != nil {
			return err
		}
		return client.ClaimBootstrap(ctx, name, disks)
	}
}

// serveEvictionGuard serves the guard's probe until the process receives a stop signal.
func serveEvictionGuard(ctx context.Context, listen, clusterURL string) error {
	ctx, stop := signal.NotifyContext(ctx, stopSignals()...)
	defer stop()

	handler := evictionGuardHandler(clusterURL, slog.Default())
	s := &http.Server{Addr: listen, Handler: handler, ReadTimeout: disruptionCheckTimeout}
	context.AfterFunc(ctx, func() { _ = s.Close() }) // The process exits even if this fails.

	err := s.ListenAndServe()
	if ctx.Err() != nil {
		return nil
	}
	return runtimeError{err}
}

// evictionGuardHandler logs each change of its result, because the kubelet discards the body.
func evictionGuardHandler(clusterURL string, log *slog.Logger) http.HandlerFunc {
	var lastReason atomic.Value
	return func(w http.ResponseWriter, r *http.Request) {
		reason := ""
		if err := checkDisruption(r.Context(), clusterURL+"/disruption/restart"); err != nil {
			reason = err.Error()
			http.Error(w, reason, http.StatusServiceUnavailable)
		}

		previous := lastReason.Swap(reason)
		switch reason {
		case previous: // The result has not changed.
		case "":
			log.Info("evictions are allowed")
		default:
			log.Warn("evictions are blocked", "reason", reason)
		}
	}
}

// checkDisruption returns nil if url responds with 200. Like the kubelet's probes, it sends no
// credentials and does not verify the certificate.
func checkDisruption(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, disruptionCheckTimeout)
	defer cancel()

	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}

	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	resp, err := sendOnce(transport, r)
	if err != nil {
		return fmt.Errorf("no ready node responded: %w", err)
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		body, _ := io.ReadAll(io.LimitReader(resp.Body, maxErrorBodyBytes)) // The status suffices.
		return fmt.Errorf("%s: %s", resp.Status, strings.TrimSpace(string(body)))
	}
	return nil
}
