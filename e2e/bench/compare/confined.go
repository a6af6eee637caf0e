package compare

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// confined gives each node a control group of so many MiB, as a container has, and tells it to use
// half of that. Pages of its files count too. It takes root.
func confined(mib int) Setup {
	return func(_ *measure.Host, c *cluster.Cluster) error {
		for _, n := range c.Nodes {
			group, err := controlGroup(fmt.Sprintf("troupe-bench-%d-%d", os.Getpid(), n.ID), mib)
			if err != nil {
				return fmt.Errorf("a control group of %d MiB (as root): %w", mib, err)
			}
			n.AddCleanup(func() { os.Remove(group) })
			if !isKafka(c) {
				n.Args(fmt.Sprintf("--memory=%dMiB", mib/2))
			}
			n.SetStartFunc(func(cmd *exec.Cmd) error {
				cmd.Env = append(cmd.Env, fmt.Sprintf("_JAVA_OPTIONS=-Xms%[1]dm -Xmx%[1]dm", mib/2))
				if err := cmd.Start(); err != nil {
					return err
				}
				return os.WriteFile(filepath.Join(group, "cgroup.procs"), []byte(strconv.Itoa(cmd.Process.Pid)), 0)
			})
		}
		return nil
	}
}

// controlGroup makes one with a bound on its memory, of version 1 where there are such.
func controlGroup(name string, mib int) (dir string, err error) {
	root, file := "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
	if _, err := os.Stat(root); err != nil {
		root, file = "/sys/fs/cgroup", "memory.max"
	}
	dir = filepath.Join(root, name)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(strconv.Itoa(mib<<20)), 0); err != nil {
		return "", errors.Join(err, os.Remove(dir))
	}
	return dir, nil
}
