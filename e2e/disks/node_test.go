//go:build linux

package disks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

// refusal is what a node meets: of its calls of a kind, the one with a number fails.
type refusal struct {
	kind   string // the call, and the file in the node's directory
	number int
	errno  unix.Errno
}

func (r refusal) String() string {
	return strings.NewReplacer(" ", "_", "/", "").Replace(fmt.Sprintf("%s %d %s", r.kind, r.number, unix.ErrnoName(r.errno)))
}

var numbers = regexp.MustCompile(`[0-9]+`)

// met counts a node's calls, and has one fail.
type met struct {
	refusal
	dir    string
	mu     sync.Mutex // guards counts
	counts map[string]int
}

func (m *met) start(cmd *exec.Cmd) error {
	return syscallfault.Start(cmd, func(c syscallfault.Call) unix.Errno {
		file, ours := strings.CutPrefix(c.Path, m.dir)
		if !ours {
			return 0
		}
		kind := c.Name + " " + numbers.ReplaceAllString(file, "N")
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.counts[kind]++; kind == m.kind && m.counts[kind] == m.number {
			return m.errno
		}
		return 0
	})
}

// survives has a node alone meet a refusal while it starts, takes records, stops, and starts again.
// It returns the calls that it made.
func (r refusal) survives(t *testing.T) map[string]int {
	t.Helper()
	c := cluster.New(t, 1, cluster.NoVerify())
	n := c.Nodes[0]
	m := &met{refusal: r, dir: n.Data(), counts: map[string]int{}}
	n.SetStartFunc(m.start)
	var acked []string
	for range 2 {
		n.Start()
		n.ExpectCrash()
		if !ready(n) {
			break
		}
		acked = append(acked, produced(t, c, n, len(acked))...)
		if n.Running() {
			_ = syscall.Kill(n.Pid(), syscall.SIGTERM)
		}
		n.WaitExit(30 * time.Second)
	}
	n.WaitExit(30 * time.Second)
	n.SetStartFunc(nil)
	n.Start()
	n.WaitReady()
	t.Logf("%d records were acknowledged", len(acked))
	there := map[string]bool{}
	if len(acked) > 0 {
		for _, seen := range load.ReadAll(t, c, "refused") {
			there[seen.Value] = true
		}
	}
	for _, value := range acked {
		if !there[value] {
			t.Fatalf("record %s of %d that were acknowledged is gone", value, len(acked))
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.counts)
}

// ready waits until a node is ready; false if it ends.
func ready(n *cluster.Node) bool {
	look := time.NewTicker(5 * time.Millisecond)
	defer look.Stop()
	for begin := time.Now(); n.Running() && time.Since(begin) < time.Minute; <-look.C {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_, err := n.Get(ctx, "/readyz")
		cancel()
		if err == nil {
			return true
		}
	}
	return false
}

// produced sends records one by one, and returns those that were acknowledged.
func produced(t *testing.T, c *cluster.Cluster, n *cluster.Node, from int) (acked []string) {
	t.Helper()
	// who waits for a node that has ended waits for ever otherwise
	cl := c.Client(kgo.DefaultProduceTopic("refused"), kgo.RecordDeliveryTimeout(5*time.Second), kgo.AllowIdempotentProduceCancellation())
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if from == 0 {
		if created, err := c.Admin().CreateTopic(ctx, 1, 1, nil, "refused"); errors.Join(err, created.Err) != nil {
			return nil
		}
	}
	for i := range 60 {
		value := strconv.Itoa(from + i)
		record := kgo.StringRecord(value + strings.Repeat(" ", i%3*3000))
		if err := cl.ProduceSync(ctx, record).FirstErr(); err != nil || !n.Running() {
			return acked
		}
		acked = append(acked, value)
	}
	return acked
}

// TestANodeWhoseCallFails has one system call on its data directory fail, of a node. It ends or
// goes on, and what it acknowledged is there when it is started again. With TROUPE_FAILING=all it
// tries a few of every kind.
func TestANodeWhoseCallFails(t *testing.T) {
	longtest.Require(t)
	all := []refusal{
		{"open /store/N.vlog", 3, unix.EMFILE},
		{"fsync /store/MANIFEST", 1, unix.EIO},
		{"pwrite /store/commit-N.log", 30, unix.EIO},
	}
	if os.Getenv("TROUPE_FAILING") == "all" {
		t.Run("none", func(t *testing.T) { all = refusals(refusal{}.survives(t)) })
	}
	for _, r := range all {
		t.Run(r.String(), func(t *testing.T) { r.survives(t) })
	}
}

// refusals returns a few of every kind of call that a node makes.
func refusals(counts map[string]int) (all []refusal) {
	only := regexp.MustCompile(os.Getenv("TROUPE_FAILING_ONLY"))
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		errno := unix.EIO
		if strings.HasPrefix(kind, "open ") {
			errno = unix.EMFILE
		}
		for number := 1; number <= counts[kind]; number += 1 + number/2 {
			if r := (refusal{kind, number, errno}); only.MatchString(r.String()) {
				all = append(all, r)
			}
		}
	}
	return all
}
