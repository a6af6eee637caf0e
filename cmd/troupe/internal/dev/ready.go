package dev

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// ClusterInfo is the machine-readable description of a ready cluster.
type ClusterInfo struct {
	Bootstrap string          `json:"bootstrap_servers"` // comma-separated
	Brokers   []string        `json:"brokers"`           // host:port
	Nodes     []NodeInfo      `json:"nodes"`
	Faults    string          `json:"faults"` // URL of the fault injection API
	Secure    *SecureEndpoint `json:"secure,omitempty"`
}

// NodeInfo describes one node in ClusterInfo.
type NodeInfo struct {
	ID    int    `json:"id"`
	Kafka string `json:"kafka"` // host:port
	HTTP  string `json:"http"`  // base URL of the health, metrics and admin endpoints
	PID   int    `json:"process"`
}

func (c *cluster) clusterInfo(nodes []Node) (l ClusterInfo) {
	for _, n := range nodes {
		l.Brokers = append(l.Brokers, n.kafkaAddress())
		l.Nodes = append(l.Nodes, NodeInfo{
			n.ID, n.kafkaAddress(), fmt.Sprintf("http://127.0.0.1:%d", n.Port+httpPortOffset),
			c.children[n.ID].cmd.Process.Pid,
		})
	}
	l.Faults = "http://" + c.options.faultAPIAddress()
	if s := c.options.Secure; s != nil {
		var secure []string
		for _, n := range nodes {
			secure = append(secure, fmt.Sprintf("127.0.0.1:%d", n.Port+securePortOffset))
		}
		l.Secure = new(s.endpoint(secure))
	}
	l.Bootstrap = strings.Join(l.Brokers, ",")
	return l
}

func (n Node) kafkaAddress() string { return fmt.Sprintf("127.0.0.1:%d", n.Port) }

// announceReady writes ClusterInfo to Options.Ready if it is set, and prints the welcome message
// otherwise.
func (c *cluster) announceReady(nodes []Node, elapsed time.Duration) error {
	l := c.clusterInfo(nodes)
	if c.options.Ready != nil {
		return json.NewEncoder(c.options.Ready).Encode(l)
	}
	c.out.print(c.welcomeMessage(l, elapsed))
	return nil
}

func (c *cluster) welcomeMessage(l ClusterInfo, elapsed time.Duration) string {
	var table []string
	for _, n := range l.Nodes {
		table = append(table,
			fmt.Sprintf("  node %d: Kafka %s, health %s/readyz, process %d", n.ID, n.Kafka, n.HTTP, n.PID))
	}
	first, quickStart := l.Brokers[0], ""
	if c.options.FirstMessage != nil {
		quickStart = c.options.FirstMessage(first) + "\n"
	}
	return fmt.Sprintf(`
ready in %.1f s. Bootstrap servers: %s
%s

%sOr use any Kafka client:
  echo hello | kcat -b %s -t greetings -P
  kafka-console-consumer.sh --bootstrap-server %s --topic greetings --from-beginning

To test failover, kill -9 a node; it restarts automatically. To list other faults: curl %s
Ctrl-C stops the cluster and preserves its data.
`, elapsed.Seconds(), l.Bootstrap, strings.Join(table, "\n"), quickStart, first, first, l.Faults)
}
