//go:build qualify && linux

package qualify

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// jvmOptions minimize the CPU and memory use.
var jvmOptions = []string{
	"-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:+ExitOnOutOfMemoryError",
	"-Dlog4j2.configurationFile=../clients/testdata/java/log4j2.xml",
}

const connectSettings = `group.id=app.connect
config.storage.topic=app.connect-configs
offset.storage.topic=app.connect-offsets
status.storage.topic=app.connect-status
offset.storage.partitions=1
status.storage.partitions=1
key.converter=org.apache.kafka.connect.json.JsonConverter
key.converter.schemas.enable=false
value.converter=org.apache.kafka.connect.json.JsonConverter
value.converter.schemas.enable=false
exactly.once.source.support=enabled
plugin.discovery=service_load
scheduled.rebalance.max.delay.ms=0
task.shutdown.graceful.timeout.ms=60000`

// Without a cache, each input record produces one output record.
const streamsSettings = `application.id=app.streams
processing.guarantee=exactly_once_v2
statestore.cache.max.bytes=0
dsl.store.suppliers.class=org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers
replication.factor=3
commit.interval.ms=1000
consumer.session.timeout.ms=15000`

// pipeline is a Connect worker with Debezium, and the Streams application that reads its output.
type pipeline struct {
	*site
	connectURL       string
	connect, streams *process
}

func (r *run) compileApplications() {
	ctx, cancel := context.WithTimeout(r.Context(), 3*waitTimeout)
	defer cancel()
	jars, err := cluster.ProjectJars(ctx, "qualify", "e2e/qualify/testdata/pom.xml")
	r.must("download Debezium and Kafka", err)
	r.classPath = r.path("classes") + ":" + filepath.Join(jars, "*")
	r.execute("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", r.classPath, "-d", r.path("classes"),
		"testdata/Totals.java")
	for _, name := range []string{"debezium-connector-postgres", "connect-runtime", "kafka-streams"} {
		files, _ := filepath.Glob(filepath.Join(jars, name+"-*.jar")) // fails only for a bad pattern
		for _, f := range files {
			r.report.software = append(r.report.software, strings.TrimSuffix(filepath.Base(f), ".jar"))
		}
	}
}

func (s *site) startPipeline() *pipeline {
	p := &pipeline{site: s, connectURL: fmt.Sprint("http://127.0.0.1:", cluster.FreeRange(s.r, 1))}
	p.startConnect()
	p.startStreams()
	return p
}

func (p *pipeline) startConnect() {
	file := p.writeProperties("connect", connectSettings, "listeners="+p.connectURL)
	p.connect = p.startJava("connect", "org.apache.kafka.connect.cli.ConnectDistributed", file)
}

func (p *pipeline) startStreams() {
	file := p.writeProperties("streams", streamsSettings, "state.dir="+p.r.path(p.name+"-state"))
	p.streams = p.startJava("streams", "Totals", file, ordersTopic, totalsTopic)
}

func (p *pipeline) startJava(name string, args ...string) *process {
	args = slices.Concat(jvmOptions, []string{"-cp", p.r.classPath}, args)
	return p.r.startProcess(p.name+"-"+name, exec.Command("java", args...))
}

// writeProperties writes an application's settings and those of its connections to a file.
func (p *pipeline) writeProperties(name string, lines ...string) (path string) {
	lines = append(lines, "bootstrap.servers="+strings.Join(p.Seeds(), ","))
	for _, prefix := range []string{"", "producer.", "consumer.", "admin."} {
		lines = append(lines, prefix+"security.protocol=SASL_SSL", prefix+"sasl.mechanism=SCRAM-SHA-512",
			prefix+"ssl.truststore.type=PEM", prefix+"ssl.truststore.location="+p.r.caFile(),
			prefix+"sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "+
				fmt.Sprintf("username=%q password=%q;", appUser, password))
	}
	return p.r.writeFile(p.name+"-"+name+".properties", lines...)
}

func (p *pipeline) createConnector() {
	p.r.await("create the connector", func(ctx context.Context) error {
		p.connect.requireRunning()
		return p.r.requestJSON(ctx, http.MethodPut, p.connectURL+"/connectors/orders/config", map[string]string{
			"connector.class":      "io.debezium.connector.postgresql.PostgresConnector",
			"exactly.once.support": "required",
			"database.hostname":    "127.0.0.1",
			"database.port":        p.r.db.port,
			"database.user":        "postgres",
			"database.dbname":      "postgres",
			"plugin.name":          "pgoutput",
			"topic.prefix":         "app",
			"tombstones.on.delete": "false",
		}, nil)
	})
}

// await is like run.await, but also supervises the applications.
func (p *pipeline) await(operation string, check func(context.Context) error) {
	p.r.Helper()
	tick := time.Tick(15 * time.Second)
	p.r.await(p.name+": "+operation, func(ctx context.Context) error {
		p.connect.requireRunning()
		p.streams.requireRunning()
		select {
		case <-tick:
			p.restartFailedTask(ctx)
		default:
		}
		return check(ctx)
	})
}

// restartFailedTask acts as the operator, because Connect never restarts a task, even after a
// transaction timeout. The caller repeats it if the worker is unavailable.
func (p *pipeline) restartFailedTask(ctx context.Context) {
	var status struct{ State, Trace string }
	url := p.connectURL + "/connectors/orders/tasks/0"
	if p.r.requestJSON(ctx, http.MethodGet, url+"/status", nil, &status) != nil || status.State != "FAILED" {
		return
	}
	if p.r.requestJSON(ctx, http.MethodPost, url+"/restart", nil, nil) == nil {
		cause, _, _ := strings.Cut(status.Trace, "\n")
		p.r.logEvent("%s: restarted the failed Debezium task: `%.300s`", p.name, cause)
		p.r.report.counts[failedTasks]++
	}
}

func (p *pipeline) stop() {
	p.streams.stop(syscall.SIGTERM)
	p.connect.stop(syscall.SIGTERM)
	log, err := os.ReadFile(p.streams.log)
	p.r.must("read the Streams log", err)
	for line := range strings.SplitSeq(string(log), "\n") {
		if cause, ok := strings.CutPrefix(line, "THREAD FAILED: "); ok {
			p.r.logEvent("%s: Streams replaced a thread during the run: `%.300s`", p.name, cause)
			p.r.report.counts[failedThreads]++
		}
	}
}
