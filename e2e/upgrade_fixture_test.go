package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	fixtureDir = "testdata/upgrade"
	// basicFixture has only the contents that checkBasicContents reads.
	basicFixture = "0.1.0.tar.gz"
	// level1Fixture is the only complete fixture at feature level 1.
	level1Fixture = "format-10.tar.gz"
	// fixtureStateFile is the file in an archive that contains its fixtureState.
	fixtureStateFile = "state.json"
	// fixtureBulkBytes is the size of a record that is stored in an extent file.
	fixtureBulkBytes = 100_000
	// fixtureWALRecord is the value of the last record before the kill.
	fixtureWALRecord = "this record exists only in the WAL"
)

const fixtureAdvice = `Every build must read the data of all earlier releases. Do not record the fixture again:
restore the old encoding, and only add to it. See "Add a feature level" in docs/internals/making-changes.md.`

// fixtureState contains the JSON output of the build that recorded a fixture, by command.
type fixtureState struct {
	Backup map[string]string // the state that a restore must reproduce
	Final  map[string]string // the state before the last writes and the kill
}

// TestUpgradeFixtures checks that this build reads the data directory and bucket of each format.
func TestUpgradeFixtures(t *testing.T) {
	t.Parallel()

	if *recordFixture != "" {
		writeFixture(t, filepath.Join(fixtureDir, *recordFixture+".tar.gz"))
		return
	}

	archives, err := os.ReadDir(fixtureDir)
	if err != nil {
		t.Fatal(err)
	}

	// The short run checks only the first archive, which is the oldest.
	for _, archive := range longtest.Size(archives[:1], archives) {
		t.Run(archive.Name(), func(t *testing.T) { checkFixture(t, archive.Name()) })
	}
}

func checkFixture(t *testing.T, archive string) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(fixtureAdvice)
		}
	})

	dir := t.TempDir()
	runTar(t, "-xzf", filepath.Join(fixtureDir, archive), "-C", dir)

	var state fixtureState
	upgraded := startFixtureNode(t, dir, "data")
	if archive != basicFixture {
		state = readFixtureState(t, dir)
		upgraded.checkState(state.Final)
		upgraded.waitForOutput("consume unflushed --exit", fixtureWALRecord+"\n")
		upgraded.checkLogin()
		upgraded.checkOpenTransactionEnds()
		upgraded.checkMirrorResumes(dir)
		upgraded.checkDeletionProtection(archive != level1Fixture)
	}
	upgraded.checkBasicContents()

	metadata, err := upgraded.admin.BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	upgraded.Kill()

	// A new node restores the same contents from the release's backup.
	restored := startFixtureNode(t, dir, "new")
	restored.run("backup restore --all --cluster=" + metadata.Cluster)
	restored.checkState(state.Backup)
	restored.checkBasicContents()

	checkFormatHasFixture(t, filepath.Join(dir, "new"))
}

// checkFormatHasFixture fails if no fixture has the store format of a new data directory.
func checkFormatHasFixture(t *testing.T, data string) {
	markers, _ := filepath.Glob(filepath.Join(data, "store", "FORMAT-*")) // fails only for a bad pattern
	if len(markers) != 1 {
		t.Fatalf("got the format markers %q, want one", markers)
	}

	name := strings.ToLower(filepath.Base(markers[0]))
	if _, err := os.Stat(filepath.Join(fixtureDir, name+".tar.gz")); err != nil {
		t.Errorf("the current store format has no fixture; add it with "+
			"go test ./e2e -run TestUpgradeFixtures -record-fixture %s", name)
	}
}

func runTar(t *testing.T, args ...string) {
	if out, err := exec.CommandContext(t.Context(), "tar", args...).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
}

func readFixtureState(t *testing.T, dir string) (state fixtureState) {
	text, err := os.ReadFile(filepath.Join(dir, fixtureStateFile))
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	if err != nil {
		t.Fatalf("read the fixture's state: %v", err)
	}
	return state
}

type fixtureNode struct {
	*cluster.Node
	t        *testing.T
	admin    *kadm.Client
	saslAddr string
}

