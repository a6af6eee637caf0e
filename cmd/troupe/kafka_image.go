package main

import (
	"fmt"
	"io"
	"os"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// currentKafkaImage describes the container of this process, or returns nil unless enabled.
func currentKafkaImage(enabled bool) *config.KafkaImage {
	if !enabled {
		return nil
	}

	hostname, err := os.Hostname()
	if err != nil {
		hostname = "localhost"
	}
	return &config.KafkaImage{Root: os.DirFS("/"), Hostname: hostname}
}

// printKafkaReadyLines prints the lines of Kafka's log for which Testcontainers modules and scripts
// wait. They bypass the logger, so that they appear at every log level.
func printKafkaReadyLines(out io.Writer, nodeID int32) {
	fmt.Fprintf(out, "[BrokerLifecycleManager id=%[1]d] Transitioning from RECOVERY to RUNNING.\n"+
		"[KafkaServer id=%[1]d] started (kafka.server.KafkaServer)\n"+
		"[KafkaRaftServer nodeId=%[1]d] Kafka Server started (kafka.server.KafkaRaftServer)\n", nodeID)
}
