package broker_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/console"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const crewsLetters = "/console/group/letters?name=crew"

// keepsLetters has the group crew send its dead letters to dlq.jobs.
func keepsLetters(t *testing.T, client *kgo.Client) {
	t.Helper()
	set := kmsg.NewPtrIncrementalAlterConfigsRequest()
	set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "crew",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "errors.deadletterqueue.topic.name", Value: new("dlq.jobs")},
		},
	}}
	answer, err := set.RequestWith(t.Context(), client)
	if err != nil || answer.Resources[0].ErrorCode != 0 {
		t.Fatal(answer, err)
	}
}

// hasRead gives the group crew offsets in some topics, as if it had read them.
func hasRead(t *testing.T, client *kgo.Client, topics ...string) {
	t.Helper()
	r := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	r.GroupID = "crew"
	for _, name := range topics {
		r.Topics = append(r.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{
			Topic: name, Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1),
		})
	}
	if answer, err := r.RequestWith(t.Context(), client); err != nil || answer.ErrorCode != 0 {
		t.Fatal(answer, err)
	}
}

// letterOf is a dead letter of the group crew; without a value the record itself has to be read.
func letterOf(topic string, partition int32, offset int64, value []byte) *kgo.Record {
	r := &kgo.Record{Topic: "dlq.jobs", Value: value}
	for name, is := range map[string]any{
		"group": "crew", "topic": topic, "partition": partition, "offset": offset,
	} {
		h := kgo.RecordHeader{Key: "__dlq.errors." + name, Value: fmt.Append(nil, is)}
		r.Headers = append(r.Headers, h)
	}
	return r
}

var inputs = regexp.MustCompile(`type="(?:hidden|checkbox)" name="([a-z]+)" value="([^"]*)"`)

// formOf is what a browser sends of a page's form, with all of it ticked; empty if there is none.
func formOf(page string) url.Values {
	fields := url.Values{}
	_, form, _ := strings.Cut(page, `method="post"`)
	for _, f := range inputs.FindAllStringSubmatch(form, -1) {
		fields.Add(f[1], f[2])
	}
	return fields
}

// placed makes a topic each of whose partitions is on one node.
func placed(t *testing.T, client *kgo.Client, name string, on ...int32) {
	t.Helper()
	r, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, -1, -1
	for i, n := range on {
		a := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
		a.Partition, a.Replicas = int32(i), []int32{n}
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, a)
	}
	r.Topics, r.TimeoutMillis = append(r.Topics, topic), int32(patience.Milliseconds())
	answer, err := r.RequestWith(t.Context(), client)
	if err != nil || answer.Topics[0].ErrorCode != 0 {
		t.Fatal(answer, err)
	}
}

// A letter whose record cannot be read at the moment is kept, and it is said which letters cannot
// be.
func TestARecordWithoutALeaderIsNotGone(t *testing.T) {
	all := within(t, 3, inMemory)
	slices.SortFunc(all, func(a, b *broker.Broker) int { return int(a.Node().Self() - b.Node().Self()) })
	defer func() { stop(t, all...) }()
	client, err := kgo.NewClient(kgo.SeedBrokers(all[0].Addresses().Kafka[0].Advertised),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	placed(t, client, "jobs", 1, 3)
	placed(t, client, "dlq.jobs", 1, 3)
	keepsLetters(t, client)
	hasRead(t, client, "jobs")
	write(t, client, &kgo.Record{Topic: "jobs", Partition: 1, Value: []byte("v")})
	write(t, client, letterOf("jobs", 1, 0, nil))
	says(t, look(t, all[0], crewsLetters), "jobs-1 at 0")

	stop(t, all[2])
	all = all[:2]
	for led := true; led; {
		topics, err := kadm.NewClient(client).ListTopics(t.Context(), "jobs")
		if err != nil {
			t.Fatal(err)
		}
		led = topics["jobs"].Partitions[1].Leader >= 0
	}
	page := look(t, all[0], crewsLetters)
	says(t, page, "jobs-1 at 0", "partition 1 cannot be read")
	if code, to := submit(t, all[0], "", crewsLetters, formOf(page), nil); code < 400 {
		t.Errorf("%d %s", code, to)
	}
	says(t, look(t, all[0], crewsLetters), "jobs-1 at 0")
}

// someNode has a name, which is all that pages about clients' things ask of it.
type someNode struct{ console.Node }

func (someNode) Self() metadata.NodeID { return 1 }

// However long one letter takes, those before it are written again once.
func TestALetterThatTakesTooLongHoldsUpNoMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: waits for a dead-letter timeout")
	}
	b, client := shown(t)
	topic(t, client, "jobs", 1, nil)
	topic(t, client, "dlq.jobs", 1, nil)
	topic(t, client, "full", 1, map[string]*string{"min.insync.replicas": new("2")}) // never
	keepsLetters(t, client)
	hasRead(t, client, "jobs", "full")
	for _, to := range []string{"jobs", "jobs", "full", "jobs"} {
		write(t, client, letterOf(to, 0, 7, []byte("v")))
	}
	ask := func(within time.Duration, method, path string, fields url.Values) (int, string) {
		c := console.New(console.Options{
			Node: someNode{}, Brokers: []string{b.Addresses().Kafka[0].Advertised}, PageTime: within,
		})
		defer c.Close()
		_, page := answerOf(c, http.MethodGet, path, nil)
		if method == http.MethodGet {
			return http.StatusOK, page
		}
		fields.Set("token", formOf(page).Get("token"))
		return answerOf(c, method, path, fields)
	}
	written := func() int64 {
		ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "jobs")
		if err = errors.Join(err, ends.Error()); err != nil {
			t.Fatal(err)
		}
		return ends["jobs"][0].Offset
	}

	_, page := ask(0, http.MethodGet, crewsLetters, nil)
	form := formOf(page)
	if len(form["row"]) != 4 {
		t.Fatal(page)
	}
	// the same form is sent again, as browsers do
	for refused := 0; refused < 2 || written() < 2; {
		if code, _ := ask(3*time.Second, http.MethodPost, crewsLetters, form); code >= 400 {
			refused++
		}
	}
	_, page = ask(0, http.MethodGet, crewsLetters, nil)
	if rows := formOf(page)["row"]; strings.Join(rows, " ") != "0-2 0-3" || written() != 2 {
		t.Errorf("%q are left, and %d records are written", rows, written())
	}

	// of letters that somebody looked for nothing is remembered: the form goes on behind them
	_, page = ask(0, http.MethodGet, crewsLetters+"&old=1", nil)
	code, page := ask(0, http.MethodPost, crewsLetters, formOf(page))
	says(t, page, "letter dlq.jobs-0 at 2 was refused")
	if rows := formOf(page)["row"]; code < 400 || strings.Join(rows, " ") != "0-2 0-3" {
		t.Errorf("%d, and %q are left", code, rows)
	}
}

// answerOf is what a console without a broker around it answers.
func answerOf(c *console.Console, method, path string, fields url.Values) (int, string) {
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, nil)
	r.Body = io.NopCloser(strings.NewReader(fields.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	c.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}
