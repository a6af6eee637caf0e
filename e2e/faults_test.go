package e2e

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// suffering is a local cluster as a test in any language has one.
type suffering struct {
	*testing.T
	dir     string   // what it leaves behind is here
	end     func()   // closes the pipe, and waits until it has ended; so does the end of the test
	Brokers []string `json:"brokers"`
	Faults  string   `json:"faults"`
	Nodes   []struct{ HTTP string }
	Secure  struct {
		Bootstrap string `json:"bootstrap_servers"`
		Protocol  string `json:"security_protocol"`
	} `json:"secure"`
}

func suffers(t *testing.T, args ...string) *suffering {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	command := exec.Command(bin, append([]string{"dev", "--ports", "auto", "--print", "json", "--until-stdin-closes"}, args...)...)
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
	s := &suffering{T: t, dir: command.Dir, end: sync.OnceFunc(func() {
		in.Close()
		if err := command.Wait(); err != nil || t.Failed() {
			t.Errorf("it ended: %v\n%s", err, log.String())
		}
	})}
	t.Cleanup(s.end)
	if err := json.NewDecoder(out).Decode(s); err != nil {
		t.Fatal(err)
	}
	return s
}

// post asks for a fault, which has to be answered with a code.
func (s *suffering) post(path string, want int, head ...string) {
	s.Helper()
	r, err := http.NewRequestWithContext(within(s.T, time.Minute), http.MethodPost, s.Faults+path, nil)
	if err != nil {
		s.Fatal(err)
	}
	for i := 0; i < len(head); i += 2 {
		r.Header.Set(head[i], head[i+1])
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		s.Fatal(err)
	}
	defer answer.Body.Close()
	if why, _ := io.ReadAll(answer.Body); answer.StatusCode != want {
		s.Errorf("%s: %s %s, want %d", path, answer.Status, why, want)
	}
}

func (s *suffering) client(opts ...kgo.Opt) *kgo.Client {
	s.Helper()
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.Brokers...))...)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(client.Close)
	return client
}

// produces writes a record and returns how long that took, and how it ended.
func (s *suffering) produces(within time.Duration) (time.Duration, error) {
	s.Helper()
	// else a record that was sent and not answered is tried for ever
	client := s.client(kgo.ProducerLinger(0), kgo.RecordDeliveryTimeout(within), kgo.AllowIdempotentProduceCancellation())
	from := time.Now()
	err := client.ProduceSync(s.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr()
	return time.Since(from), err
}

// What a test can have the nodes of a local cluster suffer over HTTP; no other site can.
func TestLocalClusterSuffers(t *testing.T) {
	const long, late = time.Minute, 200 * time.Millisecond
	s := suffers(t, "--nodes", "1", "--topic", "orders:1", "--as-version", "3.9", "--tls", "--sasl")
	works := func() {
		t.Helper()
		if _, err := s.produces(long); err != nil {
			t.Fatal(err)
		}
	}
	works()
	s.post("/slow?node=1&by="+late.String(), 204)
	if took, err := s.produces(long); err != nil || took < late {
		t.Errorf("it took %s, want %s at least: %v", took, late, err)
	}
	s.post("/slow?node=1&by=0s", 204)
	s.post("/disk?node=1&full=true", 204)
	if _, err := s.produces(2 * time.Second); err == nil {
		t.Error("a full disk takes a record")
	}
	s.post("/disk?node=1&full=false", 204)
	works()
	s.post("/drop?node=all&api=Produce&next=1&what=answer", 204)
	works()
	s.post("/pause?node=1", 204)
	if _, err := s.produces(time.Second); err == nil {
		t.Error("a node that stands still answers")
	}
	s.post("/resume?node=1", 204)
	works()
	s.post("/kill?node=1", 204)
	s.post("/slow?node=1&by=1s", 409)
	s.post("/restart?node=1", 204)
	works()
	for path, want := range map[string]int{"/kill": 400, "/kill?node=2": 400, "/drop?node=1&api=x": 409, "/other?node=1": 404} {
		s.post(path, want)
	}
	s.post("/kill?node=1", 403, "Origin", "https://evil.example")
	s.post("/kill?node=1", 403, "Sec-Fetch-Site", "cross-site")

	all, err := kadm.NewClient(s.client()).ApiVersions(within(t, long))
	if broker := all[1]; err != nil || broker.VersionGuess() != "v3.9" {
		t.Errorf("it says that it is %s: %v", broker.VersionGuess(), err)
	}
	if s.Secure.Protocol != "SASL_SSL" || strings.Contains(s.Secure.Bootstrap, s.Brokers[0]) {
		t.Errorf("%+v", s.Secure)
	}
}
