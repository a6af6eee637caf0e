package e2e

import (
	"bytes"
	"os/exec"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A 50 MB record is replicated by appends and to a follower that was down, and survives a leader
// crash.
func TestLargeMessageOnThreeNodes(t *testing.T) {
	longtest.Require(t)

	c := startCluster(t, 3, cluster.Set("message.max.bytes", "52428800"), cluster.Set("memory", "1GiB"))
	skipUnlessTroupe(t, c)
	c.CreateTopic("large", 1, 3)
	c.WaitInSync("large")

	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	run := func(input []byte, args ...string) []byte {
		t.Helper()
		command := exec.CommandContext(polltest.Context(t), bin,
			append(args, "--timeout="+polltest.HangTimeout.String(), "-b", c.Running()[0].Addr())...)
		command.Stdin, command.Stderr = bytes.NewReader(input), t.Output()
		out, err := command.Output()
		if err != nil {
			t.Fatalf("troupe %v: %v", args, err)
		}
		return out
	}

	line := append(bytes.Repeat([]byte("0123456789"), 5_240_000), '\n')
	run(line, "produce", "large", "--compression=none")
	c.WaitReplicas("large", 0, 1)

	leader := c.Leader("large", 0)
	leader.Kill()
	run(line, "produce", "large", "--compression=none")
	leader.Start()
	leader.WaitReady()
	c.WaitReplicas("large", 0, 2)

	if got := run(nil, "consume", "large", "--exit"); !bytes.Equal(got, slices.Concat(line, line)) {
		t.Errorf("consumed %d bytes, which differ from the %d produced bytes", len(got), 2*len(line))
	}
}
