package e2e

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// devCluster controls a `troupe dev` process through its language-independent interfaces.
type devCluster struct {
	*testing.T
	dir     string   // working and temporary directory of the process
	stop    func()   // closes standard input and waits for exit; also runs during cleanup
	Brokers []string `json:"brokers"`
	Faults  string   `json:"faults"`
	Token   string   `json:"faults_token"`
	Nodes   []struct{ HTTP string }
	Secure  struct {
		Bootstrap string `json:"bootstrap_servers"`
		Protocol  string `json:"security_protocol"`
		User      string `json:"user"`
		Password  string `json:"password"`
	} `json:"secure"`
}

func startDevCluster(t *testing.T, args ...string) *devCluster {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	return startDevClusterWith(t, bin, args...)
}

func startDevClusterWith(t *testing.T, bin string, args ...string) *devCluster {
	t.Helper()
	command := exec.Command(bin,
		append([]string{"dev", "--ports", "auto", "--print", "json", "--until-stdin-closes"}, args...)...)
	command.Dir = t.TempDir()
	command.Env = append(os.Environ(), "TMPDIR="+command.Dir)
	var log bytes.Buffer
	command.Stderr = &log

	in, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}

	s := &devCluster{T: t, dir: command.Dir, stop: sync.OnceFunc(func() {
		in.Close()
		if err := command.Wait(); err != nil || t.Failed() {
			t.Errorf("troupe dev exited: %v\n%s", err, log.String())
		}
	})}
	t.Cleanup(s.stop)
	if err := json.NewDecoder(out).Decode(s); err != nil {
		t.Fatal(err)
	}
	return s
}

// post calls the fault API and checks the status code. headers alternates between names and values.
func (c *devCluster) post(path string, want int, headers ...string) {
	c.Helper()
	r, err := http.NewRequestWithContext(polltest.Context(c.T), http.MethodPost, c.Faults+path, nil)
	if err != nil {
		c.Fatal(err)
	}
	if c.Token != "" {
		r.Header.Set("Authorization", "Bearer "+c.Token)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		c.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); resp.StatusCode != want {
		c.Errorf("POST %s: got %s %s, want %d", path, resp.Status, body, want)
	}
}

func (c *devCluster) client(opts ...kgo.Opt) *kgo.Client {
	c.Helper()
	if c.Secure.Protocol == "SASL_SSL" {
		opts = append(opts, kgo.DialTLSConfig(&tls.Config{InsecureSkipVerify: true}),
			kgo.SASL(scram.Auth{User: c.Secure.User, Pass: c.Secure.Password}.AsSha512Mechanism()))
	}
	return clienttest.New(c.T, c.Brokers, opts...)
}

// produceOne produces a record and returns the latency and the error.
func (c *devCluster) produceOne(timeout time.Duration) (time.Duration, error) {
	c.Helper()
	// Without cancellation, an in-flight record is retried indefinitely.
	client := c.client(kgo.ProducerLinger(0), kgo.RecordDeliveryTimeout(timeout),
		kgo.AllowIdempotentProduceCancellation())
	from := time.Now()
	err := client.ProduceSync(c.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr()
	return time.Since(from), err
}

// The HTTP fault API injects node faults and rejects unauthenticated and cross-site requests.
func TestLocalClusterFaultInjection(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	const delay = 200 * time.Millisecond
	s := startDevCluster(t, "--nodes", "1", "--topic", "orders:1", "--as-version", "3.9", "--tls", "--sasl")
	mustProduce := func() {
		t.Helper()
		if _, err := s.produceOne(polltest.HangTimeout); err != nil {
			t.Fatalf("produce: %v", err)
		}
	}

	// Both addresses of the fault API require the token.
	for _, url := range []string{s.Faults, s.Nodes[0].HTTP + "/dev"} {
		anonymous := &devCluster{T: t, Faults: url}
		anonymous.post("/disk?node=1&full=true", 401)
		anonymous.post("/disk?node=1&full=true", 401, "Authorization", "Bearer "+s.Secure.Password)
	}
	mustProduce()

	// A slow node delays the acknowledgement.
	s.post("/slow?node=1&by="+delay.String(), 204)
	took, err := s.produceOne(polltest.HangTimeout)
	if err != nil {
		t.Errorf("produce to a slow node: %v", err)
	}
	if took < delay {
		t.Errorf("produce to a slow node took %s, want at least %s", took, delay)
	}
	s.post("/slow?node=1&by=0s", 204)

	s.post("/disk?node=1&full=true", 204)
	if _, err := s.produceOne(2 * time.Second); err == nil {
		t.Error("produce succeeded on a full disk")
	}
	s.post("/disk?node=1&full=false", 204)
	mustProduce()

	// The client retries after a dropped response.
	s.post("/drop?node=all&api=Produce&next=1&what=response", 204)
	mustProduce()

	s.post("/pause?node=1", 204)
	if _, err := s.produceOne(time.Second); err == nil {
		t.Error("produce succeeded on a paused node")
	}
	s.post("/resume?node=1", 204)
	mustProduce()

	// A killed node accepts no fault until it restarts.
	s.post("/kill?node=1", 204)
	s.post("/slow?node=1&by=1s", 409)
	s.post("/restart?node=1", 204)
	mustProduce()

	// Invalid and cross-site requests are rejected.
	for path, want := range map[string]int{
		"/kill": 400, "/kill?node=2": 400, "/drop?node=1&api=x": 409, "/other?node=1": 404,
	} {
		s.post(path, want)
	}
	s.post("/kill?node=1", 403, "Origin", "https://evil.example")
	s.post("/kill?node=1", 403, "Sec-Fetch-Site", "cross-site")

	// The cluster follows the command line.
	all, err := kadm.NewClient(s.client()).ApiVersions(polltest.Context(t))
	if err != nil {
		t.Fatalf("request the API versions: %v", err)
	}
	broker := all[1]
	checkEqual(t, "Kafka version", broker.VersionGuess(), "v3.9")
	checkEqual(t, "security protocol", s.Secure.Protocol, "SASL_SSL")
	checkEqual(t, "secure bootstrap address", s.Secure.Bootstrap, s.Brokers[0])
}

// A cluster that would reject all writes fails to start instead of reporting readiness.
func TestDevFailsBelowDiskReserve(t *testing.T) {
	t.Parallel()

	p := startProcess(t, t.TempDir(), "dev", "--nodes", "1", "--sasl", "--ports", "auto",
		"--set", "disk.free.min.bytes=1000000000000000000")

	p.waitExit(1)
	p.waitOutput("node 1 rejects writes")
	p.waitOutput("--set disk.free.min.bytes=")
}
