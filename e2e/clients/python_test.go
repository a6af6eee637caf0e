//go:build clients

package clients

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// What a user of kafka-python installs to have every codec, and 2.0.2 on a Python of today.
var kafkaPythonExtras = []string{"python-snappy==0.7.3", "lz4==4.4.5", "zstandard==0.25.0", "six==1.17.0"}

const kafkaPythonNewest, kafkaPythonOld = "kafka-python==3.0.12", "kafka-python==2.0.2"

// python installs packages in a virtual environment, and returns the client that is a program of
// testdata.
func python(t *testing.T, c brokers, name, script, interpreter string, packages ...string) client {
	t.Helper()
	bin := pythonWith(t, name, interpreter, packages...)
	cl := program(c, func(args ...string) *exec.Cmd {
		return exec.Command(bin, append([]string{testdataPath(t, script)}, args...)...)
	})
	cl.codecs = allCodecs
	return cl
}

// pythonWith is a Python that has some packages.
func pythonWith(t *testing.T, name, interpreter string, packages ...string) string {
	t.Helper()
	dir := ensureInstalled(t, name, interpreter+" "+strings.Join(packages, " "), func(dir string) {
		run(t, exec.Command(interpreter, "-m", "venv", dir), "")
		run(t, exec.Command(filepath.Join(dir, "bin", "pip"), append([]string{"install", "--quiet"}, packages...)...), "")
	})
	return filepath.Join(dir, "bin", "python")
}

// python3 is the system's Python.
func python3(t *testing.T) string {
	t.Helper()
	return requireTool(t, "python3", "Python 3.9 or later with venv (Debian: apt-get install python3-venv)")
}

// kafkaPython is the newest kafka-python.
func kafkaPython(t *testing.T, c *cluster.Cluster) { runContractTest(t, c, kafkaPythonClient(t, c)) }

func kafkaPythonClient(t *testing.T, c brokers) client {
	t.Helper()
	packages := append([]string{kafkaPythonNewest}, kafkaPythonExtras...)
	return python(t, c, "kafka-python", "kafka_python.py", python3(t), packages...)
}

// kafkaPython202 is the version of 2020 that many still have installed.
func kafkaPython202(t *testing.T, c *cluster.Cluster) {
	packages := append([]string{kafkaPythonOld}, kafkaPythonExtras...)
	runContractTest(t, c, python(t, c, "kafka-python-2.0.2", "kafka_python.py", python3(t), packages...))
}

// confluentPackage is confluent-kafka-python as it is tested.
const confluentPackage = "confluent-kafka==2.16.1"

// confluentKafka is confluent-kafka-python with the librdkafka of its wheel.
func confluentKafka(t *testing.T, c *cluster.Cluster) { runContractTest(t, c, librdkafka(t, c)) }

// confluentKafkaConsumerProtocol is the same with groups whose coordinator assigns the work.
func confluentKafkaConsumerProtocol(t *testing.T, c *cluster.Cluster) {
	runContractTest(t, c, librdkafka(t, c).byConsumerProtocol())
}

func librdkafka(t *testing.T, c brokers) client {
	t.Helper()
	return python(t, c, "confluent-kafka-python", "confluent_kafka_python.py", python3(t), confluentPackage)
}
