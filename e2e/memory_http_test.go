package e2e

import (
	"bufio"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/actors/web/registryapi"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	httpMemoryLimit = 512 << 20
	httpPassword    = "a-password-for-tests"
)

// An authorized principal sends requests that expand greatly to every route of the production route
// tables. The node stays within its memory limit and serves another principal throughout. With
// E2E_LONG, each route also receives 100 concurrent requests whose responses are not read.
func TestMemoryWithHostileHTTPRequests(t *testing.T) {
	longtest.Require(t)

	s := startHTTPSite(t)
	s.storeFixtures()

	for i, route := range s.routes() {
		requests := s.hostileRequests(route)
		s.withinMemoryLimit(route.pattern, func() {
			if !s.reachesHandler(route, requests) {
				t.Errorf("%s: no request reached the handler; extend hostileRequests", route.pattern)
			}

			if s.fullSize {
				defer s.stall(route.address, slices.Repeat(requests, 100/len(requests)))()
				s.checkBystander()
			} else if i%20 == 0 {
				defer s.stall(route.address, requests)()
				s.checkBystander()
			}
		})
	}

	s.withinMemoryLimit("incomplete headers", func() {
		head := "GET / HTTP/1.1\r\n" + numbered(12_000, "%x:\n")
		defer s.stall(s.admin, slices.Repeat([]string{head}, 490))()
		defer s.stall(s.registry, slices.Repeat([]string{head}, 490))()
		s.checkBystander()
	})

	s.cluster.Node(1).Kill() // Redrive jobs are still running, so the node would not become idle.
}

// httpSite is a node with the users "hostile" and "bystander". Both have all permissions, but not
// the reserves of a super user.
type httpSite struct {
	t                     *testing.T
	cluster               *cluster.Cluster
	admin, registry, sasl string // host:port

	fullSize  bool
	fixtures  []fixture
	csrfToken string // of the hostile user
	checks    int    // calls of checkBystander
}

func startHTTPSite(t *testing.T) *httpSite {
	if _, err := cluster.AnonymousMemory(os.Getpid()); err != nil {
		t.Skipf("process memory statistics are unavailable: %v", err)
	}

	users := filepath.Join(t.TempDir(), "users")
	c := newCluster(t, 1, cluster.NoVerify(), cluster.Set("sasl.scram.bootstrap.users.file", users),
		cluster.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		cluster.Set("allow.everyone.if.no.acl.found", "true"), cluster.Set("super.users", "User:ANONYMOUS"))
	skipUnlessTroupe(t, c)

	n := c.Node(1)
	s := &httpSite{
		t: t, cluster: c, admin: n.MetricsAddr(), sasl: n.TLSAddr(),
		registry: fmt.Sprint("127.0.0.1:", cluster.FreeRange(t, 1)), fullSize: os.Getenv("E2E_LONG") != "",
	}
	s.check(os.WriteFile(users, []byte("hostile:"+httpPassword+"\nbystander:"+httpPassword+"\n"), 0o600))
	listeners := "PLAINTEXT://" + n.Addr() + ",SASL_PLAINTEXT://" + s.sasl
	n.Args(fmt.Sprint("--memory=", httpMemoryLimit), "--schema.registry.listen="+s.registry,
		"--listeners="+listeners, "--advertised.listeners="+listeners)
	n.Restart()
	c.CreateTopic("bystander", 1, 1)

	// The console's forms require a CSRF token.
	polltest.Eventually(t, "the hostile user logs in", func(context.Context) error {
		status, page := s.send(s.admin, rawRequest("hostile", "GET /console/new-topic", ""))
		if status != http.StatusOK {
			return fmt.Errorf("got status %d, want 200: %s", status, page)
		}
		token := regexp.MustCompile(`name="token" value="(\w+)"`).FindStringSubmatch(page)
		if token == nil {
			return fmt.Errorf("got a page without a CSRF token: %s", page)
		}
		s.csrfToken = token[1]
		return nil
	})
	return s
}

