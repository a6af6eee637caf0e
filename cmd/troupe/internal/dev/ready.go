package dev

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/shell"
)

// ClusterInfo is the machine-readable description of a ready cluster.
type ClusterInfo struct {
	Bootstrap string          `json:"bootstrap_servers"` // comma-separated
	Brokers   []string        `json:"brokers"`           // host:port
	Nodes     []NodeInfo      `json:"nodes"`
	Faults    string          `json:"faults"` // URL of the fault injection API
	Secure    *SecureEndpoint `json:"secure,omitempty"`
	// FaultsToken is the bearer token for the fault injection API. It is empty without SASL.
	FaultsToken string `json:"faults_token,omitempty"`
	// Registry is the first node's schema registry URL. It is empty if the registry is disabled.
	Registry string `json:"schema_registry_url,omitempty"`
}

// NodeInfo describes one node in ClusterInfo.
type NodeInfo struct {
	ID    int    `json:"id"`
	Kafka string `json:"kafka"` // host:port
	HTTP  string `json:"http"`  // base URL of the health, metrics and admin endpoints
	PID   int    `json:"pid"`

	Registry string `json:"schema_registry_url,omitempty"`
}

func (c *cluster) clusterInfo(nodes []Node) (info ClusterInfo) {
	for _, n := range nodes {
		info.Brokers = append(info.Brokers, n.kafkaAddress())
		info.Nodes = append(info.Nodes, NodeInfo{
			ID:       n.ID,
			Kafka:    n.kafkaAddress(),
			HTTP:     n.httpURL(),
			PID:      c.children[n.ID].cmd.Process.Pid,
			Registry: n.RegistryURL,
		})
	}

	info.Registry = nodes[0].RegistryURL
	info.Faults = "http://" + c.options.faultAPIAddress()
	if s := c.options.Secure; s != nil {
		info.Secure = new(s.endpoint(info.Brokers))
		info.FaultsToken = s.faultToken()
	}
	info.Bootstrap = strings.Join(info.Brokers, ",")
	return info
}

func (n Node) kafkaAddress() string { return fmt.Sprintf("127.0.0.1:%d", n.Port) }

func (n Node) httpURL() string { return fmt.Sprintf("http://127.0.0.1:%d", n.Port+httpPortOffset) }

// prepare waits until clients can write to all nodes, applies the file, raises the feature level
// and creates the initial topics on all nodes.
func (c *cluster) prepare(nodes []Node) error {
	if err := awaitReady(c.context, nodes); err != nil {
		return err
	}
	if err := c.checkDiskSpace(nodes); err != nil {
		return err
	}

	if s := c.options.Secure; s != nil && s.options.SASL {
		var loginOpts []kgo.Opt

		// Until the file is applied, the nodes serve only this client ID (see PendingFileEnv).
		if c.file != nil {
			loginOpts = append(loginOpts, kgo.ClientID(c.file.Digest()))
		}
		// This is not fatal, because the password may have been changed in an earlier run.
		if err := c.awaitLogin(loginOpts...); err != nil {
			c.out.print(fmt.Sprintf("cannot log in as the first user in %s: %v\n", s.path(usersFile), err))
		}
	}

	if c.file != nil {
		if err := c.applyFile(nodes[0]); err != nil {
			return err
		}
		if err := c.awaitLogin(); err != nil {
			return fmt.Errorf("connect after applying %s: %w", c.options.File.Path, err)
		}
	}

	// The cluster also works at its current level, and the login above may have failed.
	if err := c.raiseFeatureLevel(nodes[0]); err != nil {
		c.out.print(fmt.Sprintf("cannot raise the feature level; see troupe cluster status: %v\n", err))
	}

	if len(c.options.Topics) == 0 {
		return nil
	}
	if err := c.createTopics(); err != nil {
		return err
	}
	return awaitMetadata(c.context, nodes)
}

