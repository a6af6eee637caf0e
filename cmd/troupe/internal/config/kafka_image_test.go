package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

var imageCatalog = Catalog{
	Known: func(name string) bool { return configdef.Broker(name) != nil },
	Unused: func(name string) bool {
		s := configdef.Broker(name)
		return s != nil && s.Support == configdef.NotApplicable
	},
}

// combinedNode is the second of three combined KRaft nodes. A client listener uses Troupe's usual
// bulk port.
var combinedNode = []string{
	"KAFKA_NODE_ID=2", "KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
	"KAFKA_CONTROLLER_QUORUM_VOTERS=1@k1:9093,2@k2:9093,3@k3:9094",
	"KAFKA_LISTENERS=INTERNAL://:9092,CONTROLLER://k2:9093,HOST://:9095",
	"KAFKA_ADVERTISED_LISTENERS=INTERNAL://k2:9092,HOST://localhost:29092",
}

func loadImage(files map[string]string, environ ...string) (*Config, error) {
	root := fstest.MapFS{}
	for name, text := range files {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return Load(Sources{Environ: environ, Catalog: imageCatalog, KafkaImage: &KafkaImage{root, "box"}})
}

func TestKafkaImageTranslation(t *testing.T) {
	type values = map[string]string
	for name, test := range map[string]struct {
		environ     []string
		files, want values
	}{
		"no variables": {want: values{
			"listeners": "PLAINTEXT://:9092", "advertised.listeners": "", "data.dir": "/var/lib/kafka/data",
			"control.listen": "127.0.0.1:9093", "http.listen": "127.0.0.1:9694",
		}},
		"three combined nodes": {environ: combinedNode, want: values{
			"node.id": "2", "listeners": "INTERNAL://:9092,HOST://:9095", "http.listen": "127.0.0.1:9694",
			"peers":          "1@k1:9093/9593,2@k2:9093/9593,3@k3:9094/9594",
			"control.listen": "k2:9093", "bulk.listen": "k2:9593", "bulk.advertised": "k2:9593",
		}},
		"Testcontainers with KRaft": {environ: []string{
			"KAFKA_BROKER_ID=1", "KAFKA_NODE_ID=1", "KAFKA_CONTROLLER_QUORUM_VOTERS=1@alias:9094",
			"KAFKA_LISTENERS=CONTROLLER://:9094,PLAINTEXT://:9092,BROKER://:9093,TC-0://alias:9095",
			"KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
		}, want: values{"peers": "", "control.listen": "127.0.0.1:9094", "bulk.listen": "127.0.0.1:9594"}},
		"Testcontainers without KRaft": {
			environ: []string{"KAFKA_BROKER_ID=4", "KAFKA_LISTENERS=BROKER://0.0.0.0:9092,PLAINTEXT://0.0.0.0:9093"},
			want: values{
				"node.id": "4", "control.listen": "127.0.0.1:9094",
				"advertised.listeners": "BROKER://box:9092,PLAINTEXT://box:9093",
			},
		},
		"ZooKeeper": {
			environ: []string{
				"KAFKA_ZOOKEEPER_CONNECT=zk:2181", "KAFKA_BROKER_ID=-1", "KAFKA_ADVERTISED_HOST_NAME=localhost",
				"KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer",
			},
			want: values{"node.id": "1", "peers": "", "authorizer.class.name": configdef.StandardAuthorizer},
		},
		"Bitnami": {
			files: values{"opt/bitnami/kafka/config/server.properties": "broker.rack=file"},
			environ: []string{
				"KAFKA_CFG_NODE_ID=0", "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093",
				"KAFKA_CFG_LISTENERS=A://:9094", "KAFKA_CFG_NUM_PARTITIONS=2", "KAFKA_NUM_PARTITIONS=3",
				"KAFKA_CFG_AUTO_CREATE_TOPICS_ENABLE=false", "KAFKA_AUTO_CREATE_TOPICS_ENABLE=true",
			},
			want: values{
				"node.id": "0", "listeners": "A://:9094", "broker.rack": "file", "num.partitions": "3",
				"auto.create.topics.enable": "true",
			},
		},
		"advertised host": {
			environ: []string{"KAFKA_ADVERTISED_HOST_NAME=kafka", "KAFKA_PORT=9094"},
			want:    values{"listeners": "PLAINTEXT://:9094", "advertised.listeners": "PLAINTEXT://kafka:9094"},
		},
		"advertised host and port": {
			environ: []string{
				"KAFKA_ADVERTISED_HOST_NAME=kafka", "KAFKA_ADVERTISED_PORT=19092", "KAFKA_PORT=tcp://10.0.0.1:9092",
			},
			want: values{"listeners": "PLAINTEXT://:9092", "advertised.listeners": "PLAINTEXT://kafka:19092"},
		},
		"advertised host and listeners": {
			environ: []string{"KAFKA_ADVERTISED_HOST_NAME=old", "KAFKA_ADVERTISED_LISTENERS=A://new:9092"},
			want:    values{"advertised.listeners": "A://new:9092"},
		},
		"disk reserves": {want: values{"disk.free.min.percent": "0", "disk.free.min.bytes": "536870912"}},
		"explicit disk reserve": {
			environ: []string{"TROUPE_DISK_FREE_MIN_PERCENT=5"}, want: values{"disk.free.min.percent": "5"},
		},
		"only advertised listeners": {
			environ: []string{"KAFKA_ADVERTISED_LISTENERS=A://kafka:29092,B://:9092"},
			want: values{
				"listeners": "A://:29092,B://:9092", "advertised.listeners": "A://kafka:29092,B://box:9092",
			},
		},
		"precedence": {
			files: values{mountedProperties: "num.partitions=2\nnode.id=2\nbroker.rack=file\n" +
				"listeners=A://:9092,C://:9093\ncontroller.listener.names=C\n" +
				"controller.quorum.bootstrap.servers=box:9093"},
			environ: []string{
				"TROUPE_NODE_ID=4", "TROUPE_LOG_DIRS=/b", "TROUPE_HTTP_LISTEN=:9694",
				"KAFKA_NUM_PARTITIONS=3", "KAFKA_NODE_ID=3", "KAFKA_LOG_DIRS=/a",
			},
			want: values{
				"broker.rack": "file", "num.partitions": "3", "node.id": "4", "data.dir": "/b",
				"http.listen": ":9694",
			},
		},
		"security": {
			files: values{secretsDir + "/password": "secret\n"},
			environ: []string{
				"KAFKA_SSL_KEYSTORE_FILENAME=a.jks", "KAFKA_SSL_KEY_CREDENTIALS=password",
				"KAFKA_LOG4J_ROOT_LOGLEVEL=WARN",
				"KAFKA_OPTS=-Xmx1g -Djava.security.auth.login.config=/jaas.conf",
				"KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG=Module required \\\n  a=\"b\";\n",
			},
			want: values{
				"ssl.keystore.location": "/etc/kafka/secrets/a.jks", "ssl.key.password": "secret",
				"sasl.jaas.file": "/jaas.conf", "log.level": "warn",
				"listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config": `Module required a="b";`,
			},
		},
	} {
		c, err := loadImage(test.files, test.environ...)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for setting, want := range test.want {
			if got := c.effective[setting]; got != want {
				t.Errorf("%s: %s = %q, want %q", name, setting, got, want)
			}
		}
	}
}

func TestKafkaImageReportsEveryIneffectiveVariable(t *testing.T) {
	ignored := strings.Fields(`CLUSTER_ID KAFKA_HEAP_OPTS KAFKA_OPTS KAFKA_JMX_PORT KAFKA_REST_BOOTSTRAP_SERVERS
		KAFKA_LOG_LEVEL KAFKA_LOG4J_ROOT_LOGLEVEL KAFKA_SCHEMA_REGISTRY_URL KAFKA_SECURITY_PROTOCOL KAFKA_CFG_NODE_ID
		KAFKA_SSL_SERVICE_HOST KAFKA_BROKER_RACK KAFKA_LOG_DIRS KAFKA_LOG_DIR KAFKA_METADATA_LOG_DIR
		KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS KAFKA_LISTENER_NAME_CONTROLLER_SSL_CLIENT_AUTH`)
	for _, s := range configdef.BrokerSettings {
		if s.Support == configdef.NotApplicable && !slices.Contains(translatedSettings, s.Name) {
			ignored = append(ignored, "KAFKA_"+strings.ToUpper(strings.ReplaceAll(s.Name, ".", "_")))
		}
	}
	environ := append([]string{"TROUPE_BROKER_RACK=a", "TROUPE_DATA_DIR=/d", "KAFKA_NUM_PARTITIONS=3"}, combinedNode...)
	for _, variable := range ignored {
		environ = append(environ, variable+"=hunter2")
	}
	c, err := loadImage(nil, environ...)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Join(slices.Concat(c.Warnings, c.Harmless), "\n")
	words := strings.Fields(strings.ReplaceAll(text, ",", " "))
	for _, entry := range environ {
		variable, _, _ := strings.Cut(entry, "=")
		if variable == "KAFKA_NODE_ID" { // The warning about KAFKA_CFG_NODE_ID names it as the cause.
			continue
		}
		if got, want := slices.Contains(words, variable), slices.Contains(ignored, variable); got != want {
			t.Errorf("%s is reported: got %t, want %t", variable, got, want)
		}
	}
	if len(c.Warnings) > 10 || strings.Contains(text, "hunter2") {
		t.Errorf("the warnings approach the log's rate limit or contain a value:\n%s", text)
	}
}

func TestKafkaImageDoesNotWarnAboutHarmlessVariables(t *testing.T) {
	harmless := []string{
		"CLUSTER_ID", "KAFKA_HEAP_OPTS", "KAFKA_INTER_BROKER_LISTENER_NAME", "KAFKA_JMX_PORT",
		"KAFKA_KRAFT_CLUSTER_ID", "KAFKA_ZOOKEEPER_CONNECT",
	}
	environ := slices.Clone(combinedNode)
	for _, variable := range harmless {
		environ = append(environ, variable+"=x")
	}

	c, err := loadImage(nil, environ...)
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Warnings) > 0 || !slices.Equal(c.Harmless, harmless) {
		t.Errorf("got warnings %q and harmless names %q, want only %q", c.Warnings, c.Harmless, harmless)
	}
}