func (s *httpSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// numbered concatenates format for the numbers below n.
func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

// fixture is a topic, a subject and a group with the same name. The topic is also the group's
// dead-letter topic.
type fixture struct {
	name string
	ID   uint32
	GUID string
}

func registrationBody(kind, schema string) string {
	body, _ := json.Marshal(map[string]string{"schemaType": kind, "schema": schema})
	return string(body)
}

// storeFixtures stores records and schemas that expand when they are decompressed, decoded,
// indented or escaped.
func (s *httpSite) storeFixtures() {
	batchRecords := 2000
	if s.fullSize {
		batchRecords = 50_000
	}
	longName := strings.Repeat("n", 250)
	nested := func(depth int) string {
		return strings.Repeat("[", depth) + strings.Repeat("0,", 20_000) + "0" + strings.Repeat("]", depth)
	}

	ctx := polltest.Context(s.t)
	producer := s.cluster.Client(kgo.ProducerBatchMaxBytes(16*mib), kgo.ManualFlushing(),
		kgo.MaxBufferedRecords(1<<20), kgo.ProducerBatchCompression(kgo.ZstdCompression()))

	for _, f := range []struct {
		name, kind, schema, value string
		hasID                     bool
		records, headers          int
	}{
		{
			name: "dlq.indent", kind: "AVRO", schema: `{"type":"int","x":` + nested(40) + "}",
			value: `["` + strings.Repeat("]", 9000) + `",` + nested(9000) + "]", records: 3,
		},
		{
			name: "dlq.escape", kind: "JSON", schema: `{"title":"` + strings.Repeat("'", 400_000) + `"}`,
			value: strings.Repeat("'\x01", 4*mib), records: 1,
		},
		{name: "dlq.headers", kind: "AVRO", schema: `"int"`, records: batchRecords, headers: 100},
		{
			name: "dlq.avro", kind: "AVRO", schema: `{"type":"array","items":{"type":"record","name":"R",` +
				`"fields":[{"name":"` + longName + `","type":"null"}]}}`,
			value: string(binary.AppendVarint(nil, 50_000)) + "\x00", hasID: true, records: 3,
		},
		{
			name: "dlq.protobuf", kind: "PROTOBUF",
			schema: `syntax="proto3";message M{repeated M m=1;int32 ` + longName + "=2;}",
			value:  "\x00" + strings.Repeat("\x0a\x02\x10\x01", 50_000), hasID: true, records: 3,
		},
	} {
		stored := fixture{name: f.name}
		for _, subject := range []string{f.name, f.name + "-value"} {
			response := s.require(s.registry, "hostile", "POST /subjects/"+subject+"/versions",
				registrationBody(f.kind, f.schema))
			s.check(json.Unmarshal([]byte(response), &stored))
		}
		s.fixtures = append(s.fixtures, stored)
		s.require(s.registry, "hostile", "PUT /mode/"+f.name, `{"mode":"READWRITE"}`)
		s.require(s.registry, "hostile", "PUT /config/"+f.name,
			`{"defaultMetadata":{"properties":{`+numbered(10_000, `"%x":"",`)+`"":""}}}`)

		s.cluster.CreateTopicWithConfig(f.name, 1, 1,
			map[string]*string{"errors.deadletterqueue.group.enable": new("true")})
		value, headers := []byte(f.value), make([]kgo.RecordHeader, f.headers)
		if f.hasID {
			value = append(binary.BigEndian.AppendUint32([]byte{0}, stored.ID), value...)
		}

		result := kgo.AbortingFirstErrPromise(producer)
		for range f.records {
			producer.Produce(ctx, &kgo.Record{Topic: f.name, Value: value, Headers: headers}, result.Promise())
		}
		s.check(producer.Flush(ctx))
		s.check(result.Err())

		s.createGroup(ctx, producer, f.name)
	}
}

func (s *httpSite) createGroup(ctx context.Context, client *kgo.Client, name string) {
	polltest.Eventually(s.t, "offsets are committed", func(ctx context.Context) error {
		return s.cluster.Admin().CommitAllOffsets(ctx, name, kadm.OffsetsList{{Topic: name}}.Offsets())
	})

	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "errors.deadletterqueue.topic.name", Value: &name},
		},
	}}}
	response, err := request.RequestWith(ctx, client)
	s.check(err)
	if code := response.Resources[0].ErrorCode; code != 0 {
		s.t.Fatalf("set the dead-letter topic of %s: got error code %d, want 0", name, code)
	}
}

