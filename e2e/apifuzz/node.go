package apifuzz

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/apifuzz/validreq"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Memory is what a node that is tried may use, and Descriptors how many files it may have open.
const (
	Memory      = 256 << 20
	Descriptors = 512
)

// Node starts a node with little memory and few descriptors. It has an authorizer, users and
// tokens, so that there is something behind every API.
func Node(t testing.TB) Target {
	t.Helper()
	c := cluster.New(t, 1, cluster.NoVerify(), cluster.Set("authorizer.class.name", configdef.StandardAuthorizer),
		cluster.Set("super.users", "User:ANONYMOUS;User:"+validreq.User), cluster.Set("sasl.enabled.mechanisms", "PLAIN"),
		cluster.Set(configdef.TokenSecret, "secret"))
	n := c.Nodes[0]
	users := filepath.Join(filepath.Dir(n.Dir), "users")
	if err := os.WriteFile(users, []byte(validreq.User+":"+validreq.Password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	door := fmt.Sprintf("127.0.0.1:%d", n.Ports.Bulk+1)
	listeners := "listeners=PLAINTEXT://" + n.Addr() + ",SASL_PLAINTEXT://" + door
	n.Args(fmt.Sprintf("--memory=%d", int64(Memory)), "--"+listeners, "--advertised."+listeners,
		"--set=sasl.plain.users.file="+users)
	n.Start()
	if err := limitFiles(n.Pid(), Descriptors); err != nil {
		t.Fatal(err)
	}
	n.WaitReady()
	before := goroutines(t, n)
	return Target{
		Address: door, Open: n.Addr(),
		Alive: func() error {
			if !n.Running() {
				return fmt.Errorf("its last lines:\n%s", n.Tail(30))
			}
			return nil
		},
		Memory:  func() (int64, error) { return cluster.AnonymousMemory(n.Pid()) },
		Left:    func(ctx context.Context) (string, error) { return left(ctx, n, before) },
		Restart: func() { n.Stop(); n.Restart() },
		Errors:  func() []string { return n.LastLogMatch(regexp.MustCompile(`.*level=ERROR.*`)) },
		Stacks:  func() string { return stacks(n) },
	}
}

// goroutines counts those of a node.
func goroutines(t testing.TB, n *cluster.Node) int {
	t.Helper()
	count, err := countGoroutines(context.Background(), n)
	if err != nil {
		t.Fatal(err)
	}
	return count
}

func countGoroutines(ctx context.Context, n *cluster.Node) (int, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.MetricsAddr()+"/debug/pprof/goroutine?debug=1", nil)
	if err != nil {
		return 0, err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	line, err := bufio.NewReader(answer.Body).ReadString('\n')
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(line, "goroutine profile: total ")))
}

// stacks writes the stacks of a node's goroutines beside its data.
func stacks(n *cluster.Node) string {
	file := filepath.Join(n.Dir, "stacks")
	answer, err := http.Get("http://" + n.MetricsAddr() + "/debug/pprof/goroutine?debug=2")
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		return err.Error()
	}
	return file
}

// spare is how many goroutines more than before are taken for the node's own: topics that were
// created have replicas, and what runs by itself comes and goes.
const spare = 50

// own is how many connections the test's own client may have.
const own = 1

// left tells what a node still holds.
func left(ctx context.Context, n *cluster.Node, before int) (string, error) {
	m, err := n.Metrics(ctx)
	if err != nil {
		return "", err
	}
	var held []string
	if v := m.Value("troupe_connections"); v > own {
		held = append(held, fmt.Sprintf("%g connections", v))
	}
	status, err := n.Status(ctx)
	if err != nil {
		return "", err
	}
	for account, v := range status.InFlight {
		if v != 0 {
			held = append(held, fmt.Sprintf("%d %s", v, account))
		}
	}
	now, err := countGoroutines(ctx, n)
	if now > before+spare {
		held = append(held, fmt.Sprintf("%d goroutines, %d before", now, before))
	}
	return strings.Join(held, ", "), err
}
