//go:build containers

package containers

import (
	"regexp"
	"strings"
	"testing"
)

func TestImagesAcceptAnyUser(t *testing.T) {
	for _, image := range []string{minimalImage, kafkaImage} {
		for _, user := range []string{"", "1000", "1000660000:0", "4321:4321"} {
			t.Run(image+"/user="+user, func(t *testing.T) {
				t.Parallel()
				c := start(t, "--user="+user, insecure, image)
				c.awaitHealthy(t)
				c.exec(t, "troupe", "profile", "set", "local", "bootstrap.servers=127.0.0.1:9092")
				c.exec(t, "troupe", "--profile", "local", "produce", "orders", "hello")
				requireContains(t, c.exec(t, "/troupe", "consume", "orders", "--exit"), "hello")
			})
		}
	}
}

func TestImagesStopGracefullyWithReadOnlyRoot(t *testing.T) {
	for _, image := range []string{minimalImage, kafkaImage} {
		t.Run(image, func(t *testing.T) {
			t.Parallel()
			c := start(t, "--read-only", "--cap-drop=all", insecure, image)
			c.awaitHealthy(t)
			run(t, "docker", "kill", "--signal=TERM", string(c))
			if code := run(t, "docker", "wait", string(c)); code != "0" {
				t.Errorf("exit code = %s, want 0", code)
			}
		})
	}
}

func TestMinimalImageDoesNotApplyKafkaVariables(t *testing.T) {
	const listeners = "--env=KAFKA_LISTENERS=PLAINTEXT://:9092"
	start(t, listeners, minimalImage).requireFailure(t, "no authentication", "security.insecure")
	c := start(t, listeners, insecure, minimalImage)
	c.awaitHealthy(t)
	requireContains(t, c.logs(t), "ignoring Kafka's variables")
}

func TestKafkaImageExposesNoHTTPPort(t *testing.T) {
	c := start(t, kafkaImage)
	c.awaitHealthy(t)
	requireContains(t, c.logs(t), "no authentication on externally reachable")
	c.exec(t, "bash", "-c", `: </dev/tcp/$(hostname -i)/9092 && wget -qO- http://127.0.0.1:9694/readyz`)
	c.exec(t, "bash", "-c", `! (: </dev/tcp/$(hostname -i)/9694)`)
}

func TestKafkaImageRejectsUnsupportedDeployments(t *testing.T) {
	for variable, message := range map[string]string{
		"ALLOW_PLAINTEXT_LISTENER=no":        "no authentication",
		"KAFKA_DEFAULT_REPLICATION_FACTOR=3": "no voters",
		"KAFKA_CLIENT_USERS=alice":           "Bitnami's image are not supported",
		"KAFKA_CREATE_TOPICS=orders:many":    "expected NAME:PARTITIONS",
		"KAFKA_PROCESS_ROLES=controller":     "no dedicated controllers",
	} {
		t.Run(variable, func(t *testing.T) { start(t, "--env", variable, kafkaImage).requireFailure(t, message) })
	}
}

func TestKafkaImageLeavesKafkaDataUnchanged(t *testing.T) {
	const list = "ls -lAR --full-time /var/lib/kafka/data; stat -c %a /var/lib/kafka/data"
	owner := start(t, "--no-healthcheck", kafkaImage, "sleep", "3600")
	before := owner.exec(t, "sh", "-ec", `cd /var/lib/kafka/data; mkdir __cluster_metadata-0
		printf 'version=1\nnode.id=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\n' >meta.properties; `+list)
	start(t, "--volumes-from", string(owner), kafkaImage).requireFailure(t, "contains Kafka's data", "migration.md")
	if after := owner.exec(t, "sh", "-ec", list); after != before {
		t.Errorf("volume changed from\n%s\nto\n%s", before, after)
	}
}

func TestKafkaImageUsesOrRejectsParentVolume(t *testing.T) {
	start(t, "--volume=/var/lib/kafka", kafkaImage).requireFailure(t, "would store no data")

	owner := start(t, "--no-healthcheck", "--volume=/tmp", kafkaImage, "sleep", "3600")
	volume := "--volume=" + owner.inspect(t, `{{range .Mounts}}{{if eq .Destination "/tmp"}}{{.Name}}{{end}}{{end}}`)
	owner.exec(t, "touch", "/tmp/kraft-combined-logs/meta.properties")
	start(t, volume+":/tmp", kafkaImage).requireFailure(t, "contains Kafka's data")
	owner.exec(t, "rm", "/tmp/kraft-combined-logs/meta.properties")
	start(t, volume+":/tmp", kafkaImage).awaitHealthy(t)
	owner.exec(t, "test", "-d", "/tmp/kafka-logs/store")
}

func TestKafkaImageRunsBitnamiBrokerWithoutZooKeeper(t *testing.T) {
	const zooKeeper = "--env=KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181"
	start(t, zooKeeper, kafkaImage).requireFailure(t, "set KAFKA_BROKER_ID=1")

	c := start(t, zooKeeper, "--env=KAFKA_BROKER_ID=1", "--volume=/bitnami", kafkaImage)
	c.awaitHealthy(t)

	requireContains(t, c.logs(t), "one-node cluster", "does not need")
	c.exec(t, "test", "-d", "/bitnami/kafka/data/store")
	c.exec(t, "/opt/bitnami/kafka/bin/kafka-topics.sh", "--bootstrap-server", "localhost:9092", "--list")
	c.exec(t, "sh", "-c", `[ "$(printenv HOME)" = /home/appuser ] && ! printenv UNSET && printenv | grep ^HOME=`)
}