type httpRoute struct{ address, pattern string }

// routes returns all routes. Those that can change the fixtures come last.
func (s *httpSite) routes() (all []httpRoute) {
	for _, pattern := range slices.Concat(httpapi.Routes(), console.Routes()) {
		all = append(all, httpRoute{s.admin, pattern})
	}
	for _, pattern := range registryapi.Routes() {
		all = append(all, httpRoute{s.registry, pattern})
	}

	rank := func(r httpRoute) int {
		return slices.Index([]string{"GET", "POST", "PUT", "DELETE"}, strings.Fields(r.pattern)[0])
	}
	slices.SortFunc(all, func(a, b httpRoute) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(b.pattern, a.pattern)) })
	return all
}

var wildcard = regexp.MustCompile(`\*|\{.*?\}`)

// target returns the method and a URL of the route that select f.
func (r httpRoute) target(f fixture) string {
	path := strings.NewReplacer("{$}", "", "{partition}", "0", "{offset}", "0", "{part}", "value", "{node}", "1",
		"pprof/{name}", "pprof/goroutine", "ids/*", fmt.Sprint("ids/", f.ID), "guids/*", "guids/"+f.GUID,
		"versions/*", "versions/1").Replace(r.pattern)

	query := "?partition=0&format=resolved&verbose=true&name=*&topic=*"
	if strings.Contains(path, "pprof") {
		query += "&debug=2"
	}
	if strings.HasSuffix(path, "pprof/profile") || strings.HasSuffix(path, "pprof/trace") {
		query += "&seconds=0.01"
	}
	return wildcard.ReplaceAllString(path+query, f.name)
}

// hostileRequests returns a small request for each fixture, and requests with expanding input.
func (s *httpSite) hostileRequests(r httpRoute) (requests []string) {
	objects := func(n int) string { return "[" + strings.Repeat("{},", n) + "{}]" }

	// Each API has its own body format.
	var small string
	var bodies []string
	switch {
	case strings.HasPrefix(r.pattern, "GET "), strings.HasPrefix(r.pattern, "DELETE "):
	case r.address == s.registry:
		small = registrationBody("AVRO", `"long"`)
		bodies = []string{
			`{"references":` + objects(600_000) + "}",
			`{"schema":"\"int\"","ruleSet":{"domainRules":` + objects(24_000) + "}}",
			registrationBody("JSON", `{"allOf":`+objects(30_000)+"}"),
			registrationBody("PROTOBUF", "message "+strings.Repeat("M", 100_000)+"{"+
				numbered(10_000, "optional int32 f%[1]d=2%04[1]d;")+"}"),
		}
	case strings.Contains(r.pattern, console.Path):
		small = "token=" + s.csrfToken + "&value=[]&schema=" + url.QueryEscape(objects(1000))
		quotes := strings.Repeat("'", 300_000)
		bodies = []string{
			"token=other", // Logout responds to a valid token with 401.
			small + numbered(9000, "&%x"),
			"token=" + s.csrfToken + "&schema=" + quotes + "&value=" + quotes + "&settings=" + quotes,
		}
	default:
		bodies = []string{numbered(9000, "%x&"), `{"topics":` + objects(20_000) + "}"}
	}

	fixtures := s.fixtures
	if !s.fullSize && !wildcard.MatchString(r.pattern) {
		fixtures = fixtures[:1]
	}
	for _, f := range fixtures {
		requests = append(requests, rawRequest("hostile", r.target(f), small))
	}

	target := r.target(s.fixtures[0])
	for _, body := range bodies {
		requests = append(requests, rawRequest("hostile", target, body))
	}
	return append(requests, rawRequest("hostile", target+"&find=absent"+numbered(9000, "&%x"), small))
}

