package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/client/evidence"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/explain"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// operator follows the remedies for a group that consumes the topic of the same name.
type operator struct {
	shell
	name     string
	admin    adminclient.Client
	followed map[string]bool // commands without their arguments
}

// The command of each remedy works, and a default consumer then skips no retained record, unless the
// remedy announced that.
func TestExplainLagRemedies(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1))}
	followed := map[string]bool{"cluster status": true} // This shell lacks the command, which only reads.
	ran := 0
	cases := map[string]func(operator){
		"stopped": followStopped, "throttled": followThrottled, "processed": followProcessed, "beyond": followBeyondEnd,
		"moved": followMoved, "poisoned": followPoisoned, "blocked": followBlocked, "slow": followSlow,
		"uncommitted": followUncommitted, "crashing": followCrashLoop, "new": followFirstRecord,
	}
	for name, follow := range cases {
		t.Run(name, func(t *testing.T) {
			ran++
			o := operator{shell: s.withTest(t), name: name, admin: adminclient.New(s.client()), followed: followed}
			o.checkCommands(
				expect{line: "topic create " + name + " --partitions 1"},
				expect{line: "produce " + name, in: strings.Repeat("record\n", 10)},
				expect{line: "group reset " + name + " --to 2 --topic " + name + " --yes"},
			)
			follow(o)
		})
	}

	command := regexp.MustCompile(`"troupe (consume|[a-z]+ [a-z-]+)`)
	files := []string{"group", "missing_commits", "offset_remedies", "retention", "stall", "transaction", "trend"}
	for _, file := range files {
		source, err := os.ReadFile("../../actors/monitoring/diagnosis/" + file + ".go")
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range command.FindAllStringSubmatch(string(source), -1) {
			if ran == len(cases) && !followed[match[1]] {
				t.Errorf("no case follows the remedy `troupe %s`", match[1])
			}
		}
	}
}

func followStopped(o operator) {
	o.checkCommands(expect{line: "produce stopped", in: strings.Repeat("record\n", 20)})
	o.trim(26)
	findings := o.explain(diagnosis.RecordsDeleted, diagnosis.NoConsumers)
	if first := findings[1].Remedies[0]; !strings.HasPrefix(first, "troupe group reset") {
		o.t.Errorf("got the first remedy %q, want the reset before the start of the consumers", first)
	}
	o.follow(findings, "topic describe")
	o.follow(findings, "group reset")
	o.checkNextOffset(26)
	o.explain(diagnosis.NoConsumers)

	o.follow(findings, "group delete")
	o.checkCommands(expect{line: "explain lag stopped", err: "not found", code: 1})
}

func followThrottled(o operator) {
	o.checkCommands(
		expect{line: "produce throttled --compression none", in: strings.Repeat(strings.Repeat("x", 1000)+"\n", 50)},
		expect{line: "quota alter --client-id throttled --set consumer_byte_rate=1024"},
	)
	member := o.member(o.name, o.name)
	defer member.Close()
	go func() {
		for !member.PollFetches(context.Background()).IsClientClosed() {
		}
	}()

	o.awaitOutput(expect{line: "explain lag throttled --watch 0s", out: "a quota throttles client throttled of User:"})
	findings := o.diagnose(o.observe(), diagnosis.NotCommitting)
	o.checkText(findings, "troupe group skip", false)
	o.follow(findings, "quota list")
}

// Even a gap that may consist of markers invalidates the position.
func followProcessed(o operator) {
	o.trim(3)
	o.follow(o.explain(diagnosis.RecordsDeleted, diagnosis.NoConsumers), "group reset")
	o.checkNextOffset(3)
}

// The lag of a stopped group omits a partition without a commit, which a consumer would skip.
func followUncommitted(o operator) {
	o.checkCommands(
		expect{line: "topic add-partitions uncommitted --to 3"},
		expect{line: "produce uncommitted --partition 1 record"},
		expect{line: "explain lag uncommitted --watch 0s", out: "this omits 1 offset in partitions without a commit"},
	)
	o.checkText(o.explain(diagnosis.NoCommit, diagnosis.NoConsumers), "no commit in uncommitted-1,", true)

	o.commit(10)
	o.follow(o.explain(diagnosis.NoCommit), "group reset")
	o.checkNextOffset(0)
}