func TestKafkaImageWarnsThatZooKeeperBrokerIsAlone(t *testing.T) {
	c, err := loadImage(nil, "KAFKA_ZOOKEEPER_CONNECT=zk:2181", "KAFKA_BROKER_ID=1")
	if err != nil {
		t.Fatal(err)
	}
	if len(c.Warnings) != 1 || !strings.Contains(c.Warnings[0], "one-node cluster") {
		t.Errorf("got warnings %q, want one about a one-node cluster", c.Warnings)
	}
}

func TestKafkaImageRejectsZooKeeperBrokerWithoutID(t *testing.T) {
	const remedy = "set KAFKA_BROKER_ID=1"
	for name, test := range map[string]struct{ variable, wantError string }{
		"no address":      {variable: "KAFKA_NUM_PARTITIONS=1", wantError: remedy},
		"generated ID":    {variable: "KAFKA_BROKER_ID=-1", wantError: remedy},
		"advertised host": {variable: "KAFKA_ADVERTISED_HOST_NAME=192.168.99.100", wantError: remedy},
		"local and remote address": {
			variable: "KAFKA_ADVERTISED_LISTENERS=A://localhost:9092,B://:9093", wantError: remedy,
		},
		"only a local address": {variable: "KAFKA_ADVERTISED_LISTENERS=A://127.0.0.1:9092"},
	} {
		t.Run(name, func(t *testing.T) {
			environ := []string{"KAFKA_CFG_ZOOKEEPER_CONNECT=zk:2181", test.variable}
			_, err := loadImage(nil, environ...)
			checkImageError(t, err, test.wantError)

			_, err = loadImage(nil, append(environ, "KAFKA_BROKER_ID=1")...)
			checkImageError(t, err, "")
		})
	}
}

