package e2e

import (
	"fmt"
	"net"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestSystemdServiceReportsProgressAndIgnoresHangup(t *testing.T) {
	address := fmt.Sprintf("@troupe-notify-%d", os.Getpid())
	systemd, err := net.ListenPacket("unixgram", address)
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", address)

	port := cluster.FreeRange(t, 4)
	server := startProcess(t, t.TempDir(), "server", fmt.Sprintf("--listeners=PLAINTEXT://127.0.0.1:%d", port))

	// Collect the notifications until the node has started.
	if err := systemd.SetReadDeadline(polltest.Deadline()); err != nil {
		t.Fatal(err)
	}
	got := ""
	message := make([]byte, 4096)
	for !strings.HasSuffix(got, "STATUS=started\n") {
		n, _, err := systemd.ReadFrom(message)
		if err != nil {
			t.Fatalf("received %q: %v", got, err)
		}
		got += string(message[:n]) + "\n"
	}

	want := regexp.MustCompile(`^(STATUS=.+\nEXTEND_TIMEOUT_USEC=300000000\n){5,}READY=1\nSTATUS=.+\nSTATUS=started\n$`)
	if !want.MatchString(got) {
		t.Errorf("got notifications:\n%swant a match of %s", got, want)
	}

	// The node logs only the first signal that stops it.
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGTERM} {
		if err := server.cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	server.waitOutput(`"signal":"terminated"`)
	server.waitExit(0)
}
