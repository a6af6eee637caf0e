//go:build clients

package clients

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// transacts is what every client with transactions has to do. Its program knows two verbs:
//
//	transact BROKERS TOPIC GROUP N
//	committed BROKERS TOPIC N
//
// The first makes N transactions. Transaction i sends the value i to each of the partitions 0, 1
// and 2, and commits i+1 as the group offset of partition 0; every third (2, 5, …) is aborted
// after that. The second reads what is committed from the start until it has printed N values.
func transacts(t *testing.T, c *cluster.Cluster, command func(args ...string) *exec.Cmd) {
	t.Helper()
	const count = 20
	name := t.Name()[strings.LastIndex(t.Name(), "/")+1:]
	topic, group, brokers := "topic.of."+name, "group-of-"+name, strings.Join(c.Seeds(), ",")
	c.CreateTopic(topic, partitions, 3)
	run(t, command("transact", brokers, topic, group, strconv.Itoa(count)), "")
	var want, seen []string
	for i := range count {
		if i%3 != 2 {
			want = append(want, strconv.Itoa(i), strconv.Itoa(i), strconv.Itoa(i))
		}
	}
	for _, r := range readCommitted(t, c, topic, len(want)) {
		seen = append(seen, string(r.Value))
	}
	slices.Sort(want)
	slices.Sort(seen)
	if !slices.Equal(seen, want) {
		t.Errorf("committed are\n%v, want\n%v", seen, want)
	}
	read := strings.Fields(run(t, command("committed", brokers, topic, strconv.Itoa(len(want))), ""))
	slices.Sort(read)
	if !slices.Equal(read, want) {
		t.Errorf("it reads\n%v, want\n%v", read, want)
	}
	offsets, err := c.Admin().FetchOffsets(context.Background(), group)
	if o, ok := offsets.Lookup(topic, 0); err != nil || !ok || o.At != count {
		t.Errorf("the group's offset is %+v, %v", o, err)
	}
}

func confluentTransactions(t *testing.T, c *cluster.Cluster) { transacts(t, c, confluentTransactor(t)) }

func confluentTransactor(t *testing.T) func(args ...string) *exec.Cmd {
	t.Helper()
	return script(t, pythonWith(t, "confluent-kafka-python", python3(t), confluentPackage), "confluent_transactions.py")
}

const aiokafkaPackage = "aiokafka==0.14.0"

func aiokafkaTransactions(t *testing.T, c *cluster.Cluster) {
	bin := pythonWith(t, "aiokafka", python3(t), aiokafkaPackage)
	transacts(t, c, script(t, bin, "aiokafka_transactions.py"))
}

func kafkaJSTransactions(t *testing.T, c *cluster.Cluster) {
	node, modules := installKafkaJS(t)
	start := script(t, node, "kafkajs/transactions.js")
	transacts(t, c, func(args ...string) *exec.Cmd {
		cmd := start(args...)
		cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
		return cmd
	})
}

func saramaTransactions(t *testing.T, c *cluster.Cluster) {
	bin := filepath.Join(t.TempDir(), "sarama")
	build := exec.Command("go", "build", "-o", bin, "./sarama")
	build.Dir = "go"
	run(t, build, "")
	transacts(t, c, func(args ...string) *exec.Cmd { return exec.Command(bin, args...) })
}

func franzTransactions(t *testing.T, c *cluster.Cluster) {
	bin := filepath.Join(t.TempDir(), "franz")
	run(t, exec.Command("go", "build", "-o", bin, "./franz"), "")
	transacts(t, c, func(args ...string) *exec.Cmd { return exec.Command(bin, args...) })
}

// script is a program of testdata.
func script(t *testing.T, interpreter, name string) func(args ...string) *exec.Cmd {
	t.Helper()
	path := testdataPath(t, name)
	return func(args ...string) *exec.Cmd { return exec.Command(interpreter, append([]string{path}, args...)...) }
}
