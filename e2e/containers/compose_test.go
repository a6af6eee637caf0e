//go:build containers

package containers

import (
	"crypto/rand"
	"slices"
	"strings"
	"testing"
)

// newProject returns a function that runs Compose on a new project, which is deleted when the test
// ends. The files publish fixed ports, so the tests cannot run in parallel.
func newProject(t *testing.T, file, image string) func(args ...string) string {
	t.Setenv("TROUPE_IMAGE", image)
	flags := []string{"--file", file, "--project-name", "troupe-test-" + strings.ToLower(rand.Text()[:8])}
	compose := func(args ...string) string {
		t.Helper()
		return run(t, tools+"conda/bin/docker-compose", slices.Concat(flags, args)...)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(compose("logs", "--tail=50"))
		}
		compose("down", "--volumes", "--timeout=0")
	})
	return compose
}

// The files are written for Kafka's images, except for the image name.
func TestComposeReplacesKafka(t *testing.T) {
	for file, replicas := range map[string]string{"apache-one-node.yaml": "1", "confluent-three-nodes.yaml": "3"} {
		t.Run(file, func(t *testing.T) {
			compose := newProject(t, "testdata/"+file, kafkaImage)
			values := strings.Fields("a b c d e f g h i j k l")
			requireContains(t, compose("run", "--rm", "create-topics"),
				"Created topic orders", "PartitionCount: 4", "ReplicationFactor: "+replicas)
			produce(t, "localhost:9092", values[:6]...)

			compose("down")
			if output := compose("run", "--rm", "create-topics"); strings.Contains(output, "Created topic") {
				t.Fatalf("the topic was lost:\n%s", output)
			}
			produce(t, "localhost:9092", values[6:]...)
			requireRecords(t, "localhost:9092", values...)
		})
	}
}

func TestComposeClusterSurvivesRestarts(t *testing.T) {
	compose := newProject(t, "../../deploy/docker/compose.yaml", minimalImage)
	up := []string{"up", "--no-build", "--pull=never", "--wait"}
	compose(up...)
	produce(t, "localhost:9092", "a", "b")
	compose("kill", "node2")
	produce(t, "localhost:9092", "c", "d")
	compose("down")
	compose(up...)
	requireRecords(t, "localhost:9092", "a", "b", "c", "d")
	inside := strings.Fields(compose("exec", "-T", "node1", "troupe", "consume", "orders", "--exit"))
	if len(inside) != 4 {
		t.Errorf("consumed %q inside a container, want 4 records", inside)
	}

	t.Run("engine restart", func(t *testing.T) {
		if !inSandbox() {
			t.Skip("the engine does not belong to the test")
		}
		ids := strings.Fields(compose("ps", "--quiet"))
		run(t, "../../.ci/sandbox/docker")
		for _, id := range ids {
			container(id).awaitHealthy(t)
		}
		requireRecords(t, "localhost:9092", "a", "b", "c", "d")
	})
}
