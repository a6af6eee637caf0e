package console

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// meteredPage is a rendered page with its memory usage.
type meteredPage struct {
	text           string
	peakCharged    int64
	totalAllocated uint64 // includes garbage and the broker
}

func startConsole(t *testing.T, b *fakeBroker) *Console {
	b.start(t)
	c := New(Options{Node: fakeNode{}, Brokers: []string{b.address.String()}, PageTimeout: 5 * time.Minute})
	t.Cleanup(c.Close)
	return c
}

func getMeteredPage(t *testing.T, c *Console, path string) (page meteredPage) {
	budget := reqmem.NewBudget(1<<30, func(_ fairshare.Tenant, _, used int64) {
		page.peakCharged = max(page.peakCharged, used)
	})
	ctx, closeAccount := budget.Open(t.Context(), fairshare.Tenant{})

	var before, after runtime.MemStats
	w := httptest.NewRecorder()
	runtime.ReadMemStats(&before)
	c.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, Path+path, nil))
	runtime.ReadMemStats(&after)
	closeAccount()

	page.text = html.UnescapeString(w.Body.String())
	page.totalAllocated = after.TotalAlloc - before.TotalAlloc
	return page
}

func partitionNumbers(n int32) (all []int32) {
	for p := range n {
		all = append(all, p)
	}
	return all
}

func classicAssignment(topic string, partitions int32) []byte {
	assignment := kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: partitionNumbers(partitions)}},
	}
	return assignment.AppendTo(nil)
}

func consumerGroupWithAssignment(name string, partitions int32) *kmsg.ConsumerGroupDescribeResponseGroup {
	member := kmsg.ConsumerGroupDescribeResponseGroupMember{}
	member.Assignment.TopicPartitions = []kmsg.AssignmentTopicPartition{
		{Topic: "orders", Partitions: partitionNumbers(partitions)},
	}
	return &kmsg.ConsumerGroupDescribeResponseGroup{
		Group: name, Members: []kmsg.ConsumerGroupDescribeResponseGroupMember{member},
	}
}

// streamsGroupWithTasks returns a group whose member has n tasks, each of which reads n topics.
func streamsGroupWithTasks(name string, n int32) *kmsg.StreamsGroupDescribeResponseGroup {
	var subtopology kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology
	for i := range n {
		subtopology.SourceTopics = append(subtopology.SourceTopics, fmt.Sprint("source-", i))
	}

	var member kmsg.StreamsGroupDescribeResponseGroupMember
	member.Assignment.ActiveTasks = []kmsg.TaskIDs{{Partitions: partitionNumbers(n)}}
	return &kmsg.StreamsGroupDescribeResponseGroup{
		Group: name,
		Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{
			Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{subtopology},
		},
		Members: []kmsg.StreamsGroupDescribeResponseGroupMember{member},
	}
}

func TestOversizedGroupDoesNotAffectOtherGroups(t *testing.T) {
	hostileGroups := map[string]fakeGroup{
		"large classic assignment":  {assignment: classicAssignment("orders", 1_000_000)},
		"small classic assignment":  {assignment: classicAssignment("orders", 200_000)},
		"classic subscription":      {subscription: make([]byte, 2<<20)},
		"large consumer assignment": {consumer: consumerGroupWithAssignment("hostile", 1_100_000)},
		"small consumer assignment": {consumer: consumerGroupWithAssignment("hostile", 200_000)},
		"streams tasks":             {streams: streamsGroupWithTasks("hostile", 3000)},
		"committed offsets":         {topic: "orders", extraOffsets: 90_000},
	}
	for name, hostile := range hostileGroups {
		t.Run(name, func(t *testing.T) {
			c := startConsole(t, &fakeBroker{
				topics: map[string]int32{"orders": 1},
				groups: map[string]fakeGroup{"hostile": hostile, "shipping": {topic: "orders"}},
			})

			for _, path := range []string{"groups", "topics/orders"} {
				page := getMeteredPage(t, c, path)

				if want := `group "hostile": ` + tooLargeText; !strings.Contains(page.text, want) {
					t.Errorf("%s lacks the warning %q: %s", path, want, page.text)
				}
				if want := `<td class="n">1<td class="n">700`; !strings.Contains(page.text, want) {
					t.Errorf("%s lacks the members and lag of the other group, %q: %s", path, want, page.text)
				}

				// The group is read twice: in its batch and alone.
				if got, want := page.totalAllocated, uint64(3*minPageMemoryBytes); got > want {
					t.Errorf("%s allocated %d bytes, want at most %d", path, got, want)
				}
			}
		})
	}
}

