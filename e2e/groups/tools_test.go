//go:build kafka

package groups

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

// all are the groups that are there, and one that is not.
var all = []string{
	"simple", "classic", "classic-left", "consumer", "consumer-left", "mixed", "share", "share-left", "streams", "streams-left", "missing",
}

// lists are all ways to list groups.
const lists = `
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

// describes are all ways to describe groups, for each tool and each group, its own or not.
func describes() (lines []string) {
	for _, tool := range []string{"consumer-groups", "share-groups", "streams-groups"} {
		for _, what := range []string{"", " --offsets --verbose", " --members", " --members --verbose", " --state", " --state --verbose"} {
			for _, group := range append(slices.Clone(all), "simple --group missing", "simple --group classic") {
				lines = append(lines, tool+" --describe --group "+group+what)
			}
			lines = append(lines, tool+" --describe --all-groups"+what)
		}
		lines = append(lines, tool+" --describe", tool+" --describe --group simple --members --state", tool+" --describe --group simple --state empty")
	}
	return append(lines, "streams-groups --describe --group streams --topology", "streams-groups --describe --group simple --topology")
}

// aims are all ways to say where a group is to go on.
var aims = []string{
	"--to-earliest", "--to-latest", "--to-offset 5", "--to-offset 500", "--to-current", "--to-datetime 2026-01-01T05:00:00.000Z", "--to-datetime soon",
	"--shift-by -2", "--shift-by 100", "--by-duration P3650D", "--by-duration PT0S", "--by-duration long", "--from-file FILE", "",
}

// resets move groups in every way, first as a plan.
func resets() (lines []string) {
	for _, form := range []struct{ tool, groups, topics, every string }{
		{"share-groups", "share-left", "--topic", "--all-topics"},
		{"streams-groups", "streams-left", "--input-topic", "--all-input-topics"},
		{"consumer-groups", "simple classic-left consumer-left", "--topic", "--all-topics"},
	} {
		tool := form.tool
		for group := range strings.FieldsSeq(form.groups) {
			reset := tool + " --reset-offsets --group " + group + " "
			for _, aim := range aims {
				to := form.topics + " " + topic + " " + aim
				if strings.Contains(aim, "FILE") {
					to = aim
				}
				lines = append(lines, reset+to+" --dry-run", reset+to+" --dry-run --export", reset+to+" --execute", tool+" --describe --offsets --group "+group)
			}
			lines = append(lines, reset+form.topics+" "+topic+":1,2 --to-earliest --execute", reset+form.topics+" "+topic+":99 --to-earliest --execute",
				reset+form.topics+" nothing --to-earliest --execute", reset+form.every+" --to-earliest --dry-run", reset+"--to-earliest --dry-run",
				reset+form.topics+" "+topic+" --to-earliest", reset+form.every+" --to-latest --to-earliest --dry-run", tool+" --describe --offsets --group "+group)
		}
		for _, group := range all {
			lines = append(lines, tool+" --reset-offsets --group "+group+" "+form.topics+" "+second+" --to-earliest --execute")
		}
		lines = append(lines, tool+" --reset-offsets --all-groups "+form.every+" --to-latest --dry-run")
	}
	again := "streams-groups --reset-offsets --group streams-left --all-input-topics --to-earliest --execute"
	return append(lines, again+" --delete-internal-topic nothing", again+" --delete-internal-topic streams-left-words-repartition",
		again+" --delete-all-internal-topics", "streams-groups --describe --group streams-left")
}

// deletes take away offsets, and then groups.
func deletes() (lines []string) {
	for _, tool := range []string{"consumer-groups", "share-groups", "streams-groups"} {
		topics := "--topic"
		if tool == "streams-groups" {
			topics = "--input-topic"
		}
		for _, group := range append(slices.Clone(all), "nobody") { // the others are there by now
			forget := tool + " --delete-offsets --group " + group + " " + topics + " "
			lines = append(lines, forget+topic+":0", forget+"nothing", forget+topic, forget+second, tool+" --describe --offsets --group "+group)
		}
		lines = append(lines, tool+" --delete-offsets --group simple", tool+" --delete", tool+" --delete --group simple "+topics+" "+topic)
	}
	for _, group := range all {
		for _, tool := range []string{"streams-groups", "share-groups", "consumer-groups"} {
			lines = append(lines, tool+" --delete --group "+group)
		}
		lines = append(lines, "groups --list")
	}
	return lines
}

// masks cover the ids that members are given.
var masks = []javatools.Mask{
	{Pattern: regexp.MustCompile(`[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`), Replacement: "UUID"},
	{Pattern: regexp.MustCompile(`\b[A-Za-z0-9+/_-]{22}==`), Replacement: "ID"},
}

// own are the columns of tables whose numbers each broker has in its own way: epochs, and where
// a share group begins, which Kafka lets follow what is accepted later on. How far it is behind
// is the same.
var own = regexp.MustCompile(`[A-Z-]+-EPOCH|START-OFFSET`)

func withoutOwn(out string) string {
	lines, columns := strings.Split(out, "\n"), [][]int(nil)
	for i, l := range lines {
		if at := own.FindAllStringIndex(l, -1); at != nil {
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

func (s *side) types(line string) string {
	out, code := s.Run(line)
	return javatools.NormalizeOutput(withoutOwn(out), code, masks...)
}

// learns is how long what the tools see may take to be the same.
const learns = 5 * time.Second

// Kafka's tools for groups of all kinds say the same of Troupe as of Kafka, whatever they are asked
// and told to do.
func TestToolsSayTheSame(t *testing.T) {
	process := javatools.Start(t)
	there := cluster.Start(t, 1, cluster.WithFlavor(cluster.Kafka{Jars: javatools.Jars(t)}), cluster.NoVerify(), cluster.Set("offsets.topic.num.partitions", "4"),
		cluster.Set("share.coordinator.state.topic.num.partitions", "4"), cluster.Set("group.initial.rebalance.delay.ms", "0"),
		cluster.Set("group.streams.initial.rebalance.delay.ms", "0"))
	here := troupetest.Start(t, troupetest.Setting("share.coordinator.state.topic.num.partitions", "4"))
	kafka := side{Operator: javatools.Operator{Java: process, Server: there.Seeds()[0]}, client: there.Client}
	troupe := side{Operator: javatools.Operator{Java: process, Server: here.Address(1)}, client: here.Client}
	for _, s := range []*side{&kafka, &troupe} {
		s.fill(t)
		defer s.inhabit(t)()
	}
	plan := filepath.Join(t.TempDir(), "plan.csv")
	if err := os.WriteFile(plan, fmt.Appendf(nil, "%s,0,7\n%s,2,1\n", topic, topic), 0o600); err != nil {
		t.Fatal(err)
	}
	typed, different := 0, 0
	for _, line := range slices.Concat(strings.Split(strings.TrimSpace(lists), "\n"), describes(), resets(), deletes()) {
		line = strings.ReplaceAll(line, "FILE", plan)
		typed++
		got, want := troupe.types(line), kafka.types(line)
		for began := time.Now(); got != want && looks.MatchString(line) && time.Since(began) < learns; {
			got, want = troupe.types(line), kafka.types(line)
		}
		if got != want {
			different++
			t.Errorf("%s\n--- troupe\n%s\n--- kafka\n%s", line, got, want)
		}
	}
	t.Logf("%d differences in %d commands", different, typed)
}

// looks is a command that changes nothing.
var looks = regexp.MustCompile(` --(describe|list|dry-run)\b`)
