package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka runs Apache Kafka in KRaft mode as the reference for tests and benchmarks. The initial members
// are both brokers and controllers. Nodes that are added later are only brokers.
type Kafka struct {
	Jars string // directory with kafka_2.13, its dependencies and a log4j2 binding
	// Stock selects Kafka's default JVM and broker settings, except those required for a three-node
	// cluster. Otherwise they are tuned for fast startup and failure detection.
	Stock bool
	// Users maps SASL/PLAIN user names to passwords. A non-empty map enables a separate SASL
	// listener.
	Users map[string]string
	// KeyStore is a PEM file with a key and its certificate. It enables a SASL listener with TLS
	// and SCRAM-SHA-512, and cannot be combined with Users.
	KeyStore string
}

// SASLAddr returns the address of the SASL listener.
func (Kafka) SASLAddr(n *Node) string { return n.addrForPort(n.Ports.Bulk) }

// Name implements Flavor.
func (Kafka) Name() string { return "kafka" }

// JVM options from kafka-run-class.sh and kafka-server-start.sh, and the options for tests.
var (
	stockJVM = []string{
		"-Xms1G", "-Xmx1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
		"-XX:InitiatingHeapOccupancyPercent=35",
		"-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true",
	}
	quickJVM = []string{"-Xms128m", "-Xmx512m", "-XX:TieredStopAtLevel=1"}
)

// fastFailoverSettings shortens failure detection.
var fastFailoverSettings = []string{
	"broker.session.timeout.ms=3000",
	"broker.heartbeat.interval.ms=300",
	"replica.lag.time.max.ms=3000",
	"leader.imbalance.check.interval.seconds=3",
	"leader.imbalance.per.broker.percentage=0",
}

const kafkaClusterID = "dHJvdXBlLWUyZS1rYWZrYQ"

// Command implements Flavor.
func (k Kafka) Command(c *Cluster, n *Node) (*exec.Cmd, error) {
	// The file exists after the first start, which has also formatted the storage.
	properties := filepath.Join(n.Dir, "server.properties")
	if _, err := os.Stat(properties); err == nil {
		return k.javaCommand(n, "kafka.Kafka", properties), nil
	}

	if err := k.writeConfig(c, n, properties); err != nil {
		return nil, err
	}

	format := k.javaCommand(n, "kafka.tools.StorageTool", "format", "--cluster-id", kafkaClusterID,
		"--config", properties)
	if out, err := format.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("kafka-storage format: %w\n%s", err, out)
	}
	return k.javaCommand(n, "kafka.Kafka", properties), nil
}

func (k Kafka) javaCommand(n *Node, main string, args ...string) *exec.Cmd {
	jvm := quickJVM
	if k.Stock && main == "kafka.Kafka" {
		jvm = stockJVM
	}

	program := []string{"-Dlog4j2.configurationFile=" + filepath.Join(n.Dir, "log4j2.xml"), "-cp", k.Jars + "/*", main}
	return exec.Command("java", slices.Concat(jvm, program, args)...)
}

func (k Kafka) writeConfig(c *Cluster, n *Node, properties string) error {
	var voters []string
	for _, p := range n.peers {
		voters = append(voters, fmt.Sprintf("%d@%s", p.ID, p.addrForPort(p.Ports.Control)))
	}

	listeners := "PLAINTEXT://" + n.Addr()
	security := "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT"
	roles := "broker"
	if slices.Contains(n.peers, n) {
		roles += ",controller"
		listeners += ",CONTROLLER://" + n.addrForPort(n.Ports.Control)
	}
	if len(k.Users) > 0 {
		listeners += ",SASL_PLAINTEXT://" + k.SASLAddr(n)
		security += ",SASL_PLAINTEXT:SASL_PLAINTEXT"
	}
	if k.KeyStore != "" {
		listeners += ",SASL_SSL://" + k.SASLAddr(n)
		security += ",SASL_SSL:SASL_SSL"
	}
	if c.tls {
		listeners += ",SSL://" + n.TLSAddr()
		security += ",SSL:SSL"
	}

	rf := min(3, len(n.peers))
	minISR := (rf + 1) / 2
	lines := []string{
		"process.roles=" + roles,
		fmt.Sprintf("node.id=%d", n.ID),
		"listeners=" + listeners,
		"advertised.listeners=" + listeners,
		"listener.security.protocol.map=" + security,
		"listener.name.sasl_plaintext.plain.sasl.jaas.config=" + k.jaasConfig(),
		"controller.listener.names=CONTROLLER",
		"controller.quorum.voters=" + strings.Join(voters, ","),
		"log.dirs=" + n.Data(),
		fmt.Sprintf("offsets.topic.replication.factor=%d", rf),
		fmt.Sprintf("transaction.state.log.replication.factor=%d", rf),
		fmt.Sprintf("share.coordinator.state.topic.replication.factor=%d", rf),
		fmt.Sprintf("share.coordinator.state.topic.min.isr=%d", minISR),
		fmt.Sprintf("default.replication.factor=%d", rf),
		fmt.Sprintf("min.insync.replicas=%d", minISR),
	}

	if k.KeyStore != "" {
		lines = append(lines, "ssl.keystore.type=PEM", "ssl.keystore.location="+k.KeyStore,
			"sasl.enabled.mechanisms=SCRAM-SHA-512", "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config="+
				"org.apache.kafka.common.security.scram.ScramLoginModule required;")
	}
	if !k.Stock {
		lines = append(lines, fastFailoverSettings...)
	}
	for name, value := range c.settings {
		lines = append(lines, name+"="+value)
	}

	log := `<Configuration><Appenders><Console name="C" target="SYSTEM_OUT"><PatternLayout pattern="%d{ABSOLUTE} %p %m (%c)%n%ex"/></Console></Appenders><Loggers><Root level="warn"><AppenderRef ref="C"/></Root></Loggers></Configuration>`
	return errors.Join(
		os.WriteFile(filepath.Join(n.Dir, "log4j2.xml"), []byte(log), 0o600),
		os.WriteFile(properties, []byte(strings.Join(lines, "\n")+"\n"), 0o600),
	)
}

// jaasConfig returns the JAAS configuration for Users.
func (k Kafka) jaasConfig() string {
	text := "org.apache.kafka.common.security.plain.PlainLoginModule required"
	for user, password := range k.Users {
		text += fmt.Sprintf(" user_%s=%q", user, password)
	}
	return text + ";"
}

// Ready implements Flavor. A node is ready when its Metadata response lists it as a broker.
func (Kafka) Ready(ctx context.Context, _ *Cluster, n *Node) error {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, n.Broker())
	if err != nil {
		return err
	}

	for _, b := range resp.Brokers {
		if b.NodeID == n.ID {
			return nil
		}
	}
	return fmt.Errorf("node %d is not registered yet", n.ID)
}

// Replica implements Flavor by reading the partition's bytes from that node, leader or not
// (KIP-392).
func (Kafka) Replica(ctx context.Context, _ *Cluster, n *Node, topic string, partition int32) (Replica, error) {
	return n.readReplica(ctx, topic, partition)
}
