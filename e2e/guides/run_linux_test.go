//go:build quickstart

package guides

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
)

// TestMain lets a scenario run the test binary to enable its loopback interface without iproute2.
func TestMain(m *testing.M) {
	if os.Getenv("GUIDES_ENABLE_LOOPBACK") == "" {
		m.Run()
	} else if err := enableLoopback(); err != nil {
		fmt.Fprintln(os.Stderr, "enable the loopback interface:", err)
		os.Exit(1)
	}
}

func enableLoopback() error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	request, err := unix.NewIfreq("lo")
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_UP)
	return unix.IoctlIfreq(fd, unix.SIOCSIFFLAGS, request)
}

// installPythonClient runs the tutorial's installation step in dir. The scenario cannot run it,
// because its network namespace has no route to the package index.
func installPythonClient(ctx context.Context, t *testing.T, dir string) {
	t.Helper()
	steps := loadGuides(t)["start"].find("pip install")
	if len(steps) != 1 {
		t.Fatalf("the tutorial must have one pip install step, got %q", steps)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}

	c := exec.CommandContext(ctx, "bash", "-ec", steps[0])
	c.Dir = dir
	if output, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", steps[0], err, output)
	}
}

// installDrivers prepares the drivers of e2e/clients, and returns the variables that locate them.
func installDrivers(ctx context.Context, t *testing.T) []string {
	t.Helper()
	franz := filepath.Join(t.TempDir(), "franz")
	output, err := exec.CommandContext(ctx, "go", "build", "-o", franz, "../clients/franz").CombinedOutput()
	if err != nil {
		t.Fatalf("build the franz-go driver: %v\n%s", err, output)
	}
	return []string{"FRANZ=" + franz, "KAFKA_JARS=" + javatools.Jars(t)}
}

// Each scenario has its own network namespace, so it can use the documented ports, and its own PID
// namespace, so its nodes cannot outlive it. Its mount namespace lets it replace /etc/hosts.
func TestGuides(t *testing.T) {
	binary, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range scenarios {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Minute)
			defer cancel()
			script := readFile(t, "testdata/prelude.sh") + expandScenario(t, name, loadGuides(t))
			c := exec.CommandContext(ctx, "bash", "-ec", script, name, binary, self, root)
			c.Dir, c.Stdout = t.TempDir(), t.Output()
			c.Stderr, c.Env = c.Stdout, []string{"HOME=" + c.Dir, "TMPDIR=" + c.Dir, "PATH=" + os.Getenv("PATH")}
			installPythonClient(ctx, t, filepath.Join(c.Dir, "troupe"))
			if name == "load-balancer" {
				c.Env = append(c.Env, installDrivers(ctx, t)...)
			}

			c.SysProcAttr = &syscall.SysProcAttr{
				Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID | syscall.CLONE_NEWNS,
				UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
				GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
				Pdeathsig:   syscall.SIGKILL,
			}
			if err := c.Run(); err != nil {
				t.Fatalf("%v; output of the last step:\n%s", err, readFile(t, c.Dir+"/output"))
			}
		})
	}
}
