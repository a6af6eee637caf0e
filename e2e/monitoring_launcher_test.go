//go:build observe && linux

package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const launcherTimeout = 5 * time.Minute

// launcher is the program that implements "./task observe". It leads a session, which identifies
// its descendants even after it exits.
type launcher struct{ *process }

// startLauncher starts the launcher in a directory whose build script fails.
func startLauncher(t *testing.T, basePort int, devArgs ...string) launcher {
	t.Helper()
	bin, binErr := cluster.Binary()
	root, rootErr := cluster.Root()
	dir := t.TempDir()
	linkErr := os.Symlink(filepath.Join(root, "deploy"), filepath.Join(dir, "deploy"))
	if err := errors.Join(binErr, rootErr, linkErr); err != nil {
		t.Fatal(err)
	}
	writeScript(t, filepath.Join(dir, ".ci", "observe-tools"), `echo "build requested: $*." >&2; exit 1`)

	cmd := exec.Command(toolPath(t, "observe"), append([]string{
		"-troupe", bin, "--", "--base-port", fmt.Sprint(basePort), "--set=offsets.topic.num.partitions=3",
		"--set=transaction.state.log.num.partitions=3", "--set=share.coordinator.state.topic.num.partitions=3",
	}, devArgs...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
	return launcher{startCommand(t, dir, cmd)}
}

func writeScript(t *testing.T, path, body string) {
	t.Helper()
	err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("#!/bin/sh\n"+body), 0o700))
	if err != nil {
		t.Fatal(err)
	}
}

// installPrometheus makes Prometheus available only through PATH, hides any installed Collector,
// and returns the directory that it added to PATH.
func installPrometheus(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	writeScript(t, filepath.Join(dir, "prometheus"), fmt.Sprintf(`exec %q "$@"`, toolPath(t, "prometheus")))
	for _, name := range []string{"otelcol-contrib", "otelcol"} {
		writeScript(t, filepath.Join(dir, name), "exit 1")
	}

	t.Setenv("PROMETHEUS", "")
	t.Setenv("COLLECTOR", "")
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	return dir
}

// installCollector makes the Collector available in a directory of PATH.
func installCollector(t *testing.T, dir string) {
	t.Helper()
	writeScript(t, filepath.Join(dir, "otelcol-contrib"), fmt.Sprintf(`exec %q "$@"`, toolPath(t, "collector")))
}

// asPrometheus2 starts a script that describes itself as a Prometheus without an OTLP receiver.
const asPrometheus2 = `case $1 in --help | --version) exec echo prometheus, version 2.40.0 ;; esac; `

// waitStopped checks the exit code and the output, and that no descendant is still running.
func (l launcher) waitStopped(code int, output ...string) {
	l.t.Helper()
	l.waitExitWithin(launcherTimeout, code)
	for _, text := range output {
		l.waitOutputWithin(text, time.Second)
	}

	polltest.Within(l.t, time.Minute, "all descendants exit", func(context.Context) error {
		pgrep := exec.Command("pgrep", "-a", "--runstates=D,R,S,T", "--session", fmt.Sprint(l.cmd.Process.Pid))
		if out, err := pgrep.Output(); pgrep.ProcessState.ExitCode() != 1 { // 1 means no match
			return fmt.Errorf("pgrep returned %v:\n%s", err, out)
		}
		return nil
	})
}

func TestObserveLauncherShowsDashboards(t *testing.T) {
	// Only pushed metrics have a sample lifetime, and only a scrape creates the series "up".
	t.Run("direct OTLP", func(t *testing.T) {
		installPrometheus(t)
		checkLauncherDashboards(t, `troupe_otlp_sample_lifetime_seconds unless on () up`)
	})
	t.Run("old Prometheus scrapes", func(t *testing.T) {
		script := asPrometheus2 + fmt.Sprintf(`exec %q "$@"`, toolPath(t, "prometheus"))
		writeScript(t, filepath.Join(installPrometheus(t), "prometheus"), script)
		checkLauncherDashboards(t, `up{job="troupe"} == 1 unless on () troupe_otlp_sample_lifetime_seconds`)
	})
	t.Run("installed Collector", func(t *testing.T) {
		installCollector(t, installPrometheus(t))
		checkLauncherDashboards(t, `troupe_otlp_sample_lifetime_seconds and on () up{job="collector"} == 1`)
	})
}

// checkLauncherDashboards runs the launcher. pipelineQuery must return a series only if the metrics
// take the expected path to Prometheus.
func checkLauncherDashboards(t *testing.T, pipelineQuery string) {
	if busy, err := net.Listen("tcp", "127.0.0.1:9090"); err == nil { // otherwise, it is already in use
		defer busy.Close()
	}

	l := startLauncher(t, cluster.FreeRange(t, 10), "--nodes=1")
	l.waitOutputWithin("Ctrl-C", launcherTimeout)

	urls := regexp.MustCompile(`http://\S+`).FindAllString(l.output(), -1)
	port := regexp.MustCompile(`Port 9090 is in use; using port (\d+)`).FindStringSubmatch(l.output())
	if len(urls) != 1 {
		t.Fatalf("the launcher printed the URLs %q, want exactly one", urls)
	}
	if port == nil {
		t.Fatalf("the launcher printed no replacement for port 9090:\n%s", l.output())
	}

	server := &prometheus{"127.0.0.1:" + port[1]}
	awaitData(t, map[string]*prometheus{"sample traffic": server}, map[string]string{
		"pipeline":     pipelineQuery,
		"groups":       `troupe_group_lag_records{group="demo-analytics"}`,
		"share groups": `troupe_share_deliveries_total > 0`,
		"transactions": `troupe_transactions_ended_total > 0`,
		"quotas":       `troupe_quota_used_total > 0`,
		"rules":        `troupe:produce_records:rate1m > 0`,
	})
	nodeURL, _, _ := strings.Cut(urls[0], "/console/")
	awaitData(t, map[string]*prometheus{"metric names": server}, scrapedMetricQueries(t, nodeURL))

	page, err := fetchBody(timeoutContext(t, time.Minute), urls[0])
	if err != nil {
		t.Errorf("read the list of dashboards: %v", err)
	}
	boards := map[string]bool{}
	for _, m := range regexp.MustCompile(`href="[./]+dashboards/([\w-]+)`).FindAllSubmatch(page, -1) {
		boards[string(m[1])] = true
	}
	if len(boards) != 9 {
		t.Errorf("got links to %d dashboards, want 9: %v", len(boards), boards)
	}
	for board := range boards {
		awaitBoardData(t, nodeURL+"/console/dashboards/"+board)
	}

	_ = l.cmd.Process.Signal(os.Interrupt)
	l.waitStopped(0)
}

