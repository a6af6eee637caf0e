package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

func loadProperties(t *testing.T, text string) (*Config, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(Sources{File: file, Catalog: testCatalog})
}

// Kafka's sample configuration for a combined KRaft node yields the same ID, port and directory.
func TestPropertiesCombinedKRaftNode(t *testing.T) {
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
log.dirs=/var/lib/kafka/a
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
	for _, want := range []string{"num.recovery.threads.per.data.dir", "controller.quorum.voters"} {
		if !strings.Contains(all, want) {
			t.Errorf("warnings do not mention %s:\n%s", want, all)
		}
	}
	if strings.Contains(all, "process.roles") {
		t.Errorf("unexpected warning about process.roles:\n%s", all)
	}
}

// A node that is its own only controller forms a single-node cluster. Invalid values are still
// rejected.
func TestPropertiesSingleNode(t *testing.T) {
	c, err := loadProperties(t, "node.id=1\ncontroller.quorum.voters=1@localhost:9093\nlog.dir=/d\n")
	if err != nil || !c.isSingleNode() || c.DataDir != "/d" {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err := loadProperties(t, "node.id=x\nlog.retention.ms=7\n"); err == nil ||
		!strings.Contains(err.Error(), "node.id") ||
		!strings.Contains(err.Error(), "log.retention.ms") {
		t.Errorf("got %v, want errors for both invalid values", err)
	}
}

// The nodes of a multi-node configuration must not each bootstrap a separate cluster.
func TestPropertiesMultiNodeRequiresPeers(t *testing.T) {
	const file = "node.id=1\nlog.dir=/d\ncontroller.quorum.bootstrap.servers=h1:9093,h2:9093,h3:9093\n"
	if _, err := loadProperties(t, file); err == nil || !strings.Contains(err.Error(), "peers=1@host:port") {
		t.Errorf("%v", err)
	}
	for _, setting := range []string{"peers=1@h1:9093,2@h2:9093,3@h3:9093\n", "join=h2:9093\n"} {
		if _, err := loadProperties(t, file+setting); err != nil {
			t.Error(err)
		}
	}
	for _, controllers := range []string{
		"controller.quorum.bootstrap.servers=ctl:9093\n", "controller.quorum.voters=9@ctl:9093\n",
	} {
		if _, err := loadProperties(t, "node.id=1\nlog.dir=/d\nprocess.roles=broker\n"+controllers); err == nil ||
			!strings.Contains(err.Error(), "ctl:9093") {
			t.Errorf("broker-only role: got %v, want an error that names the controller", err)
		}
	}
	path, catalog := filepath.Join(t.TempDir(), "server.properties"), testCatalog
	catalog.HasClusterState = func(dir string) bool { return dir == "/d" }
	if err := os.WriteFile(path,
		[]byte("node.id=1\nlog.dir=/d\nprocess.roles=broker\ncontroller.quorum.voters=9@ctl:9093\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(Sources{File: path, Catalog: catalog}); err != nil {
		t.Errorf("existing cluster member rejected: %v", err)
	}
	if c, err := loadProperties(t,
		"node.id=1\nlog.dir=/d\nprocess.roles=broker,controller\ncontroller.quorum.bootstrap.servers=localhost:9093\n"); err != nil ||
		!c.isSingleNode() {
		t.Errorf("want a single-node configuration, got error %v", err)
	}
}

// The security protocol map is passed to the broker, so secured listeners remain secured.
func TestPropertiesPreserveSecurityProtocolMap(t *testing.T) {
	catalog := Catalog{Known: func(name string) bool { return name == "listener.security.protocol.map" }}
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file,
		[]byte("node.id=1\nlisteners=EXTERNAL://:9092\nlistener.security.protocol.map=EXTERNAL:SASL_SSL,OTHER:SSL\n"),
		0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Load(Sources{File: file, Catalog: catalog})
	if err != nil || c.Kafka["listener.security.protocol.map"] != "EXTERNAL:SASL_SSL,OTHER:SSL" ||
		c.Listeners[0].Name != "EXTERNAL" {
		t.Errorf("%+v, %v", c, err)
	}
}

func TestUnknownSecuritySettingsPreventStartup(t *testing.T) {
	for _, name := range []string{"ssl.client.authentication", "listener.name.a.gssapi.sasl.jaas.config"} {
		if _, err := loadProperties(t, name+"=hunter2\n"); err == nil || !strings.Contains(err.Error(), name) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want an error with the name and without the value", name, err)
		}
	}
	environ := []string{"TROUPE_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH=required"}
	if _, err := Load(Sources{Environ: environ}); err == nil {
		t.Error("an unknown listener variable was ignored")
	}
}

func TestPropertiesJoinContinuationLinesWithCRLF(t *testing.T) {
	const name = "authorizer.class.name"
	file := writeConfig(t, "server.properties", name+"=\\\r\n  "+configdef.StandardAuthorizer+"\r\n")

	c, err := Load(Sources{File: file, Catalog: imageCatalog})
	if err != nil {
		t.Fatal(err)
	}

	if got := c.effective[name]; got != configdef.StandardAuthorizer {
		t.Errorf("%s = %q, want %q", name, got, configdef.StandardAuthorizer)
	}
}
