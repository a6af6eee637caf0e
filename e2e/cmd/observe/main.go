//go:build unix

// Command observe implements "./task observe". It runs a development cluster with sample traffic
// and Prometheus, and prints the URL of the dashboards. It must run in the repository root.
// Arguments after "--" are passed to "troupe dev".
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	configDir = "deploy/observability"
	loopback  = "127.0.0.1:"

	startTimeout = 3 * time.Minute // for each step of the startup
	pollInterval = 250 * time.Millisecond
)

func main() {
	troupe := flag.String("troupe", "bin/troupe", "path of the broker binary")
	dir := flag.String("dir", "data/observe", "directory for logs and Prometheus data")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	if err := run(ctx, *troupe, *dir, flag.Args()); ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "observe:", err)
		os.Exit(1)
	}
}

// run runs the stack until ctx is canceled or a program fails, and returns the cause after all
// programs have exited.
func run(ctx context.Context, troupe, dir string, devArgs []string) error {
	s := &stack{supervisor: supervisor{dir: dir}, troupe: troupe, devArgs: devArgs}
	if err := s.prepare(ctx); err != nil {
		return err
	}

	ctx, s.fail = context.WithCancelCause(ctx)
	defer s.stopAll()

	start := s.startScraping
	switch {
	case s.collector != nil:
		start = s.startWithCollector
	case s.prometheus.receivesOTLP:
		start = s.startPushing
	}
	if err := start(ctx); err != nil {
		return err
	}
	if err := s.awaitMetrics(ctx); err != nil {
		return err
	}

	fmt.Printf(`
Dashboards: %s/console/dashboards?range=5m

Bootstrap servers: %s
Logs are in %s. Ctrl-C stops all programs and preserves their data.
`, s.cluster.Nodes[0].HTTP, s.cluster.Bootstrap, dir)
	<-ctx.Done()
	return context.Cause(ctx)
}

// stack connects the programs. Metrics reach Prometheus in one of three ways, depending on the
// installed programs, and the console queries Prometheus.
type stack struct {
	supervisor
	troupe  string // path of the broker binary
	devArgs []string

	prometheus *program
	collector  *program // nil unless one is installed or requested
	ports      ports
	cluster    clusterInfo // set by startCluster
}

// ports holds the decimal port numbers of the Collector and Prometheus.
type ports struct{ otlpGRPC, otlpHTTP, exporter, prometheus string }

// prepare selects the programs and their ports, and creates the log directory.
func (s *stack) prepare(ctx context.Context) (err error) {
	if s.prometheus, err = resolvePrometheus(ctx); err != nil {
		return err
	}
	if s.collector, err = resolveCollector(ctx); err != nil {
		return err
	}

	s.ports = ports{otlpGRPC: "4317", otlpHTTP: "4318", exporter: "8889", prometheus: "9090"}
	needed := []*string{&s.ports.prometheus}
	if s.collector != nil {
		needed = append(needed, &s.ports.otlpGRPC, &s.ports.otlpHTTP, &s.ports.exporter)
	}
	if err := replaceBusyPorts(needed); err != nil {
		return err
	}

	return os.MkdirAll(s.dir, 0o755)
}

// startPushing starts nodes that push their metrics directly to Prometheus.
func (s *stack) startPushing(ctx context.Context) error {
	fmt.Println("The nodes will push their metrics to Prometheus over OTLP.")
	s.prometheus.Args = append(s.prometheus.Args, otlpReceiverFlag)
	if err := s.startPrometheus(ctx, "prometheus-otlp.yml"); err != nil {
		return err
	}

	// The setting otlp.endpoint would also send traces and logs, which Prometheus rejects.
	env := []string{
		"OTEL_EXPORTER_OTLP_METRICS_ENDPOINT=" + s.prometheusURL() + "/api/v1/otlp/v1/metrics",
		"OTEL_EXPORTER_OTLP_METRICS_PROTOCOL=http/protobuf",
		"OTEL_METRICS_EXPORTER=otlp",
	}
	return s.startCluster(ctx, env)
}

// startWithCollector starts nodes that push all telemetry to a Collector, which Prometheus scrapes.
func (s *stack) startWithCollector(ctx context.Context) error {
	if err := s.startCollector(ctx); err != nil {
		return err
	}

	endpoint := "--set=otlp.endpoint=http://" + loopback + s.ports.otlpHTTP
	if err := s.startCluster(ctx, nil, endpoint, "--set=otlp.protocol=http"); err != nil {
		return err
	}
	return s.startPrometheus(ctx, "compose/prometheus.yml", loopback+s.ports.exporter)
}

// startScraping starts nodes that Prometheus scrapes. This spares the owner of an older Prometheus
// a build of several minutes, and the dashboards are the same.
func (s *stack) startScraping(ctx context.Context) error {
	fmt.Println("This Prometheus will scrape the nodes. OTLP needs version 3; to build it, set PROMETHEUS=build.")
	if err := s.startCluster(ctx, nil); err != nil {
		return err
	}

	var targets []string
	for _, node := range s.cluster.Nodes {
		if err := checkScrapable(ctx, node.HTTP); err != nil {
			return fmt.Errorf("cannot scrape %s: %w; for a secured cluster, set PROMETHEUS=build", node.HTTP, err)
		}
		targets = append(targets, strings.TrimPrefix(node.HTTP, "http://"))
	}
	return s.startPrometheus(ctx, "prometheus.yml", targets...)
}

// checkScrapable returns an error unless a node serves its metrics without TLS or credentials.
func checkScrapable(ctx context.Context, nodeURL string) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, nodeURL+"/metrics", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