// awaitBoardData waits until a dashboard of the console draws a series, and no query of it fails.
func awaitBoardData(t *testing.T, url string) {
	t.Helper()
	polltest.Eventually(t, url+" has data", paced(func(ctx context.Context) error {
		page, err := fetchBody(ctx, url)
		if err != nil {
			return err
		}

		hasFailed := bytes.Contains(page, []byte("Query failed")) || bytes.Contains(page, []byte("are unavailable"))
		if hasFailed || !bytes.Contains(page, []byte("data-values=")) {
			return fmt.Errorf("got %s", page)
		}
		return nil
	}))
}

// scrapedMetricQueries returns a query for each metric that a node serves. Prometheus and the
// Collector translate OTLP names themselves, and must arrive at the same names and labels.
func scrapedMetricQueries(t *testing.T, nodeURL string) map[string]string {
	t.Helper()
	text, err := fetchBody(timeoutContext(t, time.Minute), nodeURL+"/metrics")
	if err != nil {
		t.Fatal(err)
	}

	// The metrics of the Prometheus client library have no node_id, and are not exported.
	queries := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(\w+)\{.*node_id=`).FindAllSubmatch(text, -1) {
		queries[string(m[1])] = string(m[1]) + `{cluster_id!="", node_id="1"}`
	}
	if len(queries) == 0 {
		t.Fatalf("the node serves no metrics:\n%s", text)
	}
	return queries
}

// A launcher that cannot continue reports the cause and leaves no process running. The build script
// always fails here, so a request to build a tool also ends the launcher.
func TestObserveLauncherFailures(t *testing.T) {
	t.Run("old Prometheus is replaced", func(t *testing.T) {
		writeScript(t, filepath.Join(installPrometheus(t), "prometheus"), "echo prometheus, version 2.39.1")
		startLauncher(t, 0).waitStopped(1, "version 2.39 is older than 2.40", "build requested: prometheus.")
	})

	t.Run("old Prometheus without a version is replaced", func(t *testing.T) {
		writeScript(t, filepath.Join(installPrometheus(t), "prometheus"), "echo prometheus, version")
		startLauncher(t, 0).waitStopped(1, "does not report its version", "build requested: prometheus.")
	})

	for name, value := range map[string]string{"COLLECTOR": "build", "ZIPKIN_URL": "http://127.0.0.1:9411"} {
		t.Run(name+" requests a Collector", func(t *testing.T) {
			installPrometheus(t)
			t.Setenv(name, value)
			startLauncher(t, 0).waitStopped(1, "build requested: collector.")
		})
	}

	t.Run("selected Collector is not replaced", func(t *testing.T) {
		path := filepath.Join(installPrometheus(t), "custom")
		writeScript(t, path, "echo unknown exporter; exit 1")
		t.Setenv("COLLECTOR", path)
		startLauncher(t, 0).waitStopped(1, "cannot use COLLECTOR="+path, "unknown exporter")
	})

	t.Run("Kafka port is in use", func(t *testing.T) {
		installPrometheus(t)
		port := cluster.FreeRange(t, 30)
		busy, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
		if err != nil {
			t.Fatal(err)
		}
		defer busy.Close()

		startLauncher(t, port).waitStopped(1, fmt.Sprintf("port %d for node 1 is unavailable", port))
	})

	t.Run("old Prometheus cannot scrape a secured cluster", func(t *testing.T) {
		writeScript(t, filepath.Join(installPrometheus(t), "prometheus"), asPrometheus2)
		startLauncher(t, cluster.FreeRange(t, 10), "--nodes=1", "--sasl").
			waitStopped(1, "401 Unauthorized", "for a secured cluster, set PROMETHEUS=build")
	})

	t.Run("Prometheus fails", func(t *testing.T) {
		writeScript(t, filepath.Join(installPrometheus(t), "prometheus"), asPrometheus2+"echo corrupt WAL >&2; exit 3")
		startLauncher(t, cluster.FreeRange(t, 10), "--nodes=1").
			waitStopped(1, "prometheus exited unexpectedly (exit status 3)", "corrupt WAL")
	})

	for signal, code := range map[syscall.Signal]int{syscall.SIGHUP: 0, syscall.SIGKILL: -1} {
		t.Run(signal.String(), func(t *testing.T) {
			installPrometheus(t)
			l := startLauncher(t, cluster.FreeRange(t, 10), "--nodes=1")
			l.waitOutputWithin("Waiting for the first metrics", launcherTimeout)

			_ = l.cmd.Process.Signal(signal)
			l.waitStopped(code)
		})
	}
}
