package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func loadProperties(t *testing.T, text string) (*Config, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(Sources{File: file, Catalog: testCatalog})
}

// The file that Kafka ships for a combined KRaft node starts a Troupe node: same id, port and
// directory.
func TestAServerPropertiesCarriesOver(t *testing.T) {
	c, err := loadProperties(t, `# The role of this server.
process.roles=broker,controller
node.id=2
controller.quorum.voters=1@h1:9093,2@h2:9093,3@h3:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://h2:9092,CONTROLLER://h2:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
num.recovery.threads.per.data.dir=2
log.dirs=/var/lib/kafka/a, /var/lib/kafka/b
log.retention.ms=1
`)
	if err != nil {
		t.Fatal(err)
	}
	if c.NodeID != 2 || c.DataDir != "/var/lib/kafka/a" || c.Kafka["log.retention.ms"] != "1" {
		t.Errorf("%+v", c)
	}
	if len(c.Listeners) != 1 || c.Listeners[0].AdvertisedHost != "h2" || c.Listeners[0].AdvertisedPort != 9092 {
		t.Errorf("listeners %+v", c.Listeners)
	}
	if len(c.Peers) != 3 || c.Peers[3].Control != "h3:9093" || c.ControlListen != ":9093" {
		t.Errorf("peers %+v, control %s", c.Peers, c.ControlListen)
	}
	all := strings.Join(c.Warnings, "\n")
	for _, want := range []string{"/var/lib/kafka/b", "num.recovery.threads.per.data.dir", "controller.quorum.voters"} {
		if !strings.Contains(all, want) {
			t.Errorf("no %s among the warnings:\n%s", want, all)
		}
	}
	if strings.Contains(all, "process.roles") {
		t.Errorf("a role that every node has is warned of:\n%s", all)
	}
}

// One controller that is the node itself is a cluster of one; a wrong value is an error like in any
// other file.
func TestOneNodesServerProperties(t *testing.T) {
	c, err := loadProperties(t, "node.id=1\ncontroller.quorum.voters=1@localhost:9093\nlog.dir=/d\n")
	if err != nil || !c.isSingleNode() || c.DataDir != "/d" {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err := loadProperties(t, "node.id=x\nlog.retention.ms=7\n"); err == nil || !strings.Contains(err.Error(), "node.id") ||
		!strings.Contains(err.Error(), "log.retention.ms") {
		t.Errorf("wrong values: %v", err)
	}
}

// Three nodes of a cluster do not become three clusters.
func TestBootstrapServersAreNoPeers(t *testing.T) {
	const file = "node.id=1\nlog.dir=/d\ncontroller.quorum.bootstrap.servers=h1:9093,h2:9093,h3:9093\n"
	if _, err := loadProperties(t, file); err == nil || !strings.Contains(err.Error(), "peers=1@host:port") {
		t.Errorf("%v", err)
	}
	for _, said := range []string{"peers=1@h1:9093,2@h2:9093,3@h3:9093\n", "join=h2:9093\n"} {
		if _, err := loadProperties(t, file+said); err != nil {
			t.Error(err)
		}
	}
	for _, apart := range []string{"controller.quorum.bootstrap.servers=ctl:9093\n", "controller.quorum.voters=9@ctl:9093\n"} {
		if _, err := loadProperties(t, "node.id=1\nlog.dir=/d\nprocess.roles=broker\n"+apart); err == nil || !strings.Contains(err.Error(), "ctl:9093") {
			t.Errorf("a broker with a controller elsewhere: %v", err)
		}
	}
	path, catalog := filepath.Join(t.TempDir(), "server.properties"), testCatalog
	catalog.HasClusterState = func(dir string) bool { return dir == "/d" }
	if err := os.WriteFile(path, []byte("node.id=1\nlog.dir=/d\nprocess.roles=broker\ncontroller.quorum.voters=9@ctl:9093\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(Sources{File: path, Catalog: catalog}); err != nil {
		t.Errorf("a node that has its cluster: %v", err)
	}
	if c, err := loadProperties(t, "node.id=1\nlog.dir=/d\nprocess.roles=broker,controller\ncontroller.quorum.bootstrap.servers=localhost:9093\n"); err != nil || !c.isSingleNode() {
		t.Errorf("a node alone: %v", err)
	}
}

// A listener that is protected under Kafka is so here: the broker is told how.
func TestAProtectedListenerStaysProtected(t *testing.T) {
	catalog := Catalog{Known: func(name string) bool { return name == "listener.security.protocol.map" }}
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("node.id=1\nlisteners=EXTERNAL://:9092\nlistener.security.protocol.map=EXTERNAL:SASL_SSL,OTHER:SSL\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(Sources{File: file, Catalog: catalog})
	if err != nil || c.Kafka["listener.security.protocol.map"] != "EXTERNAL:SASL_SSL,OTHER:SSL" || c.Listeners[0].Name != "EXTERNAL" {
		t.Errorf("%+v, %v", c, err)
	}
}