// fixtureSettings enable every feature, and keep the contents of a fixture from expiring. The
// recorded output includes the settings that topics and groups inherit, so those must not change.
var fixtureSettings = map[string]string{
	"log.retention.ms":                 "-1",
	"offsets.retention.minutes":        "2147483647",
	"delegation.token.expiry.time.ms":  "3000000000000",
	"delegation.token.max.lifetime.ms": "3000000000000",

	"remote.log.manager.task.interval.ms": "100",
	"log.retention.check.interval.ms":     "100",
	"log.cleaner.backoff.ms":              "100",

	"transaction.state.log.num.partitions":         "1",
	"share.coordinator.state.topic.num.partitions": "1",
	"group.streams.initial.rebalance.delay.ms":     "0",

	"authorizer.class.name":       "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	"super.users":                 "User:ANONYMOUS",
	"delegation.token.secret.key": "fixture",
}

// startFixtureNode starts a cluster of one node on the named data directory and the bucket in dir.
func startFixtureNode(t *testing.T, dir, data string) fixtureNode {
	options := []cluster.Option{
		cluster.NoVerify(),
		cluster.WithDataDirs(filepath.Join(dir, data)),
		cluster.Set("object.store.url", "file://"+dir+"/bucket"),
	}
	for name, value := range fixtureSettings {
		options = append(options, cluster.Set(name, value))
	}
	c := newCluster(t, 1, options...)

	n := c.Node(1)
	saslAddr := fmt.Sprint("127.0.0.1:", cluster.FreeRange(t, 1))
	listeners := fmt.Sprintf("PLAINTEXT://%s,SASL_PLAINTEXT://%s", n.Addr(), saslAddr)
	n.Args("--listeners="+listeners, "--advertised.listeners="+listeners,
		fmt.Sprint("--schema.registry.listen=127.0.0.1:", n.Ports.TLS))
	n.Start()
	n.WaitReady()
	return fixtureNode{Node: n, t: t, admin: c.Admin(), saslAddr: saslAddr}
}

// startMirrorSource starts the cluster that the fixture's mirror copies.
func startMirrorSource(t *testing.T, dir string) fixtureNode {
	c := startCluster(t, 1, cluster.NoVerify(), cluster.WithDataDirs(filepath.Join(dir, "source")),
		cluster.Set("log.retention.ms", "-1"))
	return fixtureNode{Node: c.Node(1), t: t}
}

// run runs a troupe command against the node and returns its standard output. A command that starts
// with "alice:" logs in as that user.
func (n fixtureNode) run(command string) string {
	n.t.Helper()
	return n.runWithInput(command, "")
}

func (n fixtureNode) runWithInput(command, input string) string {
	n.t.Helper()

	binary, err := cluster.Binary()
	if err != nil {
		n.t.Fatal(err)
	}

	command, asAlice := strings.CutPrefix(command, "alice:")
	args := strings.Fields(command)
	if asAlice {
		args = append(args, "--brokers", n.saslAddr,
			"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.username=alice", "-X", "sasl.password=wonderland")
	} else {
		args = append(args, "--brokers", n.Addr())
	}
	if !slices.Contains([]string{"backup", "cluster", "mirror"}, args[0]) { // These have no such flag.
		args = append(args, "--timeout", polltest.HangTimeout.String())
	}

	var stderr strings.Builder
	cmd := exec.CommandContext(polltest.Context(n.t), binary, args...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		n.t.Fatalf("troupe %.100s: %v: %s%s", command, err, out, &stderr)
	}
	return string(out)
}

