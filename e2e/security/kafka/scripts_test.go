//go:build kafka

package kafka

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// runTroupeScript runs Troupe's equivalent of a Kafka script and returns its combined output.
func runTroupeScript(t *testing.T, server, login, line string) (out string, failed bool) {
	t.Helper()
	root := &cobra.Command{SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(kafkatools.Commands("test")...)
	var output bytes.Buffer
	root.SetOut(&output)
	root.SetErr(&output)
	root.SetArgs(append(strings.Fields("kafka-"+line), "--bootstrap-server", server, "--command-config", login))
	err := root.ExecuteContext(t.Context())
	if err != nil {
		output.WriteString(err.Error())
	}
	return output.String(), err != nil
}

// Troupe's and Kafka's scripts print the same output for the same commands on identical clusters.
// Error messages may differ.
func TestScriptOutputMatchesKafka(t *testing.T) {
	login, users := writeAliceCredentials(t)
	start := func() string {
		return troupetest.Start(t, troupetest.Listener("SASL_PLAINTEXT"),
			troupetest.Setting("sasl.plain.users.file", users),
			troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
			troupetest.Setting("super.users", "User:ANONYMOUS;User:alice"),
			troupetest.Setting("sasl.enabled.mechanisms", "PLAIN")).ListenerAddresses("SASL_PLAINTEXT")[0]
	}
	kafka, troupeAddr := operator{
		Operator: javatools.Operator{Java: javatools.Start(t), CommandConfig: login, Server: start()},
	}, start()
	for _, server := range []string{kafka.Server, troupeAddr} {
		if out, failed := runTroupeScript(t, server, login, "topics --create --topic orders"); failed {
			t.Fatal(out)
		}
	}
	for line := range strings.Lines(commands + scriptOnlyCommands) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "tokens") {
			continue
		}
		want := kafka.runNormalized(line)
		out, failed := runTroupeScript(t, troupeAddr, login, line)
		got := normalizeOutput(out, 0)
		if fails := !strings.HasSuffix(want, "(ends with 0)"); failed != fails || !failed && got != want {
			t.Errorf("%s\n--- troupe (failed: %t)\n%s\n--- kafka\n%s", line, failed, got, want)
		}
	}
}

// scriptOnlyCommands are used only to compare scripts. Other tests compare the brokers for these
// operations.
const scriptOnlyCommands = `
configs --describe --entity-type topics
configs --describe --entity-type brokers
configs --describe --entity-type broker-loggers --entity-name 1
configs --alter --topic orders --add-config retention.ms=1000,cleanup.policy=[compact,delete]
configs --describe --topic orders
configs --alter --topic orders --delete-config segment.ms
configs --alter --entity-type groups --entity-name g --add-config consumer.session.timeout.ms=50000
configs --describe --entity-type groups
configs --describe --entity-type groups --entity-name g
configs --describe --entity-type client-metrics
configs --alter --broker-defaults --add-config log.retention.ms=1000
configs --describe --entity-type brokers --entity-default
configs --describe --broker 1
acls --list --user-principal User:dave
`
