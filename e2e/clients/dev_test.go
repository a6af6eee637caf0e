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

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// secureDev starts `troupe dev --secure` in a directory, and returns the file of what it prints. It
// ends with the test.
func secureDev(t *testing.T, dir string) (log string) {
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
	cmd := in(dir, bin, "dev", "--secure", "--data", "data", "--topic", "greetings:1", "--ports", "auto", "--until-stdin-closes")
	cmd.Stdout, cmd.Stderr = out, out
	alive, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		alive.Close()
		if err := cmd.Wait(); err != nil || t.Failed() {
			said, _ := os.ReadFile(out.Name()) // without it the test fails all the same
			t.Errorf("troupe dev ended: %v\n%s", err, said)
		}
	})
	return out.Name()
}

// printed waits for a line in a file, and returns what the groups of its pattern match.
func printed(t *testing.T, log, pattern string) (found []string) {
	t.Helper()
	line := regexp.MustCompile(`(?m)^ *` + pattern + `\n`)
	cluster.Eventually(t, runWithin, pattern, func(context.Context) error {
		said, err := os.ReadFile(log)
		if found = line.FindStringSubmatch(string(said)); found == nil {
			return errors.Join(errors.New("no such line is printed"), err)
		}
		return nil
	})
	return found[1:]
}

// awaitUsers waits until every node has heard of the first users, which are made a moment after the
// cluster says that it is ready. A client that is refused once gives up.
func awaitUsers(t *testing.T, plain []string) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(plain...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, node := range client.SeedBrokers() {
		cluster.Eventually(t, runWithin, "the first users", func(ctx context.Context) error {
			all, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, node)
			if err == nil && len(all.Results) == 0 {
				err = errors.New("a node knows none")
			}
			return err
		})
	}
}

// Who runs the commands that `troupe dev --secure` prints writes a record, and reads it with the
// same files and nothing else: by librdkafka, which kcat is made of, and by Java.
func TestDevSecure(t *testing.T) {
	kcat, j := tool(t, "kcat", "apt-get install kcat"), jvmFor(t, nil)
	log := secureDev(t, t.TempDir())
	awaitUsers(t, strings.Split(printed(t, log, `ready in .* Bootstrap servers: (.*)`)[0], ","))
	run(t, exec.Command("sh", "-ec", printed(t, log, `(echo hello \| kcat -F .*)`)[0]), "")
	producer := printed(t, log, `kafka-console-producer.sh (--bootstrap-server (\S+) --producer.config (\S+) .*)`)
	run(t, j.main("", kafkaConsoleProducer, strings.Fields(producer[0])...), "hallo\n")
	j.brokers = producer[1]
	javas, librdkafkas := producer[2], printed(t, log, `librdkafka: use the settings in (.*)`)[0]
	for name, cmd := range map[string]*exec.Cmd{
		"kcat": exec.Command(kcat, "-F", librdkafkas, "-t", "greetings", "-C", "-q", "-c", "2"),
		"Java": j.tool(kafkaConsoleConsumer, "--command-config", javas, "--topic", "greetings", "--from-beginning", "--max-messages", "2"),
	} {
		if got := strings.Fields(run(t, cmd, "")); !slices.Equal(got, []string{"hello", "hallo"}) {
			t.Errorf("%s reads %q", name, got)
		}
	}
}
