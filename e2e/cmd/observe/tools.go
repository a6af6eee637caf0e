//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// tool is a program that is either installed or built from its pinned source.
type tool struct {
	name      string   // argument of .ci/observe-tools
	env       string   // environment variable that selects a binary
	installed []string // executable names to search for in PATH
	// inspect returns the program that runs the binary, or an error if the binary is unsuitable.
	inspect func(ctx context.Context, path string) (*program, error)
}

// program is a suitable binary with its required arguments.
type program struct {
	*exec.Cmd
	receivesOTLP bool // set for a Prometheus that has otlpReceiverFlag
}

// Values of a tool's environment variable that are not paths.
const (
	selectBuild = "build" // build the pinned version
	selectNone  = "none"  // ignore an installed Collector
)

var (
	prometheusTool = tool{
		name:      "prometheus",
		env:       "PROMETHEUS",
		installed: []string{"prometheus"},
		inspect:   inspectPrometheus,
	}
	collectorTool = tool{
		name:      "collector",
		env:       "COLLECTOR",
		installed: []string{"otelcol-contrib", "otelcol"},
		inspect:   inspectCollector,
	}
)

// resolvePrometheus returns the selected or installed Prometheus, or else builds it.
func resolvePrometheus(ctx context.Context) (*program, error) {
	if found, err := prometheusTool.find(ctx); found != nil || err != nil {
		return found, err
	}

	fmt.Println("No suitable Prometheus is installed.")
	return prometheusTool.build(ctx)
}

// resolveCollector returns the selected or installed Collector. Without one, it returns nil, unless
// the traces must reach Zipkin: a build takes minutes, and the dashboards do not need it.
func resolveCollector(ctx context.Context) (*program, error) {
	needsCollector := os.Getenv("ZIPKIN_URL") != ""
	if os.Getenv(collectorTool.env) == selectNone {
		if needsCollector {
			return nil, errors.New("ZIPKIN_URL requires a Collector, but COLLECTOR is none; unset one of them")
		}
		return nil, nil
	}

	found, err := collectorTool.find(ctx)
	if found == nil && err == nil && needsCollector {
		return collectorTool.build(ctx)
	}
	return found, err
}

// find returns the binary that the environment selects, or else the first suitable binary in PATH.
// It returns nil if neither exists.
func (t tool) find(ctx context.Context) (*program, error) {
	selected := os.Getenv(t.env)
	if selected == selectBuild {
		return t.build(ctx)
	}
	if selected != "" {
		found, err := t.inspect(ctx, selected)
		if err != nil {
			return nil, fmt.Errorf("cannot use %s=%s: %w; set %[1]s=build to build the pinned version", t.env, selected, err)
		}
		fmt.Printf("Using %s.\n", selected)
		return found, nil
	}

	for _, name := range t.installed {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		found, err := t.inspect(ctx, path)
		if err == nil {
			fmt.Printf("Using %s.\n", path)
			return found, nil
		}
		fmt.Printf("Skipping %s: %v\n", path, err)
	}
	return nil, nil
}

// build builds the pinned version.
func (t tool) build(ctx context.Context) (*program, error) {
	path := ".task/bin/" + t.name
	if _, err := os.Stat(path); err != nil {
		fmt.Printf("The first build of %s takes a few minutes.\n", t.name)
	}

	cmd := groupCommand(ctx, ".ci/observe-tools", t.name)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("build %s: %w; to use another binary, set %s to its path", t.name, err, t.env)
	}
	return t.inspect(ctx, path)
}

// otlpReceiverFlag exists since Prometheus 3.0.
const otlpReceiverFlag = "--web.enable-otlp-receiver"

// minPrometheusVersion holds the major and minor version that the rules and dashboards require.
var minPrometheusVersion = []int{2, 40}

func inspectPrometheus(ctx context.Context, path string) (*program, error) {
	// The help text decides, because a binary from "go build" reports no version. It lists the flag
	// as --[no-]NAME.
	help, err := probe(ctx, path, "--help")
	if err != nil {
		return nil, err
	}
	if strings.Contains(help, strings.TrimPrefix(otlpReceiverFlag, "--")) {
		return &program{Cmd: exec.Command(path), receivesOTLP: true}, nil
	}

	version, err := probe(ctx, path, "--version")
	if err != nil {
		return nil, err
	}
	var major, minor int
	if _, err := fmt.Sscanf(version, "prometheus, version %d.%d", &major, &minor); err != nil {
		return nil, errors.New("it has no OTLP receiver and does not report its version")
	}
	if slices.Compare([]int{major, minor}, minPrometheusVersion) < 0 {
		return nil, fmt.Errorf("version %d.%d is older than %d.%d",
			major, minor, minPrometheusVersion[0], minPrometheusVersion[1])
	}
	return &program{Cmd: exec.Command(path)}, nil
}

// inspectCollector accepts every Collector distribution that can load the configuration.
func inspectCollector(ctx context.Context, path string) (_ *program, err error) {
	config := []string{"--config=" + configDir + "/collector.yaml"}
	if os.Getenv("ZIPKIN_URL") != "" {
		config = append(config, "--config="+configDir+"/zipkin.yaml")
	}
	// Upstream distributions serve their own metrics on port 8888, which may be in use. The pinned
	// build has no such metrics and rejects the option.
	withoutMetrics := append(slices.Clone(config), "--set=service.telemetry.metrics.level=none")
	for _, args := range [][]string{withoutMetrics, config} {
		if _, err = probe(ctx, path, append([]string{"validate"}, args...)...); err == nil {
			return &program{Cmd: exec.Command(path, args...)}, nil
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