// replaceBusyPorts replaces each port that is in use with a free port. An installed Prometheus or
// Collector often also runs as a service.
func replaceBusyPorts(ports []*string) error {
	for _, port := range ports {
		if checkListening(*port) != nil {
			continue
		}

		l, err := net.Listen("tcp", loopback+"0")
		if err != nil {
			return fmt.Errorf("replace port %s, which is in use: %w", *port, err)
		}
		defer l.Close() // Closing it earlier could select the same port twice.

		free := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
		fmt.Printf("Port %s is in use; using port %s instead.\n", *port, free)
		*port = free
	}
	return nil
}

func checkListening(port string) error {
	conn, err := net.DialTimeout("tcp", loopback+port, time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (s *stack) startCollector(ctx context.Context) error {
	fmt.Printf("Starting the OpenTelemetry Collector on ports %s (gRPC) and %s (HTTP)...\n",
		s.ports.otlpGRPC, s.ports.otlpHTTP)
	s.collector.Env = append(os.Environ(), "LISTEN_HOST=127.0.0.1", "METRIC_EXPIRATION=20s",
		"OTLP_GRPC_PORT="+s.ports.otlpGRPC, "OTLP_HTTP_PORT="+s.ports.otlpHTTP, "EXPORTER_PORT="+s.ports.exporter)
	if err := s.start("collector", s.collector.Cmd); err != nil {
		return err
	}
	return s.await(ctx, "the Collector", func(context.Context) error { return checkListening(s.ports.otlpHTTP) })
}

// clusterInfo is a subset of the output of "troupe dev --print json".
type clusterInfo struct {
	Bootstrap string `json:"bootstrap_servers"`
	Nodes     []struct{ HTTP string }
}

// startCluster runs "troupe dev" with additional environment variables and flags.
func (s *stack) startCluster(ctx context.Context, env []string, flags ...string) error {
	fmt.Println("Starting the cluster with sample traffic...")
	common := []string{
		"dev", "--demo", "--set=otlp.metrics.interval=5s", "--set=console.prometheus.url=" + s.prometheusURL(),
	}
	cmd := exec.Command(s.troupe, slices.Concat(common, flags, s.devArgs, []string{"--print=json"})...)
	cmd.Env = append(os.Environ(), env...)

	var stdout tailBuffer
	cmd.Stdout = &stdout
	if err := s.start("cluster", cmd); err != nil {
		return err
	}
	return s.await(ctx, "the cluster", func(context.Context) error {
		return json.Unmarshal([]byte(stdout.lastLines(1)), &s.cluster)
	})
}

func (s *stack) prometheusURL() string { return "http://" + loopback + s.ports.prometheus }

// startPrometheus starts Prometheus with a file from configDir, and waits until it serves queries.
func (s *stack) startPrometheus(ctx context.Context, configName string, targets ...string) error {
	fmt.Printf("Starting Prometheus on port %s...\n", s.ports.prometheus)
	config := filepath.Join(s.dir, "prometheus.yml")
	if err := writePrometheusConfig(config, configName, targets); err != nil {
		return err
	}

	s.prometheus.Args = append(s.prometheus.Args,
		"--config.file="+config,
		"--web.listen-address="+loopback+s.ports.prometheus,
		"--storage.tsdb.path="+filepath.Join(s.dir, "prometheus"),
		"--storage.tsdb.retention.size=1GB",
		"--enable-feature=exemplar-storage")
	if err := s.start("prometheus", s.prometheus.Cmd); err != nil {
		return err
	}
	return s.await(ctx, "Prometheus", func(ctx context.Context) error { return s.checkQuery(ctx, "vector(1)") })
}

var scrapeTargets = regexp.MustCompile(`targets: \[.*\]`)

// writePrometheusConfig copies a file from configDir to path, with other scrape targets.
func writePrometheusConfig(path, configName string, targets []string) error {
	template, err := os.ReadFile(filepath.Join(configDir, configName))
	if err != nil {
		return err
	}
	rules, err := filepath.Abs(configDir + "/rules.yml")
	if err != nil {
		return err
	}

	config := strings.ReplaceAll(string(template), "rules.yml", strconv.Quote(rules))
	config = scrapeTargets.ReplaceAllLiteralString(config, "targets: ['"+strings.Join(targets, "', '")+"']")
	return os.WriteFile(path, []byte(config), 0o644)
}

// awaitMetrics waits until Prometheus has enough samples to display rates.
func (s *stack) awaitMetrics(ctx context.Context) error {
	fmt.Println("Waiting for the first metrics...")

	// The timestamp condition excludes the samples of a previous run.
	query := fmt.Sprintf("count(rate(troupe_requests_total[1m]) and timestamp(troupe_requests_total) > %d)",
		time.Now().Unix())
	return s.await(ctx, "the first metrics", func(ctx context.Context) error { return s.checkQuery(ctx, query) })
}

// checkQuery returns an error unless Prometheus returns a series for the query.
func (s *stack) checkQuery(ctx context.Context, query string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		s.prometheusURL()+"/api/v1/query?query="+url.QueryEscape(query), nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	var body struct{ Data struct{ Result []any } }
	if err := json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&body); err != nil {
		return fmt.Errorf("query Prometheus: %s: %w", resp.Status, err)
	}
	if len(body.Data.Result) == 0 {
		return errors.New("no samples have reached Prometheus")
	}
	return nil
}

// await polls check until it succeeds, ctx is canceled or startTimeout expires.
func (s *stack) await(ctx context.Context, subject string, check func(context.Context) error) error {
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	for tick := time.Tick(pollInterval); ; {
		err := check(limited)
		if err == nil {
			return nil
		}

		select {
		case <-tick:
		case <-limited.Done():
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			return fmt.Errorf("waited %s for %s: %w; see the logs in %s", startTimeout, subject, err, s.dir)
		}
	}
}
