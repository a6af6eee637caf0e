//go:build clients

package clients

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startSecureDev runs `troupe dev --secure` in dir until the test ends and returns the path of its
// output file.
func startSecureDev(t *testing.T, dir string) (log string) {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	out, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd := commandInDir(dir, bin, "dev", "--secure", "--data", "data", "--topic", "greetings:1", "--ports", "auto",
		"--until-stdin-closes")
	cmd.Stdout, cmd.Stderr = out, out
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		if err := cmd.Wait(); err != nil || t.Failed() {
			output, _ := os.ReadFile(out.Name()) // best-effort diagnostics
			t.Errorf("troupe dev exited: %v\n%s", err, output)
		}
	})
	return out.Name()
}

// waitForLine waits for a line matching pattern in the log file and returns its submatches.
func waitForLine(t *testing.T, log, pattern string) (found []string) {
	t.Helper()
	line := regexp.MustCompile(`(?m)^ *` + pattern + `\n`)
	polltest.Within(t, commandTimeout, pattern, func(context.Context) error {
		output, err := os.ReadFile(log)
		if found = line.FindStringSubmatch(string(output)); found == nil {
			return errors.Join(errors.New("no matching line in output"), err)
		}
		return nil
	})
	return found[1:]
}

// TestDevSecure checks that the commands and configuration files from `troupe dev --secure` are
// sufficient to produce and consume with kcat (librdkafka) and Java.
func TestDevSecure(t *testing.T) {
	kcat, j := requireTool(t, "kcat", "apt-get install kcat"), newKafkaJVM(t, nil)
	log := startSecureDev(t, t.TempDir())
	mustRun(t, exec.Command("sh", "-ec", waitForLine(t, log, `(echo hello \| kcat -F .*)`)[0]), "")
	producer := waitForLine(t, log, `kafka-console-producer.sh (--bootstrap-server (\S+) --producer.config (\S+) .*)`)
	mustRun(t, j.javaCommand("", kafkaConsoleProducer, strings.Fields(producer[0])...), "hallo\n")
	j.brokers = producer[1]
	javaConfig, librdkafkaConfig := producer[2], waitForLine(t, log, `librdkafka: use the settings in (.*)`)[0]
	for name, cmd := range map[string]*exec.Cmd{
		"kcat": exec.Command(kcat, "-F", librdkafkaConfig, "-t", "greetings", "-C", "-q", "-c", "2"),
		"kcat with SCRAM-SHA-256": exec.Command(kcat, "-F", librdkafkaConfig, "-X", "sasl.mechanism=SCRAM-SHA-256",
			"-t", "greetings", "-C", "-q", "-c", "2"),
		"Java": j.toolCommand(kafkaConsoleConsumer, "--command-config", javaConfig,
			"--topic", "greetings", "--from-beginning", "--max-messages", "2"),
	} {
		if got := strings.Fields(mustRun(t, cmd, "")); !slices.Equal(got, []string{"hello", "hallo"}) {
			t.Errorf("%s consumed %q, want hello and hallo", name, got)
		}
	}
}
