package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/shell"
)

// awaitReadiness polls check, which also serves /readyz, until it succeeds. It returns false if ctx
// is done first.
func awaitReadiness(ctx context.Context, check func() error) bool {
	for retries := 0; check() != nil; retries++ {
		if backoff.Sleep(ctx, backoff.Delay(retries, 10*time.Millisecond, time.Second)) != nil {
			return false
		}
	}
	return true
}

// formatLogAttr converts durations and network addresses to text. The JSON handler would log them as
// nanoseconds and objects.
func formatLogAttr(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() == slog.KindDuration {
		a.Value = slog.StringValue(a.Value.Duration().Round(time.Microsecond).String())
	} else if addr, ok := a.Value.Any().(net.Addr); ok {
		a.Value = slog.StringValue(addr.String())
	}
	return a
}

// announceReady reports the addresses of a ready node. On a terminal it also prints example
// commands.
func announceReady(c *config.Config, addrs broker.Addresses, log *slog.Logger) {
	if c.KafkaImage {
		defer printKafkaReadyLines(os.Stdout, c.NodeID)
	}

	kafka := make([]string, len(addrs.Kafka))
	for i, l := range addrs.Kafka {
		kafka[i] = l.Advertised
	}

	if !cli.IsTerminal(os.Stderr) || c.LogFormat == "json" {
		log.Info("ready for clients", "kafka", strings.Join(kafka, ","), "http", addrs.HTTP,
			"schema_registry", addrs.RegistryURL, "event", "node.ready")
		return
	}

	status := ""
	if addrs.HTTP != "" {
		scheme := "http"
		if c.HTTPS {
			scheme = "https"
		}
		status = fmt.Sprintf("; status: %s://%s/", scheme, addrs.HTTP)
	}
	if addrs.RegistryURL != "" {
		status += "; schema registry: " + addrs.RegistryURL
	}

	fmt.Fprintf(os.Stderr, "\nready. Clients connect to %s%s\n\n%s\nCtrl-C stops the node; its data stays in %s.\n\n",
		strings.Join(kafka, ", "), status, quickStartHelp(kafka[0]), c.DataDir)
}

// quickStartHelp returns example commands that produce and consume a message at address.
func quickStartHelp(address string) string {
	brokersFlag := ""
	if address != "127.0.0.1:9092" && address != "localhost:9092" {
		brokersFlag = " --brokers " + shell.Quote(address)
	}

	self := shell.Quote(os.Args[0])
	return fmt.Sprintf("  %s produce greetings hello%s     # produce a message\n"+
		"  %s consume greetings --exit%s    # consume it\n", self, brokersFlag, self, brokersFlag)
}
