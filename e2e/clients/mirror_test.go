//go:build clients

package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

const mirrorMaker = "org.apache.kafka.connect.mirror.MirrorMaker"

// mirroredKafka is the version of the cluster that is moved from.
const mirroredKafka = "4.4.0"

// TestMirrorMaker moves what a Kafka cluster holds to one of ours, by MirrorMaker 2 and the file
// that docs/guides/migration.md shows, while producers still write to the old one.
func TestMirrorMaker(t *testing.T) {
	const topic, group, first, all, done = "orders", "billing", 900, 1200, 250
	jars, err := cluster.KafkaJars(t.Context(), mirroredKafka)
	if err != nil {
		t.Fatal(err)
	}
	rights := []cluster.Option{cluster.Set("authorizer.class.name", configdef.StandardAuthorizer), cluster.Set("super.users", "User:ANONYMOUS")}
	old := cluster.Start(t, 1, append(rights, cluster.WithFlavor(cluster.Kafka{Jars: jars}), cluster.NoVerify())...)
	c := cluster.Start(t, 3, rights...)

	retention := "7200000"
	made, err := old.Admin().CreateTopic(t.Context(), partitions, 1, map[string]*string{"retention.ms": &retention}, topic)
	if err := errors.Join(err, made.Err); err != nil {
		t.Fatal(err)
	}
	sells(t, old, topic, 0, first)
	where := kadm.Offsets{}
	for p := range int32(partitions) {
		where.AddOffset(topic, p, done, -1)
	}
	cluster.Eventually(t, settleWithin, "the group's offsets", func(ctx context.Context) error {
		return old.Admin().CommitAllOffsets(ctx, group, where) // once Kafka has a coordinator for it
	})
	auditor := kadm.NewACLs().Topics(topic).Allow("User:auditor").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	if _, err := old.Admin().CreateACLs(t.Context(), auditor); err != nil {
		t.Fatal(err)
	}

	mirror := join(t, jvmWith(t, "mirror", c.Seeds()).main("", mirrorMaker, mirrorSettings(t, old, c)))
	committed(t, c, topic, first)
	sells(t, old, topic, first, all)
	if is, was := perPartition(committed(t, c, topic, all)), perPartition(committed(t, old, topic, all)); !reflect.DeepEqual(is, was) {
		t.Errorf("the copy holds\n%.2000v\nand there was\n%.2000v", is, was)
	}
	cluster.Eventually(t, settleWithin, "the group, the topic's setting and who may read it", func(ctx context.Context) error {
		return errors.Join(followed(ctx, c, group, where), configured(ctx, c, topic, retention), allowed(ctx, c, auditor))
	})
	mirror.stop()
}

// mirrorSettings writes the document's file, with the addresses of two clusters. Changes are looked
// for each second: the test does not wait a minute, as the document says.
func mirrorSettings(t *testing.T, old, c *cluster.Cluster) (file string) {
	t.Helper()
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "docs", "guides", "migration.md"))
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile("(?s)```properties\n(.*?)```").FindSubmatch(text)
	if found == nil {
		t.Fatal("the document has no file for MirrorMaker")
	}
	lines := strings.NewReplacer("old.example:9092", old.Seeds()[0], "new.example:9092", strings.Join(c.Seeds(), ",")).Replace(string(found[1]))
	for _, what := range []string{"emit.checkpoints", "sync.group.offsets", "sync.topic.configs", "sync.topic.acls"} {
		lines += what + ".interval.seconds = 1\n"
	}
	file = filepath.Join(t.TempDir(), "mm2.properties")
	if err := os.WriteFile(file, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// sells writes numbered records to a topic's partitions in turn.
func sells(t *testing.T, c *cluster.Cluster, topic string, from, to int) {
	t.Helper()
	var records []*kgo.Record
	for i := from; i < to; i++ {
		headers := []kgo.RecordHeader{{Key: "till", Value: fmt.Append(nil, i%7)}}
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Key: fmt.Append(nil, i), Value: fmt.Append(nil, "order ", i), Headers: headers})
	}
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(settleWithin))
	if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// perPartition is all that a consumer sees of records, in their order.
func perPartition(records []*kgo.Record) map[int32][]string {
	all := map[int32][]string{}
	for _, r := range records {
		all[r.Partition] = append(all[r.Partition], fmt.Sprintf("%d %s %s %s %d", r.Offset, r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli()))
	}
	return all
}

// followed tells why a group does not go on where it was, or not far before it.
func followed(ctx context.Context, c *cluster.Cluster, group string, where kadm.Offsets) error {
	committed, err := c.Admin().FetchOffsets(ctx, group)
	if err != nil {
		return err
	}
	for _, was := range where.Sorted() {
		if is, _ := committed.Lookup(was.Topic, was.Partition); is.At < was.At/2 || is.At > was.At {
			return fmt.Errorf("partition %d: the group was at %d and is at %d", was.Partition, was.At, is.At)
		}
	}
	return nil
}

// configured tells why a topic does not have its setting.
func configured(ctx context.Context, c *cluster.Cluster, topic, retention string) error {
	described, err := c.Admin().DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return err
	}
	for _, one := range described[0].Configs {
		if one.Key == "retention.ms" && one.MaybeValue() != retention {
			return fmt.Errorf("retention.ms is %s", one.MaybeValue())
		}
	}
	return nil
}

// allowed tells why there is not exactly one ACL of a kind.
func allowed(ctx context.Context, c *cluster.Cluster, acl *kadm.ACLBuilder) error {
	found, err := c.Admin().DescribeACLs(ctx, acl.AllowHosts())
	if err != nil || len(found) != 1 || len(found[0].Described) != 1 {
		return fmt.Errorf("%+v, %v", found, err)
	}
	return nil
}
