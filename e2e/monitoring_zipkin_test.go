//go:build observe && linux

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startZipkin starts the jar in ZIPKIN_JAR, or Zipkin from Maven Central, and returns its URL.
func startZipkin(t *testing.T) string {
	t.Helper()

	jar := os.Getenv("ZIPKIN_JAR")
	if jar == "" {
		dir, err := cluster.ProjectJars(t.Context(), "zipkin", "e2e/testdata/zipkin/pom.xml")
		if err != nil {
			t.Fatalf("download Zipkin: %v", err)
		}
		jars, _ := filepath.Glob(filepath.Join(dir, "zipkin-server-*.jar"))
		if len(jars) != 1 {
			t.Fatalf("got the Zipkin jars %q, want exactly one", jars)
		}
		jar = jars[0]
	}

	port := fmt.Sprint(cluster.FreeRange(t, 1))
	startBackground(t, t.TempDir(), "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-jar", jar,
		"--armeria.ports[0].ip=127.0.0.1", "--armeria.ports[0].port="+port, "--armeria.ports[0].protocols[0]=http")

	url := "http://127.0.0.1:" + port
	polltest.Within(t, launcherTimeout, "Zipkin is ready", func(ctx context.Context) error {
		_, err := fetchBody(ctx, url+"/health")
		return err
	})
	return url
}

// displayedSpan holds the properties that both trace viewers display.
type displayedSpan struct {
	Parent, Name, Node string
	Duration           time.Duration
}

// equal allows for Zipkin's resolution of one microsecond.
func (s displayedSpan) equal(other displayedSpan) bool {
	return s.Parent == other.Parent && s.Name == other.Name && s.Node == other.Node &&
		(s.Duration-other.Duration).Abs() <= time.Microsecond
}

// readZipkinTrace returns spans by ID from the API of Zipkin's web UI.
func readZipkinTrace(ctx context.Context, url string) (map[string]displayedSpan, error) {
	body, err := fetchBody(ctx, url)
	if err != nil {
		return nil, err
	}

	var list []struct {
		ID, ParentID, Name string
		Duration           int64 // microseconds
		Tags               map[string]string
	}
	err = json.Unmarshal(body, &list)

	spans := map[string]displayedSpan{}
	for _, s := range list {
		duration := time.Duration(s.Duration) * time.Microsecond
		spans[s.ID] = displayedSpan{
			Parent: s.ParentID, Name: s.Name, Node: s.Tags["troupe.node.id"], Duration: duration,
		}
	}
	return spans, err
}

var waterfallRow = regexp.MustCompile(
	`data-span="(\w+)"\s+data-parent="(\w*)"\s+data-name="([^"]+)"\s+data-node="(\d+)"\s+data-nanos="(\d+)"`)

// readConsoleTrace returns spans by ID from the console's waterfall.
func readConsoleTrace(ctx context.Context, url string) (map[string]displayedSpan, error) {
	page, err := fetchBody(ctx, url)
	spans := map[string]displayedSpan{}
	for _, m := range waterfallRow.FindAllStringSubmatch(string(page), -1) {
		duration, _ := time.ParseDuration(m[5] + "ns") // The pattern matches only digits.
		spans[m[1]] = displayedSpan{Parent: m[2], Name: m[3], Node: m[4], Duration: duration}
	}
	return spans, err
}

func TestObserveZipkinMatchesConsole(t *testing.T) {
	zipkin := startZipkin(t)
	t.Setenv("ZIPKIN_URL", zipkin)
	installCollector(t, installPrometheus(t))
	port := cluster.FreeRange(t, 30)
	l := startLauncher(t, port, "--topic=traced:1")
	l.waitOutputWithin("Dashboards:", launcherTimeout)

	trace, _, header := traceparent(true)
	produce(t, newClient(t, port), &kgo.Record{Topic: "traced", Headers: []kgo.RecordHeader{header}})

	polltest.Within(t, time.Minute, "both viewers show the trace", paced(func(ctx context.Context) error {
		want, err := readZipkinTrace(ctx, zipkin+"/api/v2/trace/"+trace)
		if err != nil {
			return err
		}
		got, err := readConsoleTrace(ctx, fmt.Sprintf("http://127.0.0.1:%d/console/traces/%s", port+2, trace))
		if err != nil {
			return err
		}

		counts := map[string]int{}
		for _, s := range got {
			counts[s.Name]++
		}
		switch {
		case counts["produce"] != 1:
			return fmt.Errorf("the console shows %d produce spans, want 1: %v", counts["produce"], got)
		case counts["sync"] != 3:
			return fmt.Errorf("the console shows %d sync spans, want 3: %v", counts["sync"], got)
		case !maps.EqualFunc(got, want, displayedSpan.equal):
			return fmt.Errorf("the traces differ\nconsole: %v\nZipkin:  %v", got, want)
		}

		t.Logf("both viewers show the same %d spans: %v", len(got), counts)
		return nil
	}))

	_ = l.cmd.Process.Signal(os.Interrupt)
	l.waitStopped(0)
}
