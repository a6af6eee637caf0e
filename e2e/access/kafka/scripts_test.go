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

// ours types at our own form of a script, and returns what it says.
func ours(t *testing.T, server, login, line string) (out string, failed bool) {
	t.Helper()
	root := &cobra.Command{SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(kafkatools.Commands("test")...)
	var said bytes.Buffer
	root.SetOut(&said)
	root.SetErr(&said)
	root.SetArgs(append(strings.Fields("kafka-"+line), "--bootstrap-server", server, "--command-config", login))
	err := root.ExecuteContext(t.Context())
	if err != nil {
		said.WriteString(err.Error())
	}
	return said.String(), err != nil
}

// Our own forms of Kafka's scripts say of a cluster what Kafka's say of another one, of which the
// same was asked. Where something fails they say so in other words.
func TestScriptsSayTheSame(t *testing.T) {
	login, users := loginOfAlice(t)
	start := func() string {
		return troupetest.Start(t, troupetest.Listener("SASL_PLAINTEXT"), troupetest.Setting("sasl.plain.users.file", users),
			troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer), troupetest.Setting("super.users", "User:ANONYMOUS;User:alice"),
			troupetest.Setting("sasl.enabled.mechanisms", "PLAIN")).ListenerAddresses("SASL_PLAINTEXT")[0]
	}
	kafka, here := operator{Operator: javatools.Operator{Java: javatools.Start(t), CommandConfig: login, Server: start()}}, start()
	for _, server := range []string{kafka.Server, here} {
		if out, failed := ours(t, server, login, "topics --create --topic orders"); failed {
			t.Fatal(out)
		}
	}
	for line := range strings.Lines(commands + more) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "tokens") {
			continue
		}
		want := kafka.types(line)
		out, failed := ours(t, here, login, line)
		got := wording(out, 0)
		if fails := !strings.HasSuffix(want, "(ends with 0)"); failed != fails || !failed && got != want {
			t.Errorf("%s\n--- troupe (failed: %t)\n%s\n--- kafka\n%s", line, failed, got, want)
		}
	}
}

// more is what is asked of the scripts alone: of the servers it is asked elsewhere.
const more = `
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
