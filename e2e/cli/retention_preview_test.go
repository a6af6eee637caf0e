package cli

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestRetentionPreview(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(3),
		troupetest.Setting("log.retention.check.interval.ms", "20"),
		troupetest.Setting("remote.log.manager.task.interval.ms", "20"),
		troupetest.Setting("object.store.url", "file://"+t.TempDir()))}

	t.Run("matches random changes", func(t *testing.T) { testRandomPreviews(s.withTest(t)) })
	t.Run("is bound to the topic", func(t *testing.T) { testPreviewBinding(s.withTest(t)) })
	t.Run("follows the validation", func(t *testing.T) {
		s := s.withTest(t)
		s.mustRun("", "topic create checked")
		for _, setting := range []string{"retention.ms=-5", "cleanup.policy=foo"} {
			got := s.run("", "topic", "alter", "checked", "--set", "retention.bytes=1", "--set", setting)
			if got.code == 0 || !strings.Contains(got.err, "INVALID_CONFIG") || strings.Contains(got.err, "delete ex") {
				t.Errorf("%s: got %+v, want an error without a preview", setting, got)
			}
		}
	})
}

func TestRetentionPreviewNamesMissingPermission(t *testing.T) {
	s := startWithAuthorizer(t)
	const alter = "topic alter orders --set retention.ms=1h --dry-run"
	s.mustRun("", "acl create --allow ANONYMOUS --operation alter_configs --topic orders")
	s.checkCommands(expect{line: alter, err: "1 of 1 partitions: the count requires Describe on the topic"})

	s.mustRun("", "acl create --allow ANONYMOUS --operation describe --topic orders")
	s.checkCommands(expect{line: alter, err: "currently 0 of 2 offsets"})
}

var retentionCount = regexp.MustCompile(`Retention permanently .*: currently (up to )?(\d+) of (\d+) offsets`)

// previewedTopic is a topic whose change announced the deletion of some offsets.
type previewedTopic struct {
	name, change string
	announced    int64
	isUpperBound bool
}

func testRandomPreviews(s shell) {
	var all []previewedTopic
	var partial int
	for seed := range uint64(18) {
		rng := rand.New(rand.NewPCG(seed, 0))
		name, isTiered := fmt.Sprint("random", seed), seed%3 == 0
		total := s.fillRandomTopic(rng, name, isTiered)

		p := previewedTopic{name: name}
		preview := s.applyRandomChange(rng, &p, isTiered)
		if match := retentionCount.FindStringSubmatch(preview); match != nil {
			p.announced, _ = strconv.ParseInt(match[2], 10, 64)
			p.isUpperBound = match[1] != ""
			if match[3] != fmt.Sprint(total) {
				s.t.Errorf("%s: got %q, want a total of %d", name, preview, total)
			}
		}
		bound := fmt.Sprintf("each key: currently up to %d of", total-p.announced)
		if strings.Contains(p.change, "compact") && !strings.Contains(preview, bound) {
			s.t.Errorf("%s: got %q, want %q", name, preview, bound)
		}

		if p.announced > 0 && p.announced < total {
			partial++
		}
		all = append(all, p)
	}
	if partial < len(all)/3 {
		s.t.Errorf("only %d changes delete a part of their topic", partial)
	}

	for _, p := range all {
		polltest.Until(s.t, fmt.Sprintf("retention deletes the offsets of %+v", p), func() bool {
			return p.isUpperBound || s.sumOffsets(p.name, (*kadm.Client).ListStartOffsets) >= p.announced
		})
	}
	s.awaitRetentionChecks()
	for _, p := range all {
		if deleted := s.sumOffsets(p.name, (*kadm.Client).ListStartOffsets); deleted > p.announced {
			s.t.Errorf("%+v: retention deleted %d offsets", p, deleted)
		}
	}
}