// waitForOutput repeats a command until it prints want.
func (n fixtureNode) waitForOutput(command, want string) {
	n.t.Helper()
	polltest.Eventually(n.t, "troupe "+command, func(context.Context) error {
		if got := n.run(command); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

// printState runs a command that prints stored state, which includes aborted records.
func (n fixtureNode) printState(command string) string {
	n.t.Helper()
	if strings.HasPrefix(command, "consume ") {
		command += " --read-committed=false"
	}
	return n.run(command)
}

// checkState checks that each command still prints all values of its recorded output. It may print
// additional fields.
func (n fixtureNode) checkState(recorded map[string]string) {
	n.t.Helper()

	for command, output := range recorded {
		want := flattenJSON(n.t, output)

		// Partitions and coordinators may still be loading.
		polltest.Eventually(n.t, "troupe "+command, func(context.Context) error {
			got := flattenJSON(n.t, n.printState(command))
			for _, path := range slices.Sorted(maps.Keys(want)) {
				if got[path] != want[path] {
					return fmt.Errorf("%s: got %.200q, want %.200q", path, got[path], want[path])
				}
			}
			return nil
		})
	}
}

// volatileFields are the JSON fields that a restart or the passage of time can change.
var volatileFields = []string{
	"epoch", "lag_seconds", "lag_unknown", "coordinator_address",

	// A node measures the usage of topics in memory.
	"bytes", "full_bytes", "last_write", "last_read", "reads_known_since", "usage_incomplete", "writers", "readers",
	"never_written", "clients_incomplete",
}

// flattenJSON returns the scalars and the array lengths in a sequence of JSON values, by path. It
// omits volatileFields.
func flattenJSON(t *testing.T, text string) map[string]string {
	t.Helper()

	var values []any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	for {
		var value any
		err := decoder.Decode(&value)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("decode %.200q: %v", text, err)
		}
		values = append(values, value)
	}

	flat := make(map[string]string)
	var add func(path string, value any)
	add = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for name, field := range value {
				if !slices.Contains(volatileFields, name) {
					add(path+"."+name, field)
				}
			}
		case []any:
			flat[path] = fmt.Sprint(len(value), " elements")
			for i, element := range value {
				add(fmt.Sprintf("%s[%d]", path, i), element)
			}
		default:
			flat[path] = fmt.Sprint(value)
		}
	}
	add("output", values)
	return flat
}

// checkLogin checks that a stored password and a stored ACL still grant access.
func (n fixtureNode) checkLogin() {
	n.t.Helper()
	checkEqual(n.t, "the record that alice reads", n.run("alice: consume plain --num 1"), "first\n")
}

// checkOpenTransactionEnds checks that the coordinator aborts the transaction that was open. A
// transaction can last at most 25 days, so a stored one has always timed out.
func (n fixtureNode) checkOpenTransactionEnds() {
	n.t.Helper()

	// The record becomes visible only after the transaction has ended.
	n.run("produce abandoned later")
	n.waitForOutput("consume abandoned --exit --read-committed", "later\n")
	checkEqual(n.t, "the uncommitted records", n.run("consume abandoned --exit"), "open\nlater\n")
}

// checkMirrorResumes checks that the paused mirror continues at its stored position.
func (n fixtureNode) checkMirrorResumes(dir string) {
	n.t.Helper()

	source := startMirrorSource(n.t, dir)
	source.run("produce copied after")
	n.run("mirror update origin --source " + source.Addr())
	n.run("mirror resume origin")
	n.waitForOutput("consume copied --exit", "before\nafter\n")
}

// checkDeletionProtection checks that the node has retained the fixture's feature level. Above
// level 1, the stored protection must hold. At level 1, the setting must be rejected.
func (n fixtureNode) checkDeletionProtection(isLevelRaised bool) {
	n.t.Helper()
	ctx := polltest.Context(n.t)

	if isLevelRaised {
		if _, err := n.admin.DeleteTopic(ctx, "plain"); !errors.Is(err, kerr.PolicyViolation) {
			n.t.Errorf("delete the protected topic: got error %v, want %v", err, kerr.PolicyViolation)
		}
		return
	}

	configs := map[string]*string{"troupe.deletion.protection": new("true")}
	r, err := n.admin.CreateTopic(ctx, 1, 1, configs, "protected")
	if want := "requires troupe.version 2"; !strings.Contains(r.ErrMessage, want) {
		n.t.Errorf("create a protected topic: got error %v with message %q, want %q", err, r.ErrMessage, want)
	}
}

// checkBasicContents checks the data of writeBasicContents, and that the node accepts a new record.
func (n fixtureNode) checkBasicContents() {
	n.t.Helper()
	n.run("produce plain new")

	for command, want := range map[string]string{
		"consume plain --exit":                         "^first\nlast\nnew\n$",
		"consume bulk --exit":                          "^" + strings.Repeat("x", fixtureBulkBytes) + "\n$",
		"consume tiered --exit":                        "^remote\n$",
		"consume typed --exit":                         "^7\n$",
		"consume transactions --exit --read-committed": "^true\n$",
		"group describe readers":                       `plain\s+0\s+1\s`,
		"acl list":                                     "User:alice",
	} {
		if got := n.run(command); !regexp.MustCompile(want).MatchString(got) {
			n.t.Errorf("troupe %s: got %.500q, want %.100q", command, got, want)
		}
	}
}