// Restarts at the same offset are a fault sooner than the mere absence of a commit.
func followCrashLoop(o operator) {
	o.checkCommands(expect{line: "produce crashing", in: strings.Repeat("record\n", 20)})
	o.commit(20)

	var g diagnosis.Group
	var history []diagnosis.Sample
	for range 3 {
		member := o.member(o.name, o.name)
		pollOne(o.t, member)
		g = o.observe()
		history = append(history, g.History...)
		member.Close()
	}

	g.History, g.Time = history, time.Now().Add(diagnosis.Window)
	findings := o.diagnose(g, diagnosis.NotCommitting)
	o.checkText(findings, "has not advanced from offset 20 of crashing-0", true)
	o.follow(findings, "group skip")
	o.checkNextOffset(21)
}

func followFirstRecord(o operator) {
	o.checkCommands(expect{line: "group delete new --yes"})
	member := o.member(o.name, o.name)
	defer member.Close()
	pollOne(o.t, member)

	findings := o.explain(diagnosis.NoCommit)
	if record := o.follow(findings, "consume"); findings[0].Fault || !contains(record, `"offset":0`) {
		o.t.Errorf("got %+v and %s, want a note that names the first record", findings, record)
	}
}

func followBeyondEnd(o operator) {
	o.commit(99)
	o.checkCommands(expect{line: "explain lag beyond --watch 0s", out: "has a committed offset beyond the log end"})
	o.follow(o.explain(diagnosis.CommitBeyondEnd), "group reset")
	o.checkNextOffset(0)
}

func followMoved(o operator) {
	o.checkCommands(expect{line: "topic create successor --partitions 1"})
	member := o.client(kgo.ConsumerGroup(o.name), kgo.ConsumeTopics("successor"))
	defer member.Close()
	o.awaitOutput(expect{line: "group describe moved", out: "successor 0"})

	o.follow(o.diagnose(o.observe(), diagnosis.Unassigned), "group offset-delete")
	o.explain()
}

func followPoisoned(o operator) {
	member := o.client(kgo.ConsumerGroup(o.name), kgo.ConsumeTopics(o.name), kgo.DisableAutoCommit())
	pollOne(o.t, member)
	findings := o.diagnose(o.observe(), diagnosis.NotCommitting)
	if record := o.follow(findings, "consume"); !contains(record, `"offset":2`) {
		o.t.Errorf("got %s, want the record at offset 2", record)
	}
	o.follow(findings, "group skip")

	// The member retries without fetching the new offset, so the next record is not to blame.
	findings = o.diagnose(o.observe(), diagnosis.NotCommitting)
	o.checkText(findings, "troupe group skip", false)
	o.checkText(findings, "stop and restart member", true)
	member.Close()

	o.checkNextOffset(3)
	o.commit(2) // Another tool resets the group.
	o.checkNextOffset(2)
}

func followBlocked(o operator) {
	o.commit(10)
	producer := o.client(kgo.TransactionalID("till"), kgo.DefaultProduceTopic(o.name))
	if err := errors.Join(producer.BeginTransaction(),
		producer.ProduceSync(o.t.Context(), kgo.StringRecord("open")).FirstErr()); err != nil {
		o.t.Fatal(err)
	}

	g := o.observe()
	o.follow(o.diagnose(g, diagnosis.OpenTransaction, diagnosis.NoConsumers), "txn abort")
	g.Partitions[0].Transaction = nil
	o.follow(o.diagnose(g, diagnosis.OpenTransaction, diagnosis.NoConsumers), "txn producers")
	o.awaitOutput(expect{line: "explain lag blocked --watch 0s", out: "has no lag"})

	o.cluster.InjectHangingTransaction(o.name, 0, 4711)
	o.follow(o.diagnose(o.observe(), diagnosis.HangingTransaction, diagnosis.NoConsumers), "txn hanging")
	o.awaitOutput(expect{line: "explain lag blocked --watch 0s", out: "has no lag"})
}

// followSlow alters the evidence for the causes that take long to produce.
func followSlow(o operator) {
	g := o.observe()
	g.State, g.Members = "Stable", 1
	p := &g.Partitions[0]
	p.Member = "member"

	p.Retention = diagnosis.Retention{Used: 0.9, Limit: "retention.ms"}
	o.follow(o.diagnose(g, diagnosis.RecordsAtRisk, diagnosis.NotCommitting), "topic alter")
	p.Retention = diagnosis.Retention{}

	p.Leaderless = true
	o.follow(o.diagnose(g, diagnosis.NoLeader), "explain stuck")
	p.Leaderless = false

	g.History = nil
	inconclusive, _ := g.Diagnose()
	for range 5 {
		g.History = append(g.History, g.Sample())
		g.Time = g.Time.Add(diagnosis.Window / 3)
		p.Committed++
		p.End += 100
		p.Stable = p.End
	}
	o.follow(o.diagnose(g, diagnosis.SlowConsumers), "topic add-partitions")
	o.checkNextOffset(2)

	o.commit(10)
	inconclusive[0].Remedies[0] += " --watch 0s" // The last flag wins.
	o.follow(inconclusive, "explain lag")
}