// fillRandomTopic creates a topic without retention, and returns its number of offsets. All ages are
// half an hour away from the limits in applyRandomChange, so that the test's duration is irrelevant.
func (s shell) fillRandomTopic(rng *rand.Rand, name string, isTiered bool) (total int64) {
	partitions := 1 + rng.Int32N(2)
	create := fmt.Sprintf("topic create %s -p %d --set retention.ms=-1 --set segment.ms=%dh", name, partitions,
		[]int{1, 20, 500}[rng.IntN(3)])
	if isTiered {
		create += " --set remote.storage.enable=true --set local.retention.ms=1h"
	}
	s.mustRun("", create)

	producer := s.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ManualFlushing(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer producer.Close()
	for hours := 100; hours > 0; hours -= 1 + rng.IntN(15) {
		span := 1 + rng.IntN(2)*rng.IntN(30) // Some batches have late records.
		for range 1 + rng.IntN(60) {
			age := time.Duration(hours+rng.IntN(span))*time.Hour + 30*time.Minute
			producer.Produce(s.t.Context(), &kgo.Record{
				Topic: name, Partition: rng.Int32N(partitions), Timestamp: time.Now().Add(-age),
				Key: fmt.Append(nil, rng.IntN(50)), Value: make([]byte, rng.IntN(2000)),
			}, nil)
			total++
		}
		if err := producer.Flush(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}

	if isTiered {
		polltest.Until(s.t, name+" is only in the bucket", func() bool {
			return s.sumOffsets(name, (*kadm.Client).ListLocalLogStartOffsets) == total
		})
	}
	return total
}

// applyRandomChange sets p.change, applies it with the CLI or with apply, and returns the preview.
func (s shell) applyRandomChange(rng *rand.Rand, p *previewedTopic, isTiered bool) string {
	age, size := fmt.Sprintf("retention.ms=%dh", 2+rng.IntN(110)), fmt.Sprint("retention.bytes=", rng.IntN(200_000))
	changes := []string{age, size, age + " " + size, "cleanup.policy=compact", age + " cleanup.policy=compact,delete"}
	if isTiered {
		changes = append(changes[:3], "remote.storage.enable=false remote.log.delete.on.disable=true")
	}
	p.change = changes[rng.IntN(len(changes))]

	var got commandResult
	if rng.IntN(2) == 0 {
		flags := strings.ReplaceAll(" "+p.change, " ", " --set ")
		got = s.run("", strings.Fields("topic alter --yes "+p.name+flags)...)
	} else {
		configs := strings.NewReplacer("=", `: "`, " ", `", `).Replace(p.change) + `"`
		got = s.run("topics: [{name: "+p.name+", configs: {"+configs+"}}]", "apply", "-f", "-", "--allow", "data-loss")
	}
	if got.code != 0 || !strings.Contains(got.err, "currently") || strings.Contains(got.err, "cannot be counted") {
		s.t.Fatalf("%+v: got %+v, want a preview", p, got)
	}
	return got.err
}

// sumOffsets adds up the listed offsets of a topic's partitions.
func (s shell) sumOffsets(
	topic string, list func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error),
) (sum int64) {
	listed, err := list(s.cluster.Admin(), s.t.Context(), topic)
	if err != nil || listed.Error() != nil {
		s.t.Fatal(err, listed.Error())
	}
	listed.Each(func(o kadm.ListedOffset) { sum += o.Offset })
	return sum
}

// awaitRetentionChecks waits until the leaders have applied retention several times.
func (s shell) awaitRetentionChecks() {
	s.mustRun("", "topic create clock -p 3 --set retention.ms=1")
	const records = `{"partition":0,"value":""}
{"partition":1,"value":""}
{"partition":2,"value":""}`
	for round := int64(1); round <= 4; round++ {
		s.mustRun(records, "produce clock -f json")
		polltest.Until(s.t, "retention is applied", func() bool {
			return s.sumOffsets("clock", (*kadm.Client).ListStartOffsets) == 3*round
		})
	}
}

// The retention of a compacted topic deletes nothing, unless its policy changes concurrently.
func testPreviewBinding(s shell) {
	admin := adminclient.New(s.client())
	for i, concurrent := range []string{
		"topic alter %s --set cleanup.policy=delete --yes", "topic add-partitions %s --add 1",
		"config alter broker all --set log.retention.bytes=1GiB --yes", "topic describe %s",
	} {
		name := fmt.Sprint("bound", i)
		s.mustRun("", "topic create "+name+" --set cleanup.policy=compact")
		configs := []kadm.AlterConfig{{Name: "retention.ms", Value: new("1")}}
		change := &adminclient.TopicChange{Topic: name, Configs: configs}
		if err := admin.AlterTopics(s.t.Context(), true, change); err != nil || change.Err != nil {
			s.t.Fatal(err, change.Err)
		}

		s.mustRun("", strings.Replace(concurrent, "%s", name, 1))
		err := admin.AlterTopics(s.t.Context(), false, change)
		isRejected := strings.Contains(change.ErrMessage, "changed since the preview")
		if wantRejected := !strings.Contains(concurrent, "describe"); err != nil || isRejected != wantRejected {
			s.t.Errorf("after %q: got %v, %v: %s", concurrent, err, change.Err, change.ErrMessage)
		}
	}
}