func TestKafkaImageLimitsMessageSize(t *testing.T) {
	const limit = "62914536"
	for value, warnings := range map[string]int{limit: 0, "62914537": 1, "2147483647": 1} {
		c, err := loadImage(nil, "KAFKA_MESSAGE_MAX_BYTES="+value)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.Kafka["message.max.bytes"]; got != limit || len(c.Warnings) != warnings {
			t.Errorf("%s: got %s and warnings %q, want %s and %d warnings", value, got, c.Warnings, limit, warnings)
		}
	}
}

func TestKafkaImageRejections(t *testing.T) {
	secured := strings.Join(combinedNode, " ") + " KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_SSL"
	for _, test := range [][2]string{
		{"KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_BROKER_ID=1", ""},
		{"KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_BROKER_ID=2", "ID other than 1 but no voters"},
		{"KAFKA_CFG_ZOOKEEPER_CONNECT=zk:2181 KAFKA_CFG_BROKER_ID=0", "ID other than 1 but no voters"},
		{"KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_DEFAULT_REPLICATION_FACTOR=2", "REPLICATION_FACTOR but no voters"},
		{"KAFKA_ZOOKEEPER_CONNECT=zk:2181 KAFKA_BROKER_ID=2 KAFKA_CONTROLLER_QUORUM_VOTERS=2@a:9093", ""},
		{"KAFKA_ZOOKEEPER_CONNECT= KAFKA_BROKER_ID=2", ""},
		{"KAFKA_PROCESS_ROLES=controller", "Remove the controller containers"},
		{"KAFKA_PROCESS_ROLES=broker KAFKA_CONTROLLER_QUORUM_VOTERS=9@c:9093", "Remove the controller containers"},
		{"KAFKA_PROCESS_ROLES=broker KAFKA_CONTROLLER_QUORUM_VOTERS=8@b:9093,9@c:9093", "no dedicated controllers"},
		{"KAFKA_PROCESS_ROLES=broker KAFKA_CONTROLLER_QUORUM_VOTERS=8@b:9093,9@c:9093 TROUPE_JOIN=b:9093", ""},
		{"KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=11@c:9093", "does not include this node"},
		{"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=other:9093", "does not identify the initial members"},
		{"KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_PROCESS_ROLES but no voters"},
		{"CLUSTER_ID=a KAFKA_NODE_ID=2", "CLUSTER_ID but no voters"},
		{"CLUSTER_ID=a", ""},
		{"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=2", "REPLICATION_FACTOR but no voters"},
		{"KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_BROKER_ID=2", ""},
		{"KAFKA_DEFAULT_REPLICATION_FACTOR=3 KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093", ""},
		{"KAFKA_DEFAULT_REPLICATION_FACTOR=3 TROUPE_JOIN=b:9093", ""},
		{"KAFKA_CLIENT_USERS=a KAFKA_CLIENT_PASSWORDS=hunter2", "replace KAFKA_CLIENT_PASSWORDS, KAFKA_CLIENT_USERS"},
		{"KAFKA_CERTIFICATE_PASSWORD_FILE=/a", "replace KAFKA_CERTIFICATE_PASSWORD_FILE"},
		{"KAFKA_TLS_CLIENT_AUTH=required", "replace KAFKA_TLS_CLIENT_AUTH"},
		{"KAFKA_CFG_SSL_CLIENT_AUTH=required KAFKA_SSL_CLIENT_AUTH=none", "have different values"},
		{"KAFKA_CFG_SSL_CLIENT_AUTHENTICATION=hunter2", "KAFKA_CFG_SSL_CLIENT_AUTHENTICATION: unsupported security"},
		{"KAFKA_SSL_CLIENT_AUTHENTICATION=hunter2", "KAFKA_SSL_CLIENT_AUTHENTICATION: unsupported security"},
		{"KAFKA_LISTENER_NAME_SASL_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG=hunter2", "write an underscore as __"},
		{"KAFKA_SSL_KEY_CREDENTIALS=hunter2", "KAFKA_SSL_KEY_CREDENTIALS must name a password file"},
		{`KAFKA_SSL_KEY_PASSWORD=hunter2\uX`, "KAFKA_SSL_KEY_PASSWORD is not a valid properties value"},
		{"KAFKA_NODE_ID=x", "variable KAFKA_NODE_ID: node.id"},
		{"KAFKA_LOG_DIRS=/a,/b", "one data directory"},
		{"KAFKA_LISTENERS=SASL_SSL://:9092 KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093", "TROUPE_PEER_TLS_CA"},
		{secured, "TROUPE_PEER_TLS_CERTIFICATE"},
		{secured + " TROUPE_PEER_TLS_CERTIFICATE=node.pem", ""},
		{secured + " TROUPE_SECURITY_INSECURE=true", ""},
	} {
		_, err := loadImage(nil, strings.Fields(test[0])...)
		if (err == nil) != (test[1] == "") ||
			err != nil && (!strings.Contains(err.Error(), test[1]) || strings.Contains(err.Error(), "hunter2")) {
			t.Errorf("%s: got error %v, want %q and no password", test[0], err, test[1])
		}
	}
}

func TestKafkaVariablesAreReportedOutsideKafkaImage(t *testing.T) {
	c, err := Load(Sources{Catalog: imageCatalog, Environ: []string{"KAFKA_HOME=/opt", "KAFKA_NODE_ID=2"}})
	if err != nil || c.NodeID != 1 || len(c.Warnings) != 1 || !strings.HasSuffix(c.Warnings[0], "): KAFKA_NODE_ID") {
		t.Errorf("got %+v and error %v, want only a warning about KAFKA_NODE_ID", c, err)
	}
}

func TestKafkaDataIsRejectedOnNewNode(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "meta.properties"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	sources := Sources{Set: []string{"data.dir=" + dir}}
	if _, err := Load(sources); err == nil || !strings.Contains(err.Error(), "migration.md") {
		t.Errorf("got error %v, want a reference to the migration guide", err)
	}
	sources.Catalog.HasClusterState = func(string) bool { return true }
	if _, err := Load(sources); err != nil {
		t.Errorf("an existing member was rejected: %v", err)
	}
}
