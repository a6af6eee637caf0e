//go:build unix

package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
)

// tool is a program that is either installed or built from its pinned source.
type tool struct {
	name      string   // argument of .ci/observe-tools
	env       string   // environment variable that selects a binary
	installed []string // executable names to search for in PATH
	// command returns the command that runs the binary, or an error if the binary is unsuitable.
	command func(ctx context.Context, path string) (*exec.Cmd, error)
}

var (
	prometheusTool = tool{"prometheus", "PROMETHEUS", []string{"prometheus"}, prometheusCommand}
	collectorTool  = tool{"collector", "COLLECTOR", []string{"otelcol-contrib", "otelcol"}, collectorCommand}
)

// resolve returns a command for the binary that the environment selects, or else for the first
// suitable binary in PATH. If neither exists, it builds the pinned version.
func (t tool) resolve(ctx context.Context) (*exec.Cmd, error) {
	if path := os.Getenv(t.env); path != "" {
		cmd, err := t.command(ctx, path)
		if err != nil {
			return nil, fmt.Errorf("cannot use %s=%s: %w; unset %[1]s to build the pinned version", t.env, path, err)
		}
		fmt.Printf("Using %s.\n", path)
		return cmd, nil
	}
	for _, name := range t.installed {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		cmd, err := t.command(ctx, path)
		if err == nil {
			fmt.Printf("Using %s.\n", path)
			return cmd, nil
		}
		fmt.Printf("Skipping %s: %v\n", path, err)
	}
	fmt.Printf("No suitable %s is installed. Its first build takes several minutes.\n", t.name)
	build := groupCommand(ctx, ".ci/observe-tools", t.name)
	build.Stderr = os.Stderr
	if err := build.Run(); err != nil {
		return nil, fmt.Errorf("build %s: %w; to use another binary, set %s", t.name, err, t.env)
	}
	return t.command(ctx, ".task/bin/"+t.name)
}

// minPrometheusVersion holds the major and minor version that the rules and dashboards require.
var minPrometheusVersion = []int{2, 40}

func prometheusCommand(ctx context.Context, path string) (*exec.Cmd, error) {
	out, err := probe(ctx, path, "--version")
	if err != nil {
		return nil, err
	}
	// A binary from "go build" reports no version, and is assumed to be recent.
	var major, minor int
	_, err = fmt.Sscanf(out, "prometheus, version %d.%d", &major, &minor)
	if err == nil && slices.Compare([]int{major, minor}, minPrometheusVersion) < 0 {
		return nil, fmt.Errorf("version %d.%d is older than %d.%d",
			major, minor, minPrometheusVersion[0], minPrometheusVersion[1])
	}
	return exec.Command(path), nil
}

// collectorCommand accepts every Collector distribution that can load the configuration.
func collectorCommand(ctx context.Context, path string) (_ *exec.Cmd, err error) {
	config := []string{"--config=" + configDir + "/collector.yaml"}
	if os.Getenv("ZIPKIN_URL") != "" {
		config = append(config, "--config="+configDir+"/zipkin.yaml")
	}
	// Upstream distributions serve their own metrics on port 8888, which may be in use. The pinned
	// build has no such metrics and rejects the option.
	withoutMetrics := append(slices.Clone(config), "--set=service.telemetry.metrics.level=none")
	for _, args := range [][]string{withoutMetrics, config} {
		if _, err = probe(ctx, path, append([]string{"validate"}, args...)...); err == nil {
			return exec.Command(path, args...), nil
		}
	}
	return nil, err
}

// probe runs a short command and returns its output.
func probe(ctx context.Context, path string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	out, err := groupCommand(ctx, path, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s failed (%w) with the output %.300q", args[0], err, bytes.TrimSpace(out))
	}
	return string(out), nil
}

// groupCommand is like exec.CommandContext, but cancellation also kills the command's descendants.
func groupCommand(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.SysProcAttr = childAttributes()
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}
