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

// Memory limit in bytes and open file limit of the node under test.
const (
	MemoryLimit  = 256 << 20
	MaxOpenFiles = 512
)

// StartNode starts a resource-limited node. It enables the authorizer, SASL and delegation tokens
// so that every API is functional.
func StartNode(t testing.TB, options ...cluster.Option) Target {
	t.Helper()
	options = append(options, cluster.NoVerify(), cluster.Set("authorizer.class.name", configdef.StandardAuthorizer),
		cluster.Set("super.users", "User:ANONYMOUS;User:"+validreq.User),
		cluster.Set("sasl.enabled.mechanisms", "PLAIN"),
		cluster.Set(configdef.TokenSecret, "secret"))
	n := cluster.New(t, 1, options...).Node(1)

	users := filepath.Join(filepath.Dir(n.Dir), "users")
	if err := os.WriteFile(users, []byte(validreq.User+":"+validreq.Password+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	saslAddr := fmt.Sprintf("127.0.0.1:%d", n.Ports.Bulk+1)
	listeners := "listeners=PLAINTEXT://" + n.Addr() + ",SASL_PLAINTEXT://" + saslAddr
	n.Args(fmt.Sprintf("--memory=%d", int64(MemoryLimit)), "--"+listeners, "--advertised."+listeners,
		"--set=sasl.plain.users.file="+users)

	n.Start()
	if err := limitFiles(n.Pid(), MaxOpenFiles); err != nil {
		t.Fatal(err)
	}
	n.WaitReady()

	before := mustCountGoroutines(t, n)
	return Target{
		Address: saslAddr, PlaintextAddress: n.Addr(),
		Alive: func() error {
			if !n.Running() {
				return fmt.Errorf("last log lines:\n%s", n.Tail(30))
			}
			return nil
		},
		Memory:          func() (int64, error) { return cluster.AnonymousMemory(n.Pid()) },
		LeakedResources: func(ctx context.Context) (string, error) { return leakedResources(ctx, n, before) },
		Restart: func() {
			n.Stop()
			n.Restart()
		},
		Errors: func() []string { return n.LastLogMatch(regexp.MustCompile(`.*level=ERROR.*`)) },
		Stacks: func() string { return dumpStacks(n) },
	}
}

// mustCountGoroutines returns the node's goroutine count or fails the test.
func mustCountGoroutines(t testing.TB, n *cluster.Node) int {
	t.Helper()
	count, err := countGoroutines(context.Background(), n)
	if err != nil {
		t.Fatal(err)
	}
	return count
}

func countGoroutines(ctx context.Context, n *cluster.Node) (int, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"http://"+n.MetricsAddr()+"/debug/pprof/goroutine?debug=1", nil)
	if err != nil {
		return 0, err
	}

	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	line, err := bufio.NewReader(resp.Body).ReadString('\n')
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(line, "goroutine profile: total ")))
}

// dumpStacks writes a goroutine dump to the node's directory and returns its path, or the error
// text.
func dumpStacks(n *cluster.Node) string {
	file := filepath.Join(n.Dir, "stacks")
	resp, err := http.Get("http://" + n.MetricsAddr() + "/debug/pprof/goroutine?debug=2")
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if err == nil {
		err = os.WriteFile(file, text, 0o600)
	}
	if err != nil {
		return err.Error()
	}
	return file
}

// maxExtraGoroutines is the allowed growth in goroutines for new replicas and background tasks.
const maxExtraGoroutines = 50

// maxHarnessConnections is the number of connections that the test's own client may hold.
const maxHarnessConnections = 1

// leakedResources describes unreleased connections, in-flight counters and goroutines, or returns
// "".
func leakedResources(ctx context.Context, n *cluster.Node, before int) (string, error) {
	m, err := n.Metrics(ctx)
	if err != nil {
		return "", err
	}

	var held []string
	if v := m.Value("troupe_connections"); v > maxHarnessConnections {
		held = append(held, fmt.Sprintf("%g connections", v))
	}

	status, err := n.Status(ctx)
	if err != nil {
		return "", err
	}
	for counter, v := range status.InFlight {
		if v != 0 {
			held = append(held, fmt.Sprintf("%d %s", v, counter))
		}
	}

	now, err := countGoroutines(ctx, n)
	if now > before+maxExtraGoroutines {
		held = append(held, fmt.Sprintf("%d goroutines, %d before", now, before))
	}
	return strings.Join(held, ", "), err
}
