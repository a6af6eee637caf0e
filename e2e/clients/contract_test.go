//go:build clients

package clients

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// client builds the commands that exercise a client under test.
type client struct {
	// codecs lists the supported compression codecs by their Kafka names. Each is tested in a
	// separate producer run.
	codecs []string
	// topics prints one line per topic, starting with the topic name.
	topics func() *exec.Cmd
	// create creates a topic with 3 partitions and 3 replicas. It is nil if unsupported.
	create func(topic string) *exec.Cmd
	// produce sends tab-separated key-value lines from standard input with acks=all.
	produce func(topic, codec string) *exec.Cmd
	// consume joins a group and starts at the committed or earliest offset. It prints each record's
	// partition, offset, key and value, separated by tabs. On SIGTERM it commits, leaves the group
	// and exits.
	consume func(topic, group string) *exec.Cmd
	// command runs any driver subcommand. It is nil if the client has no driver program.
	command func(args ...string) *exec.Cmd
}

const (
	recordsPerCodec = 400 // 2,000 records across all five codecs
	partitions      = 3
	waitTimeout     = 60 * time.Second // covers group joins, elections and JVM startup under load
)

// allCodecs lists Kafka's compression codecs in order of their IDs.
var allCodecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// runContractTest checks that cl can create and list topics, produce with each codec, consume in a
// two-member group and commit offsets.
func runContractTest(t *testing.T, c *cluster.Cluster, cl client) {
	t.Helper()
	name := t.Name()[strings.LastIndex(t.Name(), "/")+1:]
	topic, group := "topic.of."+name, "group-of-"+name
	if cl.create != nil {
		mustRun(t, cl.create(topic), "")
		c.WaitInSync(topic)
	} else {
		c.CreateTopic(topic, partitions, 3)
	}
	checkTopicList(t, c, cl)

	members := []*clientProcess{startClient(t, cl.consume(topic, group)), startClient(t, cl.consume(topic, group))}
	waitForMembers(t, c, group, members)
	var sent []record
	for _, codec := range cl.codecs {
		batch := makeRecords(codec, recordsPerCodec)
		mustRun(t, cl.produce(topic, codec), formatProducerInput(batch))
		sent = append(sent, batch...)
	}
	checkTopicContents(t, c, topic, sent)
	waitForRecords(t, members, len(sent))
	for _, m := range members {
		m.stop()
	}
	checkReceived(t, members, sent)
	checkCommittedOffsets(t, c, topic, group)
}

// checkTopicList checks that the client lists exactly the cluster's topics, ignoring internal
// topics.
func checkTopicList(t *testing.T, c *cluster.Cluster, cl client) {
	t.Helper()
	details, err := c.Admin().ListTopics(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	want := details.Names()
	var got []string
	for line := range strings.Lines(mustRun(t, cl.topics(), "")) {
		if f := strings.Fields(line); len(f) > 0 && !strings.HasPrefix(f[0], "__") {
			got = append(got, f[0])
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got topics\n%q\nwant\n%q", got, want)
	}
}

// checkConsumerGroupAssigned returns an error unless the KIP-848 group is stable and has the given
// number of members, each with an assignment.
func checkConsumerGroupAssigned(ctx context.Context, c *cluster.Cluster, group string, members int) error {
	groups, err := c.Admin().DescribeConsumerGroups(ctx, group)
	if err != nil {
		return err
	}
	g := groups[group]
	if g.State != "Stable" || len(g.Members) != members {
		return fmt.Errorf("%s, %d members, %v", g.State, len(g.Members), g.Err)
	}
	for _, m := range g.Members {
		if len(m.Assignment) != 1 {
			return fmt.Errorf("member %s has no assigned partitions", m.MemberID)
		}
	}
	return nil
}

// waitForMembers waits until every member has assigned partitions, so that the test exercises all
// of them.
func waitForMembers(t *testing.T, c *cluster.Cluster, group string, members []*clientProcess) {
	t.Helper()
	polltest.Within(t, waitTimeout, "two members with partitions in "+group, func(ctx context.Context) error {
		for _, m := range members {
			if m.hasExited() {
				t.Fatalf("consumer exited: %s", m)
			}
		}
		groups, err := c.Admin().DescribeGroups(ctx, group)
		if err != nil {
			return err
		}
		g := groups[group]
		if errors.Is(g.Err, kerr.GroupIDNotFound) {
			return checkConsumerGroupAssigned(ctx, c, group, len(members))
		}
		if g.State != "Stable" || len(g.Members) != len(members) {
			return fmt.Errorf("%s, %d members, %v", g.State, len(g.Members), g.Err)
		}
		for _, m := range g.Members {
			if a, ok := m.Assigned.AsConsumer(); !ok || len(a.Topics) != 1 || len(a.Topics[0].Partitions) == 0 {
				return fmt.Errorf("member %s has no assigned partitions", m.MemberID)
			}
		}
		return nil
	})
}

// waitForRecords waits until the members have printed n records. The timeout restarts whenever a
// record arrives.
func waitForRecords(t *testing.T, members []*clientProcess, n int) {
	t.Helper()
	var before int
	for {
		var now int
		polltest.Within(t, waitTimeout, fmt.Sprintf("%d records", n), func(context.Context) error {
			now = 0
			for _, m := range members {
				now += len(m.records())
				if m.hasExited() {
					t.Fatalf("consumer exited: %s", m)
				}
			}
			if now == before && now < n {
				return fmt.Errorf("%d received\n%s", now, members)
			}
			return nil
		})
		if now >= n {
			return
		}
		before = now
	}
}

// checkCommittedOffsets checks that the group is empty and has committed the end offset of every
// partition.
func checkCommittedOffsets(t *testing.T, c *cluster.Cluster, topic, group string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	groups, err := c.Admin().ListGroups(ctx) // includes all group protocols
	if err != nil || groups[group].State != "Empty" {
		t.Errorf("group %s is %q after its members left, want Empty; %v", group, groups[group].State, err)
	}
	committed, err := c.Admin().FetchOffsets(ctx, group)
	if err != nil {
		t.Fatal(err)
	}
	for p := range int32(partitions) {
		o, ok := committed.Lookup(topic, p)
		if end := c.EndOffset(topic, p); !ok || o.At != end {
			t.Errorf("%s/%d: group %s committed offset %d (found: %t), want %d", topic, p, group, o.At, ok, end)
		}
	}
}

// stopSignal requests a graceful client shutdown.
const stopSignal = syscall.SIGTERM
