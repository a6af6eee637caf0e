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

// javaTransacting is transacting by Kafka's own producer with its defaults, which comes again
// sooner than franz-go does when it is told to wait.
func javaTransacting(producers, records int) action {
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
		args := []string{seeds(b), b.Topic(b.Partitions)}
		for _, n := range []int{int(b.Partitions), producers, records, b.Record, warmTransactions, fewestCommits, int(b.For.Milliseconds())} {
			args = append(args, strconv.Itoa(n))
		}
		out, err := java(ctx, b, program, args...)
		if err != nil {
			return nil, err
		}
		took, commits := durations(out, "took"), durations(out, "commit")
		if len(took) != 1 || len(commits) < fewestCommits {
			return nil, fmt.Errorf("its output was not understood:\n%s", out)
		}
		return sampleOf(b, commits, records, took[0]), nil
	}
}

// durations are the nanoseconds in the lines of a text that begin with a word.
func durations(text, word string) (all []time.Duration) {
	for _, m := range regexp.MustCompile(`(?m)^`+word+` (\d{1,18})$`).FindAllStringSubmatch(text, -1) {
		n, _ := strconv.ParseInt(m[1], 10, 64) // 18 digits fit
		all = append(all, time.Duration(n))
	}
	return all
}
