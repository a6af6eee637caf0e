//go:build kafka

package messaging

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// groupNames lists the fixture's groups and one nonexistent group.
var groupNames = []string{
	"simple", "classic", "classic-left", "consumer", "consumer-left", "mixed", "share", "share-left", "streams",
	"streams-left", "missing",
}

// listCommands covers the options for listing groups.
const listCommands = `
groups --list
groups --list --consumer
groups --list --share
groups --list --streams
groups --list --group-type classic
groups --list --group-type consumer
groups --list --group-type share
groups --list --group-type streams
groups --list --group-type nothing
groups --list --protocol consumer
groups --list --protocol share
groups --list --protocol streams
groups --list --group-type classic --protocol consumer
groups --list --consumer --share
groups
consumer-groups --list
consumer-groups --list --type
consumer-groups --list --state
consumer-groups --list --type classic
consumer-groups --list --type consumer --state
consumer-groups --list --type share
consumer-groups --list --type nothing
consumer-groups --list --state empty,stable
consumer-groups --list --state Empty --type Classic
consumer-groups --list --state dead
consumer-groups --list --state nothing
consumer-groups --list --describe
consumer-groups --validate-regex wo.*
consumer-groups --validate-regex wo(
consumer-groups
share-groups --list
share-groups --list --state
share-groups --list --state empty
share-groups --list --state Stable
share-groups --list --state reconciling
share-groups
streams-groups --list
streams-groups --list --state
streams-groups --list --state empty
streams-groups --list --state Stable,NotReady
streams-groups --list --state nothing
streams-groups
`

// describeCommands combines every tool, group and describe option, including mismatched group
// types.
func describeCommands() (lines []string) {
	for _, tool := range []string{"consumer-groups", "share-groups", "streams-groups"} {
		for _, flags := range []string{
			"", " --offsets --verbose", " --members", " --members --verbose", " --state", " --state --verbose",
		} {
			for _, group := range append(slices.Clone(groupNames), "simple --group missing", "simple --group classic") {
				lines = append(lines, tool+" --describe --group "+group+flags)
			}
			lines = append(lines, tool+" --describe --all-groups"+flags)
		}
		lines = append(lines, tool+" --describe", tool+" --describe --group simple --members --state",
			tool+" --describe --group simple --state empty")
	}
	return append(lines, "streams-groups --describe --group streams --topology",
		"streams-groups --describe --group simple --topology")
}

// resetTargets lists valid and invalid offset reset targets.
var resetTargets = []string{
	"--to-earliest", "--to-latest", "--to-offset 5", "--to-offset 500", "--to-current",
	"--to-datetime 2026-01-01T05:00:00.000Z", "--to-datetime soon",
	"--shift-by -2", "--shift-by 100", "--by-duration P3650D", "--by-duration PT0S", "--by-duration long",
	"--from-file FILE", "",
}

// resetCommands returns a dry run and an execution for each reset target.
func resetCommands() (lines []string) {
	for _, form := range []struct{ tool, groups, topics, every string }{
		{"share-groups", "share-left", "--topic", "--all-topics"},
		{"streams-groups", "streams-left", "--input-topic", "--all-input-topics"},
		{"consumer-groups", "simple classic-left consumer-left", "--topic", "--all-topics"},
	} {
		tool := form.tool
		for group := range strings.FieldsSeq(form.groups) {
			reset := tool + " --reset-offsets --group " + group + " "
			for _, target := range resetTargets {
				to := form.topics + " " + workTopic + " " + target
				if strings.Contains(target, "FILE") {
					to = target
				}
				lines = append(lines, reset+to+" --dry-run", reset+to+" --dry-run --export", reset+to+" --execute",
					tool+" --describe --offsets --group "+group)
			}
			lines = append(lines, reset+form.topics+" "+workTopic+":1,2 --to-earliest --execute",
				reset+form.topics+" "+workTopic+":99 --to-earliest --execute",
				reset+form.topics+" nothing --to-earliest --execute", reset+form.every+" --to-earliest --dry-run",
				reset+"--to-earliest --dry-run",
				reset+form.topics+" "+workTopic+" --to-earliest",
				reset+form.every+" --to-latest --to-earliest --dry-run",
				tool+" --describe --offsets --group "+group)
		}
		for _, group := range groupNames {
			lines = append(lines,
				tool+" --reset-offsets --group "+group+" "+form.topics+" "+secondTopic+" --to-earliest --execute")
		}
		lines = append(lines, tool+" --reset-offsets --all-groups "+form.every+" --to-latest --dry-run")
	}
	again := "streams-groups --reset-offsets --group streams-left --all-input-topics --to-earliest --execute"
	return append(lines, again+" --delete-internal-topic nothing",
		again+" --delete-internal-topic streams-left-words-repartition",
		again+" --delete-all-internal-topics", "streams-groups --describe --group streams-left")
}