// explain returns the findings of `explain lag`, which must have the given codes.
func (o operator) explain(want ...diagnosis.Code) []diagnosis.Finding {
	o.t.Helper()
	result := o.run("", "explain", "lag", o.name, "--watch", "0s", "--format", "json")
	var explanation explain.Explanation
	if err := json.Unmarshal([]byte(result.out), &explanation); err != nil {
		o.t.Fatal(err, result)
	}
	return o.checkCodes(explanation.Causes, want)
}

// observe returns the evidence that `explain lag` has after watching an unchanged group.
func (o operator) observe() diagnosis.Group {
	o.t.Helper()
	ctx := o.t.Context()
	described, err := o.admin.DescribeAnyGroup(ctx, o.name)
	err = errors.Join(err, o.admin.LoadCommittedAndSkips(ctx, described))

	g, lags, loadErr := evidence.LoadGroup(ctx, o.admin.Raw, described)
	err = errors.Join(err, loadErr, o.admin.ResolveLag(ctx, adminclient.LagOptions{TimeLag: true}, lags))
	if err != nil {
		o.t.Fatal(err)
	}
	evidence.SetLag(g.Partitions, lags)
	evidence.LoadTraffic(ctx, o.admin, described, &g)

	g.History = []diagnosis.Sample{g.Sample()}
	g.Time = g.Time.Add(diagnosis.MaxHistory)
	return g
}

func (o operator) diagnose(g diagnosis.Group, want ...diagnosis.Code) []diagnosis.Finding {
	o.t.Helper()
	findings, _ := g.Diagnose()
	return o.checkCodes(findings, want)
}

func (o operator) checkCodes(findings []diagnosis.Finding, want []diagnosis.Code) []diagnosis.Finding {
	o.t.Helper()
	if !slices.EqualFunc(findings, want, func(f diagnosis.Finding, code diagnosis.Code) bool { return f.Code == code }) {
		o.t.Fatalf("got %+v, want %v", findings, want)
	}
	return findings
}

func (o operator) checkText(findings []diagnosis.Finding, text string, want bool) {
	o.t.Helper()
	if strings.Contains(fmt.Sprint(findings), text) != want {
		o.t.Errorf("got %+v, want %q: %t", findings, text, want)
	}
}

// follow runs the first remedy that has the command, confirms its plan and returns its output.
func (o operator) follow(findings []diagnosis.Finding, command string) string {
	o.t.Helper()
	for _, f := range findings {
		i := slices.IndexFunc(f.Remedies, func(r string) bool { return strings.HasPrefix(r, "troupe "+command+" ") })
		if i < 0 {
			continue
		}

		line, _, _ := strings.Cut(f.Remedies[i], "   # ")
		args := splitArgs(strings.NewReplacer("=MORE", "=30d", "--to N", "--to 2").Replace(line))[1:]
		result := o.run("", args...)
		if strings.Contains(result.err, "--yes") {
			result = o.run("", append(args, "--yes")...)
		}
		if result.code != 0 {
			o.t.Fatalf("%s: %+v", line, result)
		}
		o.followed[command] = true
		return result.out
	}

	o.t.Fatalf("got %+v, want the remedy `troupe %s`", findings, command)
	return ""
}

// checkNextOffset verifies the first record of a consumer with Kafka's default reset policy.
func (o operator) checkNextOffset(want int64) {
	o.t.Helper()
	member := o.client(kgo.ConsumerGroup(o.name), kgo.ConsumeTopics(o.name), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
	defer member.Close()
	if got := pollOne(o.t, member).Offset; got != want {
		o.t.Errorf("the consumer resumed at offset %d, want %d", got, want)
	}
}

func (o operator) at(offset int64) kadm.Offsets {
	return kadm.Offsets{o.name: {0: {Topic: o.name, At: offset, LeaderEpoch: -1}}}
}

// commit commits like a consumer that assigns its own partitions.
func (o operator) commit(offset int64) {
	o.t.Helper()
	if err := o.admin.CommitAllOffsets(o.t.Context(), o.name, o.at(offset)); err != nil {
		o.t.Fatal(err)
	}
}

func (o operator) trim(offset int64) {
	o.t.Helper()
	o.checkCommands(expect{line: fmt.Sprintf("topic trim %s --to %d --yes", o.name, offset)})
}
