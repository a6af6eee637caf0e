package main

import (
	"fmt"
	"log/slog"
	"os"
	"strings"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// announce says that a node serves clients, and where: to a person what to do next, too.
func announce(c *config.Config, at broker.Addresses, log *slog.Logger) {
	kafka := make([]string, len(at.Kafka))
	for i, l := range at.Kafka {
		kafka[i] = l.Advertised
	}
	if !onTerminal(os.Stderr) || c.LogFormat == "json" {
		log.Info("ready for clients", "kafka", strings.Join(kafka, ","), "http", at.HTTP)
		return
	}
	status := ""
	if at.HTTP != "" {
		scheme := "http"
		if c.HTTPS {
			scheme = "https"
		}
		status = fmt.Sprintf("; how it is: %s://%s/statusz", scheme, at.HTTP)
	}
	fmt.Fprintf(os.Stderr, "\nready. Clients connect to %s%s\n\n%s\nCtrl-C stops the node; its data stays in %s.\n\n", strings.Join(kafka, ", "), status, firstMessage(kafka[0]), c.DataDir)
}

// firstMessage is what to type for one.
func firstMessage(address string) string {
	at := ""
	if address != "127.0.0.1:9092" && address != "localhost:9092" {
		at = " --brokers " + address
	}
	self := os.Args[0]
	return fmt.Sprintf("  %s produce greetings hello%s     # a first message\n  %s consume greetings --exit%s    # read it\n", self, at, self, at)
}

// onTerminal reports whether a person reads what is written there.
func onTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}