// rawRequest returns the text of a request. target is a method and a URL.
func rawRequest(user, target, body string) string {
	contentType := "x-www-form-urlencoded"
	if strings.HasPrefix(body, "{") {
		contentType = "json"
	}
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Basic %s\r\n"+
		"Content-Type: application/%s\r\nContent-Length: %d\r\n\r\n%s",
		target, base64.StdEncoding.EncodeToString([]byte(user+":"+httpPassword)), contentType, len(body), body)
}

// dial sends request in the background, because the node may not read all of it.
func (s *httpSite) dial(address, request string) net.Conn {
	conn, err := net.DialTimeout("tcp", address, polltest.HangTimeout)
	s.check(err)
	s.check(conn.SetDeadline(polltest.Deadline()))
	go func() { _, _ = io.WriteString(conn, request) }()
	return conn
}

// send returns the response to request. The status is 0 if the connection fails.
func (s *httpSite) send(address, request string) (status int, body string) {
	conn := s.dial(address, request)
	defer conn.Close()

	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, err.Error()
	}
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(text)
}

// require returns the response body of a request that must succeed.
func (s *httpSite) require(address, user, target, body string) string {
	s.t.Helper()
	status, text := s.send(address, rawRequest(user, target, body))
	if status != http.StatusOK {
		s.t.Fatalf("%s as %s: got status %d, want 200: %.3000s", target, user, status, text)
	}
	return text
}

// reachesHandler sends the requests sequentially, and reports whether any passed authentication,
// authorization and the CSRF check.
func (s *httpSite) reachesHandler(r httpRoute, requests []string) bool {
	var statuses []int
	for _, request := range requests {
		polltest.Eventually(s.t, "the rate limit admits "+r.pattern, func(context.Context) error {
			status, text := s.send(r.address, request)
			if status == http.StatusTooManyRequests {
				return errors.New(text)
			}
			statuses = append(statuses, status)
			return nil
		})
	}
	s.t.Logf("%s: statuses %v", r.pattern, statuses)

	rejected := []int{0, http.StatusUnauthorized, http.StatusForbidden, http.StatusMethodNotAllowed}
	return slices.ContainsFunc(statuses, func(status int) bool { return !slices.Contains(rejected, status) })
}

// stall sends each request on its own connection and reads no response.
func (s *httpSite) stall(address string, requests []string) (disconnect func()) {
	var conns []net.Conn
	for _, request := range requests {
		conns = append(conns, s.dial(address, request))
	}
	return func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
}

// checkBystander probes the node, logs in, registers a new schema and produces a record.
func (s *httpSite) checkBystander() {
	s.checks++
	for _, path := range []string{"/healthz", "/readyz", "/metrics", "/console/topics/bystander/messages"} {
		s.require(s.admin, "bystander", "GET "+path, "")
	}

	s.require(s.registry, "bystander", fmt.Sprintf("POST /subjects/bystander%d/versions", s.checks),
		registrationBody("AVRO", fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, s.checks)))

	client, err := kgo.NewClient(append(clienttest.Options(s.sasl), kgo.DisableClientMetrics(),
		kgo.SASL(scram.Auth{User: "bystander", Pass: httpPassword}.AsSha512Mechanism()))...)
	s.check(err)
	defer client.Close()
	produce(s.t, client, &kgo.Record{Topic: "bystander", Value: []byte("v")})
}

// withinMemoryLimit stops the test if the node exceeds its memory limit during attack.
func (s *httpSite) withinMemoryLimit(name string, attack func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var peak int64
	var sampling sync.WaitGroup
	sampling.Go(func() { peak = peakMemory(ctx, s.cluster.Node(1).Pid()) })

	attack()
	cancel()
	sampling.Wait()

	s.t.Logf("%s: peak memory %d MiB", name, peak/mib)
	if peak > httpMemoryLimit {
		s.t.Fatalf("%s: the node used %d MiB, want at most %d MiB", name, peak/mib, httpMemoryLimit/mib)
	}
}