// awaitMetadata waits until every node has applied the acknowledged metadata changes. An
// acknowledgement covers only a majority, but a client can bootstrap from any node.
func awaitMetadata(ctx context.Context, nodes []Node) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()

	appliedIndex := func(n Node) (uint64, error) {
		var progress adminapi.Progress
		err := queryAdminAPI(ctx, n, "/debug/progress", &progress)
		return progress.MetadataIndex, err
	}

	// At least one node applies a change before it is acknowledged.
	var target uint64
	for _, n := range nodes {
		index, err := appliedIndex(n)
		if err != nil {
			return fmt.Errorf("read the metadata index of node %d: %w", n.ID, err)
		}
		target = max(target, index)
	}

	return forEachNode(nodes, func(n Node) error {
		return retry(ctx, func() error {
			index, err := appliedIndex(n)
			if err == nil && index < target {
				return fmt.Errorf("the metadata is at index %d, want %d", index, target)
			}
			return err
		})
	})
}

const (
	loginTimeout      = 20 * time.Second
	loginPollInterval = 250 * time.Millisecond
)

// awaitLogin waits until every node accepts the credentials. The initial users are created shortly
// after the nodes become ready, and most clients do not retry a failed login.
func (c *cluster) awaitLogin(opts ...kgo.Opt) error {
	ctx, cancel := context.WithTimeout(c.context, loginTimeout)
	defer cancel()

	for nodes := c.nodes; len(nodes) > 0; {
		client, err := c.newKafkaClient(nodes[0], opts...)
		if err != nil {
			return err
		}
		err = client.Ping(ctx)
		client.Close()

		if err == nil {
			nodes = nodes[1:]
			continue
		}

		if backoff.Sleep(ctx, loginPollInterval) != nil {
			return err
		}
	}
	return nil
}

// announceReady writes ClusterInfo to Options.Ready if it is set, and prints the welcome message
// otherwise.
func (c *cluster) announceReady(nodes []Node, elapsed time.Duration) error {
	info := c.clusterInfo(nodes)
	if c.options.Ready != nil {
		return json.NewEncoder(c.options.Ready).Encode(info)
	}
	c.out.print(c.welcomeMessage(info, elapsed))
	return nil
}

func (c *cluster) welcomeMessage(info ClusterInfo, elapsed time.Duration) string {
	var table []string
	for _, n := range info.Nodes {
		table = append(table,
			fmt.Sprintf("  node %d: Kafka %s, health %s/readyz, process %d", n.ID, n.Kafka, n.HTTP, n.PID))
	}

	table = append(table, "", "Web console: "+info.Nodes[0].HTTP+"/console/",
		"Metrics:     "+info.Nodes[0].HTTP+"/metrics (Prometheus format, on each node)",
		"Traces:      "+info.Nodes[0].HTTP+"/console/traces")
	if info.Registry != "" {
		table = append(table, "Schemas:     "+info.Registry+" (schema.registry.url)")
	}
	if c.options.LogFile != "" {
		table = append(table, "Node logs:   "+c.options.LogFile+" (--verbose prints them here)")
	}
	if c.options.Demo {
		table = append(table, "Demo:        one producer and two consumer groups use the topic "+demoTopic)
		table = append(table, "             "+demoShipmentTopic+" has a transactional producer and a share group")
		if info.Registry != "" {
			table = append(table, "             "+demoSchemaTopic+" contains Avro records with a registered schema")
		}
	}

	first := info.Brokers[0]
	quickStart := ""
	if c.options.FirstMessage != nil {
		quickStart = c.options.FirstMessage(first) + "\n"
	}
	if s := c.options.Secure; s != nil {
		quickStart = fmt.Sprintf("  . %s    # configure the CLI\n", shell.Quote(s.path(cliFile))) + quickStart
	} else {
		quickStart += fmt.Sprintf(`Or use any Kafka client:
  echo hello | kcat -b %s -t greetings -P
  kafka-console-consumer.sh --bootstrap-server %[1]s --topic greetings --from-beginning

`, first)
	}

	return fmt.Sprintf(`
ready in %.1f s. Bootstrap servers: %s
%s

%sTo test failover, kill -9 a node; it restarts automatically. To list other faults: curl %s
Ctrl-C stops the cluster and preserves its data.
`, elapsed.Seconds(), info.Bootstrap, strings.Join(table, "\n"), quickStart, info.Faults)
}