func TestOversizedResponseIsReportedOnEveryPage(t *testing.T) {
	tests := []struct {
		path string
		api  kmsg.Key
	}{
		{path: "topics", api: kmsg.Metadata},
		{path: "topics/orders", api: kmsg.ListOffsets},
		{path: "topics/orders", api: kmsg.DescribeConfigs},
		{path: "topics/orders", api: kmsg.DescribeLogDirs},
		{path: "topics/orders/0", api: kmsg.DescribeProducers},
		{path: "groups", api: kmsg.ListGroups},
		{path: "group?name=shipping", api: kmsg.DescribeGroups},
		{path: "group?name=shipping", api: kmsg.OffsetFetch},
		{path: "transactions", api: kmsg.ListTransactions},
		{path: "access", api: kmsg.DescribeACLs},
		{path: "quotas", api: kmsg.DescribeClientQuotas},
	}
	for _, test := range tests {
		t.Run(test.api.Name(), func(t *testing.T) {
			c := startConsole(t, &fakeBroker{
				topics:   map[string]int32{"orders": 1},
				groups:   map[string]fakeGroup{"shipping": {topic: "orders"}},
				inflated: &test.api,
			})

			page := getMeteredPage(t, c, test.path)

			if !strings.Contains(page.text, tooLargeText) {
				t.Errorf("%s lacks %q: %s", test.path, tooLargeText, page.text)
			}
		})
	}
}

func TestLargeClusterFitsPageMemory(t *testing.T) {
	longtest.Require(t)

	const partitions = 10_000
	b := &fakeBroker{topics: map[string]int32{"small": 10, "wide": partitions}, groups: map[string]fakeGroup{}}
	for i := range 1000 {
		g := fakeGroup{topic: "small", assignment: classicAssignment("small", 10)}
		if i < 4 { // together, these groups exceed the limit
			g = fakeGroup{topic: "wide", assignment: classicAssignment("wide", partitions)}
		}
		b.groups[fmt.Sprintf("group-%03d", i)] = g
	}
	c := startConsole(t, b)

	tests := []struct{ path, want string }{
		{path: "topics", want: formatCount(1000 * partitions)},
		{path: "topics/wide", want: formatCount(1000 * partitions)},
		{path: "groups", want: formatCount(700 * partitions)},
		{path: "group?name=group-000", want: formatCount(700 * partitions)},
	}
	for _, test := range tests {
		page := getMeteredPage(t, c, test.path)

		if strings.Contains(page.text, tooLargeText) {
			t.Errorf("%s exceeds the memory limit", test.path)
		}
		if !strings.Contains(page.text, test.want) {
			t.Errorf("%s lacks %q: %s", test.path, test.want, page.text)
		}
		if got, want := page.peakCharged, int64(500*partitions); got < want {
			t.Errorf("%s was charged %d bytes, want at least %d", test.path, got, want)
		}
		t.Logf("%s: charged %d MiB, allocated %d MiB", test.path, page.peakCharged>>20, page.totalAllocated>>20)
	}
}

func TestResponseBudgetLimitsTotalUntilReleased(t *testing.T) {
	memory := reqmem.NewBudget(1<<20, nil)
	ctx, closeAccount := memory.Open(t.Context(), fairshare.Tenant{})
	defer closeAccount()
	b := &responseBudget{account: ctx, maxWait: time.Minute, limit: 100}

	if err := errors.Join(b.reserve(10), b.reserve(60)); err != nil {
		t.Fatal(err)
	}
	if got, want := b.reserve(60), adminclient.ErrTooLarge; !errors.Is(got, want) {
		t.Errorf("reservation above the limit: got %v, want %v", got, want)
	}

	b.releaseTo(10)

	if err := b.reserve(90); err != nil {
		t.Errorf("reservation after a release: %v", err)
	}
	if got, want := memory.Used(), int64(100); got != want {
		t.Errorf("got %d bytes of request memory, want %d", got, want)
	}
}

// scriptedConn discards requests and returns prepared responses.
type scriptedConn struct {
	net.Conn
	responses bytes.Buffer
}

func (c *scriptedConn) Read(p []byte) (int, error)  { return c.responses.Read(p) }
func (c *scriptedConn) Write(p []byte) (int, error) { return len(p), nil }

func TestMeteredConnChargesOnlyLatestFetch(t *testing.T) {
	memory := reqmem.NewBudget(1<<20, nil)
	ctx, closeAccount := memory.Open(t.Context(), fairshare.Tenant{})
	defer closeAccount()

	broker := &scriptedConn{}
	budget := &responseBudget{account: ctx, limit: 100}
	conn := &meteredConn{Conn: broker, currentBudget: func() *responseBudget { return budget }}
	request := binary.BigEndian.AppendUint16(make([]byte, 4), uint16(kmsg.Fetch))

	for _, size := range []uint32{5000, 300} {
		response := append(binary.BigEndian.AppendUint32(nil, size), make([]byte, size)...)
		broker.responses.Write(response)

		_, writeErr := conn.Write(request)
		_, readErr := io.ReadFull(conn, response)
		if err := errors.Join(writeErr, readErr); err != nil {
			t.Fatal(err)
		}

		if got, want := memory.Used(), int64(size); got != want {
			t.Errorf("got %d bytes of request memory, want %d", got, want)
		}
	}
}