// deleteCommands returns commands that delete offsets and then groups.
func deleteCommands() (lines []string) {
	for _, tool := range []string{"consumer-groups", "share-groups", "streams-groups"} {
		topics := "--topic"
		if tool == "streams-groups" {
			topics = "--input-topic"
		}
		// The resets have created all groups in groupNames.
		for _, group := range append(slices.Clone(groupNames), "nobody") {
			deleteOffsets := tool + " --delete-offsets --group " + group + " " + topics + " "
			lines = append(lines, deleteOffsets+workTopic+":0", deleteOffsets+"nothing", deleteOffsets+workTopic,
				deleteOffsets+secondTopic, tool+" --describe --offsets --group "+group)
		}
		lines = append(lines, tool+" --delete-offsets --group simple", tool+" --delete",
			tool+" --delete --group simple "+topics+" "+workTopic)
	}
	for _, group := range groupNames {
		for _, tool := range []string{"streams-groups", "share-groups", "consumer-groups"} {
			lines = append(lines, tool+" --delete --group "+group)
		}
		lines = append(lines, "groups --list")
	}
	return lines
}

// toolMasks hide generated member IDs.
var toolMasks = []javatools.Mask{
	{Pattern: regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), Replacement: "UUID"},
	{Pattern: regexp.MustCompile(`\b[A-Za-z0-9+/_-]{22}==`), Replacement: "ID"},
}

// brokerSpecificColumns matches columns whose values may differ: epochs and the share start offset,
// which Kafka advances lazily. Lag must still match.
var brokerSpecificColumns = regexp.MustCompile(`[A-Z-]+-EPOCH|START-OFFSET`)

func maskBrokerSpecificColumns(out string) string {
	lines, columns := strings.Split(out, "\n"), [][]int(nil)
	for i, l := range lines {
		if at := brokerSpecificColumns.FindAllStringIndex(l, -1); at != nil {
			columns = at
			continue
		}
		row := []byte(l)
		for _, c := range columns {
			for at := c[0]; at < min(c[1], len(row)); at++ {
				if row[at] >= '0' && row[at] <= '9' {
					row[at] = ' '
				}
			}
		}
		lines[i] = string(row)
	}
	return strings.Join(lines, "\n")
}

func (f *toolFixture) runNormalized(line string) string {
	out, code := f.Run(line)
	return javatools.NormalizeOutput(maskBrokerSpecificColumns(out), code, toolMasks...)
}

// propagationTimeout bounds the wait for both brokers to report the same state.
const propagationTimeout = 5 * time.Second

// Kafka's group tools print the same output for Troupe and Kafka, for all group types.
func TestToolOutputMatchesKafka(t *testing.T) {
	process := javatools.Start(t)
	kafkaCluster := cluster.Start(t, 1, cluster.WithFlavor(cluster.Kafka{Jars: javatools.Jars(t)}), cluster.NoVerify(),
		cluster.Set("offsets.topic.num.partitions", "4"),
		cluster.Set("share.coordinator.state.topic.num.partitions", "4"),
		cluster.Set("group.initial.rebalance.delay.ms", "0"),
		cluster.Set("group.streams.initial.rebalance.delay.ms", "0"))
	troupeCluster := troupetest.Start(t, troupetest.Setting("share.coordinator.state.topic.num.partitions", "4"))
	kafka := toolFixture{
		Operator: javatools.Operator{Java: process, Server: kafkaCluster.Seeds()[0]},
		client:   kafkaCluster.Client,
	}
	troupe := toolFixture{
		Operator: javatools.Operator{Java: process, Server: troupeCluster.Address(1)},
		client:   troupeCluster.Client,
	}
	for _, s := range []*toolFixture{&kafka, &troupe} {
		s.createTopics(t)
		defer s.createGroups(t)()
	}
	plan := filepath.Join(t.TempDir(), "plan.csv")
	if err := os.WriteFile(plan, fmt.Appendf(nil, "%s,0,7\n%s,2,1\n", workTopic, workTopic), 0o600); err != nil {
		t.Fatal(err)
	}
	total, different := 0, 0
	for _, line := range slices.Concat(strings.Split(strings.TrimSpace(listCommands), "\n"), describeCommands(),
		resetCommands(), deleteCommands()) {
		line = strings.ReplaceAll(line, "FILE", plan)
		total++
		got, want := troupe.runNormalized(line), kafka.runNormalized(line)
		for began := time.Now(); got != want && readOnlyCommand.MatchString(line) &&
			time.Since(began) < propagationTimeout; {
			got, want = troupe.runNormalized(line), kafka.runNormalized(line)
		}
		if got != want {
			different++
			t.Errorf("%s\n--- troupe\n%s\n--- kafka\n%s", line, got, want)
		}
	}
	t.Logf("%d differences in %d commands", different, total)
}

// readOnlyCommand matches commands that are safe to retry.
var readOnlyCommand = regexp.MustCompile(` --(describe|list|dry-run)\b`)