func TestKafkaImageCreatesTopics(t *testing.T) {
	c := start(t, "--read-only", "--env=KAFKA_CREATE_TOPICS=orders:3:1,\n state:1:1:compact", kafkaImage)
	c.awaitHealthy(t)

	output := c.exec(t, "kafka-topics", "--bootstrap-server", "localhost:9092", "--describe")
	requireContains(t, output, "Topic: orders", "PartitionCount: 3", "Topic: state", "cleanup.policy=compact")
}

func TestKafkaImageReadsUnusualTopicLists(t *testing.T) {
	start(t, "--env=KAFKA_CREATE_TOPICS= \n", kafkaImage).awaitHealthy(t)

	c := start(t, "--env=KAFKA_CREATE_TOPICS=a:010:1$b:1:1", "--env=KAFKA_CREATE_TOPICS_SEPARATOR=$", kafkaImage)
	c.awaitHealthy(t)

	output := c.exec(t, "kafka-topics", "--bootstrap-server", "localhost:9092", "--describe")
	requireContains(t, output, "PartitionCount: 10", "Topic: b")
}

func TestKafkaImageAcceptsAnyIDOnlyWithEmbeddedZooKeeper(t *testing.T) {
	const (
		zooKeeper = "--env=KAFKA_ZOOKEEPER_CONNECT=localhost:2181"
		brokerID  = "--env=KAFKA_BROKER_ID=2"
		embedded  = "touch zookeeper.properties; exec /etc/confluent/docker/run"
	)
	start(t, zooKeeper, brokerID, kafkaImage, "sh", "-ec", embedded).awaitHealthy(t)

	// Brokers on the host's network can share a ZooKeeper at the same address.
	start(t, zooKeeper, brokerID, kafkaImage).requireFailure(t, "no voters")
}

func TestKafkaImageScripts(t *testing.T) {
	c := start(t, kafkaImage, "sh", "-ec", `kafka-storage format -t "$(kafka-storage random-uuid)" \
		--add-scram 'SCRAM-SHA-512=[name=alice,password=long-enough-secret]'; exec /etc/confluent/docker/run`)
	c.awaitHealthy(t)
	requireContains(t, c.exec(t, "troupe", "user", "list"), "alice")
	if id := c.exec(t, "kafka-storage", "random-uuid"); len(id) != 22 {
		t.Errorf("random-uuid printed %q, want 22 characters", id)
	}

	scripts := regexp.MustCompile(`(?m)^  (kafka-\S+)`).FindAllStringSubmatch(c.exec(t, "troupe", "--help"), -1)
	if len(scripts) == 0 {
		t.Fatal("the help lists no Kafka scripts")
	}
	for _, script := range scripts {
		requireContains(t, c.exec(t, "/opt/kafka/bin/"+script[1]+".sh", "--help"), script[1])
	}

	for _, check := range []string{
		"nc -z localhost PORT",
		"nc -vz -w 1 localhost PORT",
		"echo >/dev/tcp/localhost/PORT",
		"kafka-broker-api-versions --bootstrap-server localhost:PORT",
		"cub kafka-ready -b localhost:PORT 1 10",
	} {
		c.exec(t, "sh", "-c", strings.Replace(check, "PORT", "9092", 1))
		c.exec(t, "sh", "-c", "! ("+strings.Replace(check, "PORT", "9", 1)+")")
	}
	c.exec(t, "sh", "-c", "! cub kafka-ready -b localhost:9092 2 2")
}

func TestKafkaImageServerStartScript(t *testing.T) {
	c := start(t, kafkaImage, "bash", "-ec", `
		printf '%s=2000000000\n' {message,fetch,replica.fetch,socket.request}.max.bytes >server.properties
		echo listeners=SASL_PLAINTEXT://:9092 >>server.properties
		exec kafka-server-start.sh server.properties --override log.dirs=/var/log/kafka \
			--override listeners=PLAINTEXT://:9092`)
	c.awaitHealthy(t)
	requireContains(t, c.logs(t), "message.max.bytes exceeds")
	c.exec(t, "troupe", "produce", "orders", "hello")
	c.exec(t, "test", "-d", "/var/log/kafka/store")
	c.exec(t, "sh", "-c", "pgrep troupe && ! pgrep java")
	if ids := c.exec(t, "pgrep", "-f", "kafka-image"); ids != "1" {
		t.Errorf("pgrep printed %q, want 1", ids)
	}
}

func TestKafkaImageContainsShellLicenses(t *testing.T) {
	run(t, "docker", "run", "--rm", kafkaImage, "bash", "-ec", `cd /usr/share
		for f in licenses/{bash,busybox,glibc}/copyright common-licenses/{GPL-2,GPL-3,LGPL-2.1}; do
			grep -qi 'General Public' $f
		done`)
}
