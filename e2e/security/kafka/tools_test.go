//go:build kafka

package kafka

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// commands lists the Kafka tool invocations in order. HMAC is replaced with the latest token's
// secret. Setting both SCRAM mechanisms in one command is omitted: Kafka documents it, but its
// controller rejects it.
const commands = `
acls --add --allow-principal User:bob --operation Read --operation Describe --topic orders --group billing
acls --add --deny-principal User:eve --deny-host 10.0.0.1 --operation All --topic ord --resource-pattern-type prefixed
acls --add --allow-principal User:carol --producer --topic orders --transactional-id t --idempotent
acls --add --allow-principal User:carol --consumer --topic orders --group billing
acls --add --allow-principal User:carol --operation CreateTokens --operation DescribeTokens --user-principal User:dave
acls --add --allow-principal User:carol --operation Describe --delegation-token some
acls --add --allow-principal User:carol --operation Alter --cluster
acls --add --allow-principal User:carol --operation Read --cluster
acls --add --allow-principal carol --operation Read --topic orders
acls --list
acls --list --topic orders
acls --list --topic orders --resource-pattern-type match
acls --list --principal User:bob
acls --list --topic nothing
acls --remove --topic orders --allow-principal User:bob --operation Read --force
acls --remove --topic orders --resource-pattern-type match --force
acls --remove --topic nothing --force
acls --list

configs --alter --entity-type users --entity-name bob --add-config SCRAM-SHA-256=[iterations=8192,password=x]
configs --alter --entity-type users --entity-name bob --add-config SCRAM-SHA-512=[password=y]
configs --alter --entity-type users --entity-name bob --add-config SCRAM-SHA-256=[iterations=1,password=x]
configs --alter --entity-type users --entity-name bob --add-config SCRAM-SHA-1=[password=x]
configs --describe --entity-type users
configs --describe --entity-type users --entity-name bob
configs --describe --entity-type users --entity-name nobody
configs --alter --entity-type users --entity-name bob --delete-config SCRAM-SHA-512
configs --alter --entity-type users --entity-name bob --delete-config SCRAM-SHA-512
configs --alter --entity-type users --entity-name bob --add-config producer_byte_rate=1024,consumer_byte_rate=2048.5,request_percentage=50
configs --alter --entity-type users --entity-name bob --entity-type clients --entity-name c --add-config controller_mutation_rate=7
configs --alter --entity-type users --entity-default --add-config producer_byte_rate=1
configs --alter --entity-type clients --entity-name c --add-config producer_byte_rate=2
configs --alter --entity-type clients --entity-default --add-config producer_byte_rate=3
configs --alter --entity-type users --entity-name bob --add-config producer_byte_rate=soon
configs --alter --entity-type users --entity-name bob --add-config producer_byte_rate=0
configs --alter --entity-type users --entity-name bob --add-config producer_byte_rate=-1
configs --alter --entity-type users --entity-name bob --add-config connection_creation_rate=5
configs --alter --entity-type users --entity-name bob --add-config no_such_rate=5
configs --alter --entity-type users --entity-name bob --delete-config no_such_rate
configs --describe --entity-type users
configs --describe --entity-type users --entity-name bob
configs --describe --entity-type users --entity-default
configs --describe --entity-type users --entity-type clients
configs --describe --entity-type users --entity-name bob --entity-type clients
configs --describe --entity-type users --entity-name bob --entity-type clients --entity-name c
configs --describe --entity-type clients
configs --describe --entity-type clients --entity-name c
configs --describe --entity-type clients --entity-name nobody
configs --alter --entity-type users --entity-name bob --delete-config producer_byte_rate
configs --alter --entity-type users --entity-name bob --delete-config producer_byte_rate
configs --describe --user bob
configs --alter --entity-type ips --entity-name 10.0.0.1 --add-config connection_creation_rate=10
configs --alter --entity-type ips --entity-default --add-config connection_creation_rate=20
configs --alter --entity-type ips --entity-name 10.0.0.1 --add-config producer_byte_rate=10
configs --alter --entity-type ips --entity-name 10.0.0.1 --add-config connection_creation_rate=0.5
configs --describe --entity-type ips
configs --describe --entity-type ips --entity-name 10.0.0.1
configs --describe --entity-type ips --entity-name 10.0.0.2
configs --alter --entity-type ips --entity-name 10.0.0.1 --delete-config connection_creation_rate
configs --describe --entity-type ips

tokens --describe
tokens --create --max-life-time-period 3600000 --renewer-principal User:bob
tokens --create --max-life-time-period -1 --owner-principal User:bob
tokens --create --max-life-time-period -1 --renewer-principal Group:bob
tokens --describe
tokens --describe --owner-principal User:alice
tokens --describe --owner-principal User:nobody
tokens --renew --renew-time-period -1 --hmac HMAC
tokens --expire --expiry-time-period 1000000 --hmac HMAC
tokens --expire --expiry-time-period -1 --hmac HMAC
tokens --describe
tokens --renew --renew-time-period -1 --hmac HMAC
tokens --expire --expiry-time-period -1 --hmac HMAC
tokens --renew --renew-time-period -1 --hmac bm90aGluZw==
tokens --describe
tokens --create --max-life-time-period 3600000
tokens --describe
tokens --expire --expiry-time-period -2 --hmac HMAC
tokens --describe
tokens --expire --expiry-time-period -2 --hmac HMAC
tokens --renew --renew-time-period -1 --hmac HMAC
`

