//go:build unix

// Command observe implements "./task observe". It runs a development cluster with sample traffic,
// an OpenTelemetry Collector and Prometheus, and prints the URL of the dashboards. It must run in
// the repository root. Arguments after "--" are passed to "troupe dev".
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
	prometheus, err := prometheusTool.resolve(ctx)
	if err != nil {
		return err
	}
	collector, err := collectorTool.resolve(ctx)
	if err != nil {
		return err
	}
	ports, err := selectPorts()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	s := &stack{supervisor: supervisor{dir: dir, fail: fail}, ports: ports}
	defer s.stopAll()
	if err := s.startCollector(ctx, collector); err != nil {
		return err
	}
	cluster, err := s.startCluster(ctx, troupe, devArgs)
	if err != nil {
		return err
	}
	if err := s.startPrometheus(ctx, prometheus); err != nil {
		return err
	}
	fmt.Printf(`
Dashboards: %s/console/dashboards?range=5m

Bootstrap servers: %s
Logs are in %s. Ctrl-C stops all programs and preserves their data.
`, cluster.Nodes[0].HTTP, cluster.Bootstrap, dir)
	<-ctx.Done()
	return context.Cause(ctx)
}

// stack connects the programs: nodes push telemetry to the Collector, Prometheus scrapes the
// Collector, and the console queries Prometheus.
type stack struct {
	supervisor
	ports ports
}

// ports holds the decimal port numbers of the Collector and Prometheus.
type ports struct{ otlpGRPC, otlpHTTP, exporter, prometheus string }

// selectPorts returns the standard ports, and replaces those that are in use. An installed
// Prometheus or Collector often also runs as a service.
func selectPorts() (ports, error) {
	p := ports{otlpGRPC: "4317", otlpHTTP: "4318", exporter: "8889", prometheus: "9090"}
	for _, port := range []*string{&p.otlpGRPC, &p.otlpHTTP, &p.exporter, &p.prometheus} {
		if checkListening(*port) != nil {
			continue
		}
		l, err := net.Listen("tcp", loopback+"0")
		if err != nil {
			return p, fmt.Errorf("replace port %s, which is in use: %w", *port, err)
		}
		defer l.Close() // Closing it earlier could select the same port twice.
		free := strconv.Itoa(l.Addr().(*net.TCPAddr).Port)
		fmt.Printf("Port %s is in use; using port %s instead.\n", *port, free)
		*port = free
	}
	return p, nil
}

func checkListening(port string) error {
	conn, err := net.DialTimeout("tcp", loopback+port, time.Second)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (s *stack) startCollector(ctx context.Context, cmd *exec.Cmd) error {
	fmt.Printf("Starting the OpenTelemetry Collector on ports %s (gRPC) and %s (HTTP)...\n",
		s.ports.otlpGRPC, s.ports.otlpHTTP)
	cmd.Env = append(os.Environ(), "LISTEN_HOST=127.0.0.1", "METRIC_EXPIRATION=20s",
		"OTLP_GRPC_PORT="+s.ports.otlpGRPC, "OTLP_HTTP_PORT="+s.ports.otlpHTTP, "EXPORTER_PORT="+s.ports.exporter)
	if err := s.start("collector", cmd); err != nil {
		return err
	}
	return s.await(ctx, "the Collector", func(context.Context) error { return checkListening(s.ports.otlpHTTP) })
}

// clusterInfo is a subset of the output of "troupe dev --print json".
type clusterInfo struct {
	Bootstrap string `json:"bootstrap_servers"`
	Nodes     []struct{ HTTP string }
}

func (s *stack) startCluster(ctx context.Context, troupe string, devArgs []string) (info clusterInfo, err error) {
	fmt.Println("Starting the cluster with sample traffic...")
	cmd := exec.Command(troupe, slices.Concat([]string{
		"dev", "--demo", "--set=otlp.endpoint=http://" + loopback + s.ports.otlpHTTP,
		"--set=otlp.protocol=http", "--set=otlp.metrics.interval=5s",
		"--set=console.prometheus.url=http://" + loopback + s.ports.prometheus,
	}, devArgs, []string{"--print=json"})...)
	var stdout tailBuffer
	cmd.Stdout = &stdout
	if err := s.start("cluster", cmd); err != nil {
		return info, err
	}
	err = s.await(ctx, "the cluster", func(context.Context) error {
		return json.Unmarshal([]byte(stdout.lastLines(1)), &info)
	})
	return info, err
}

// startPrometheus starts Prometheus with the configuration of the Compose stack, and waits until
// it has enough samples to display rates.
func (s *stack) startPrometheus(ctx context.Context, cmd *exec.Cmd) error {
	fmt.Printf("Starting Prometheus on port %s...\n", s.ports.prometheus)
	template, err := os.ReadFile(configDir + "/compose/prometheus.yml")
	if err != nil {
		return err
	}
	rules, err := filepath.Abs(configDir + "/rules.yml")
	if err != nil {
		return err
	}
	config := strings.NewReplacer("collector:8889", loopback+s.ports.exporter, "rules.yml", strconv.Quote(rules)).
		Replace(string(template))
	file := filepath.Join(s.dir, "prometheus.yml")
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		return err
	}
	cmd.Args = append(cmd.Args, "--config.file="+file, "--web.listen-address="+loopback+s.ports.prometheus,
		"--storage.tsdb.path="+filepath.Join(s.dir, "prometheus"), "--storage.tsdb.retention.size=1GB")
	if err := s.start("prometheus", cmd); err != nil {
		return err
	}
	fmt.Println("Waiting for the first metrics...")
	// The timestamp condition excludes the samples of a previous run.
	query := fmt.Sprintf("count(rate(troupe_requests_total[1m]) and timestamp(troupe_requests_total) > %d)",
		time.Now().Unix())
	return s.await(ctx, "the first metrics", func(ctx context.Context) error { return s.checkQuery(ctx, query) })
}

// checkQuery returns an error unless Prometheus returns a series for the query.
func (s *stack) checkQuery(ctx context.Context, query string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"http://"+loopback+s.ports.prometheus+"/api/v1/query?query="+url.QueryEscape(query), nil)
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
