//go:build clients && root && linux

package clients

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var debugProducers = flag.Bool("debug-producers", false,
	"write debug logs of the librdkafka and franz-go producers in TestRecoveryMatrix")

// recoveryInterval is the time between the writes of one producer to one partition.
const recoveryInterval = time.Second

// recoveryClient is one running client of the recovery matrix. Producers write to the topic "out",
// and consumers read the topic "in". A transactional producer is replaced after an error.
type recoveryClient struct {
	recoveryRow
	name       string // also the group ID or transactional ID
	partitions []int32
	rack       string

	mu           sync.Mutex
	lastProgress map[int32]time.Time // by partition
	maxGap       time.Duration
	errs         []string
}

// report records progress on a partition, or an error.
func (c *recoveryClient) report(partition int32, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.errs = append(c.errs, err.Error())
		return
	}
	c.maxGap = max(c.maxGap, time.Since(c.lastProgress[partition]))
	c.lastProgress[partition] = time.Now()
}

// currentGap returns the time since the client last made progress on all of its partitions.
func (c *recoveryClient) currentGap() (gap time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.partitions {
		gap = max(gap, time.Since(c.lastProgress[p]))
	}
	return gap
}

// takeResults returns and resets the longest completed gap and the errors.
func (c *recoveryClient) takeResults() (maxGap time.Duration, errs []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maxGap, errs, c.maxGap, c.errs = c.maxGap, c.errs, 0, nil
	return maxGap, errs
}

// startRecoveryDriver runs clients in one process until the test ends. Each has an argument
// "name:action:partitions:rack". The process prints "name partition" for progress and "name message"
// for an error, and exits when its input is closed.
func startRecoveryDriver(t *testing.T, cmd *exec.Cmd, logFile string, clients []*recoveryClient) {
	t.Helper()
	byName := map[string]*recoveryClient{}
	for _, c := range clients {
		byName[c.name] = c
		partitions := strings.Trim(fmt.Sprint(c.partitions), "[]")
		cmd.Args = append(cmd.Args, strings.Join([]string{c.name, c.role.action, partitions, c.rack}, ":"))
	}

	startDriver(t, cmd, logFile, func(name, result string) {
		partition, err := strconv.Atoi(result)
		if err != nil {
			err = errors.New(result)
		}
		if c := byName[name]; c != nil {
			c.report(int32(partition), err)
		}
	})
}

// startDriver runs a process with several clients until the test ends, and returns its input. It
// calls report for each output line "name result". The test fails if the process fails.
func startDriver(t *testing.T, cmd *exec.Cmd, logFile string, report func(name, result string)) io.Writer {
	t.Helper()

	log, logErr := os.Create(logFile)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	cmd.Stderr = log
	if err := errors.Join(logErr, inErr, outErr, cmd.Start(), log.Close()); err != nil {
		t.Fatal(err)
	}

	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			name, result, _ := strings.Cut(lines.Text(), " ")
			report(name, result)
		}
	}()
	t.Cleanup(func() {
		if err := errors.Join(in.Close(), cmd.Wait()); err != nil {
			t.Errorf("%s: %v; see %s", cmd.Path, err, logFile)
		}
	})
	return in
}

// franzLogger returns the logger option of c. With -debug-producers, a producer logs to a file in dir.
func (c *recoveryClient) franzLogger(t *testing.T, dir string) kgo.Opt {
	if !*debugProducers || c.role.action == "consume" {
		return kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelNone, nil))
	}
	log, err := os.Create(filepath.Join(dir, c.name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	timestamp := func() string { return time.Now().Format("15:04:05.000 ") }
	return kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelDebug, timestamp))
}

// startFranz runs c with franz-go until the test ends.
func (c *recoveryClient) startFranz(t *testing.T, opts ...kgo.Opt) {
	ctx, step := t.Context(), c.produce
	opts = append(opts, kgo.WithContext(ctx), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	switch c.role.action {
	case "transact":
		step, opts = c.transact, append(opts, kgo.TransactionalID(c.name))
	case "consume":
		step, opts = c.consume, append(opts, kgo.ConsumerGroup(c.name), kgo.ConsumeTopics("in"), kgo.Rack(c.rack))
	}
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		for ctx.Err() == nil {
			client, err := kgo.NewClient(opts...)
			if err != nil {
				t.Error(err)
				return
			}
			closeClient := sync.OnceFunc(client.Close)
			context.AfterFunc(ctx, closeClient) // also fails the records in flight
			for err == nil && ctx.Err() == nil {
				err = step(ctx, client)
			}
			c.report(0, errors.Join(err, ctx.Err()))
			closeClient()
		}
	})
}

// pace waits for the interval or until ctx is done.
func pace(ctx context.Context, interval time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(interval):
	}
}

func (c *recoveryClient) produce(ctx context.Context, client *kgo.Client) error {
	pace(ctx, recoveryInterval)
	for _, p := range c.partitions {
		client.Produce(ctx, &kgo.Record{Partition: p}, func(_ *kgo.Record, err error) { c.report(p, err) })
	}
	return nil
}

func (c *recoveryClient) transact(ctx context.Context, client *kgo.Client) error {
	pace(ctx, recoveryInterval)
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	var records []*kgo.Record
	for _, p := range c.partitions {
		records = append(records, &kgo.Record{Partition: p})
	}
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	for _, p := range c.partitions {
		c.report(p, nil)
	}
	return nil
}

func (c *recoveryClient) consume(ctx context.Context, client *kgo.Client) error {
	fetches := client.PollFetches(ctx)
	fetches.EachError(func(_ string, p int32, err error) { c.report(p, err) })
	fetches.EachRecord(func(r *kgo.Record) { c.report(r.Partition, nil) })
	return nil
}