// hmacPattern matches a delegation token secret.
var hmacPattern = regexp.MustCompile(`[A-Za-z0-9+/]{86}==`)

// masks hide values that vary between runs: secrets, token IDs and timestamps.
var masks = []javatools.Mask{
	{Pattern: hmacPattern, Replacement: "SECRET"},
	{Pattern: regexp.MustCompile(`\b[A-Za-z0-9_-]{22}(\s|$)`), Replacement: "ID "},
	{Pattern: regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d|1[78]\d{11}`), Replacement: "TIME"},
	{Pattern: regexp.MustCompile(`(salt|stored_key|server_key)=[^,]*`), Replacement: "$1"},
	// Kafka names a user's mechanisms in any order
	{Pattern: regexp.MustCompile(`(SCRAM-SHA-512=\S+), (SCRAM-SHA-256=\S+)`), Replacement: "$2, $1"},
}

// repeatableCommand matches reads and token deletions. A repeated deletion waits for the cache of
// Kafka's controller, which would otherwise renew the deleted token.
var repeatableCommand = regexp.MustCompile(` --(describe\b|list\b|expiry-time-period -)`)

// mayBeStale reports whether a command can be repeated and may have read outdated state. Kafka
// updates its caches asynchronously, so such commands are retried for up to propagationTimeout.
func mayBeStale(command, output string) bool {
	return repeatableCommand.MatchString(command) || strings.Contains(output, "DelegationTokenNotFoundException")
}

const propagationTimeout = 10 * time.Second

// operator runs tools against one broker and remembers the latest token's secret.
type operator struct {
	javatools.Operator
	hmac string
}

// runNormalized returns a command's masked, sorted output and its exit code.
func (o *operator) runNormalized(line string) string {
	out, code := o.Run(strings.ReplaceAll(line, "HMAC", o.hmac))
	if hmac := hmacPattern.FindString(out); hmac != "" && strings.Contains(line, "--create") {
		o.hmac = hmac
	}
	return normalizeOutput(out, code)
}

func normalizeOutput(out string, code int) string {
	return javatools.NormalizeOutput(out, code, masks...)
}

// writeAliceCredentials writes a client properties file and a broker users file for alice, and
// returns their paths.
func writeAliceCredentials(t *testing.T) (login, users string) {
	t.Helper()
	dir := t.TempDir()
	login, users = filepath.Join(dir, "alice.properties"), filepath.Join(dir, "users")
	for file, text := range map[string]string{
		users: "alice:a\n",
		login: "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n" +
			`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="alice" password="a";` +
			"\n",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return login, users
}

// Kafka's ACL, user, quota and token tools print the same output for Troupe and Kafka.
func TestToolOutputMatchesKafka(t *testing.T) {
	login, users := writeAliceCredentials(t)
	settings := map[string]string{
		"authorizer.class.name": configdef.StandardAuthorizer, "super.users": "User:ANONYMOUS;User:alice",
		configdef.TokenSecret: "secret", "sasl.enabled.mechanisms": "PLAIN",
	}
	troupeOpts := []troupetest.Option{
		troupetest.Listener("SASL_PLAINTEXT"), troupetest.Setting("sasl.plain.users.file", users),
	}
	flavor := cluster.Kafka{Jars: javatools.Jars(t), Users: map[string]string{"alice": "a"}}
	kafkaOpts := []cluster.Option{cluster.WithFlavor(flavor), cluster.NoVerify()}
	for name, value := range settings {
		troupeOpts, kafkaOpts =
			append(troupeOpts, troupetest.Setting(name, value)), append(kafkaOpts, cluster.Set(name, value))
	}
	process := javatools.Start(t)
	kafka := operator{
		Operator: javatools.Operator{
			Java:          process,
			CommandConfig: login,
			Server:        flavor.SASLAddr(cluster.Start(t, 1, kafkaOpts...).Nodes[0]),
		},
	}
	troupe := operator{
		Operator: javatools.Operator{
			Java:          process,
			CommandConfig: login,
			Server:        troupetest.Start(t, troupeOpts...).ListenerAddresses("SASL_PLAINTEXT")[0],
		},
	}
	total, different := 0, 0
	for line := range strings.Lines(commands) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		total++
		got, want := troupe.runNormalized(line), kafka.runNormalized(line)
		for began := time.Now(); got != want && mayBeStale(line, want) && time.Since(began) < propagationTimeout; {
			want = kafka.runNormalized(line)
		}
		if got != want {
			different++
			t.Errorf("%s\n--- troupe\n%s\n--- kafka\n%s", line, got, want)
		}
	}
	t.Logf("%d differences in %d commands", different, total)
}
