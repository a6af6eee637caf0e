package compare

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

//go:embed Transact.java
var transactSource []byte

// javaTransactionWorkload is transactionWorkload with the default Java producer, whose retry
// backoff is shorter than franz-go's.
func javaTransactionWorkload(producers, records int) workload {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		dir, err := os.MkdirTemp(b.Dir, "transact")
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(dir)
		program := filepath.Join(dir, "Transact.java")
		if err := os.WriteFile(program, transactSource, 0o600); err != nil {
			return nil, err
		}
		args := []string{bootstrapServers(b), b.CreateTopic(b.Partitions)}
		for _, n := range []int{
			int(b.Partitions), producers, records, b.RecordBytes, warmTransactions, minCommits,
			int(b.Duration.Milliseconds()),
		} {
			args = append(args, strconv.Itoa(n))
		}
		out, err := runJava(ctx, b, program, args...)
		if err != nil {
			return nil, err
		}
		elapsed, commits := parseDurations(out, "took"), parseDurations(out, "commit")
		if len(elapsed) != 1 || len(commits) < minCommits {
			return nil, fmt.Errorf("cannot parse Transact.java output:\n%s", out)
		}
		return transactionSample(b, commits, records, elapsed[0]), nil
	}
}

// parseDurations parses all lines of the form "word nanoseconds".
func parseDurations(text, word string) (all []time.Duration) {
	for _, m := range regexp.MustCompile(`(?m)^`+word+` (\d{1,18})$`).FindAllStringSubmatch(text, -1) {
		n, _ := strconv.ParseInt(m[1], 10, 64) // 18 digits fit
		all = append(all, time.Duration(n))
	}
	return all
}
