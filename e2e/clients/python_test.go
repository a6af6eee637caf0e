//go:build clients

package clients

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// kafkaPythonExtras provides the compression codecs, and six for kafka-python 2.0.2 on recent
// Python versions. lz4 has no wheel for Python 3.15, so pip builds it with the C compiler.
var kafkaPythonExtras = []string{"python-snappy==0.7.3", "lz4==4.4.5", "zstandard==0.26.0", "six==1.17.0"}

const kafkaPythonNewest, kafkaPythonOld = "kafka-python==3.0.13", "kafka-python==2.0.2"

// newPythonClient installs packages in a virtual environment and returns a client that runs script
// from testdata.
func newPythonClient(t *testing.T, c seedProvider, name, script, interpreter string, packages ...string) client {
	t.Helper()
	bin := installVirtualenv(t, name, interpreter, packages...)
	cl := newDriverClient(c, func(args ...string) *exec.Cmd {
		return exec.Command(bin, append([]string{testdataPath(t, script)}, args...)...)
	})
	cl.codecs = allCodecs
	return cl
}

// installVirtualenv installs packages in a virtual environment and returns its interpreter path.
func installVirtualenv(t *testing.T, name, interpreter string, packages ...string) string {
	t.Helper()
	dir := ensureInstalled(t, name, interpreter+" "+strings.Join(packages, " "), func(dir string) {
		mustRun(t, exec.Command(interpreter, "-m", "venv", dir), "")
		mustRun(t, exec.Command(filepath.Join(dir, "bin", "pip"),
			append([]string{"install", "--quiet"}, packages...)...), "")
	})
	return filepath.Join(dir, "bin", "python")
}

// requirePython returns the path of the system's python3, or fails the test.
func requirePython(t *testing.T) string {
	t.Helper()
	return requireTool(t, "python3", "Python 3.15 or later with venv")
}

// testKafkaPython runs the contract test with the newest pinned kafka-python.
func testKafkaPython(t *testing.T, c *cluster.Cluster) {
	runContractTest(t, c, kafkaPythonClient(t, c))
}

func kafkaPythonClient(t *testing.T, c seedProvider) client {
	t.Helper()
	packages := append([]string{kafkaPythonNewest}, kafkaPythonExtras...)
	return newPythonClient(t, c, "kafka-python", "kafka_python.py", requirePython(t), packages...)
}

// testKafkaPython202 runs the contract test with the widely installed 2020 release.
func testKafkaPython202(t *testing.T, c *cluster.Cluster) {
	packages := append([]string{kafkaPythonOld}, kafkaPythonExtras...)
	runContractTest(t, c, newPythonClient(t, c, "kafka-python-2.0.2", "kafka_python.py", requirePython(t), packages...))
}

// confluentPackage pins the confluent-kafka-python version.
const confluentPackage = "confluent-kafka==2.17.0"

// testConfluent runs the contract test with confluent-kafka-python and its bundled librdkafka.
func testConfluent(t *testing.T, c *cluster.Cluster) { runContractTest(t, c, confluentClient(t, c)) }

// testConfluentConsumerProtocol runs the contract test with KIP-848.
func testConfluentConsumerProtocol(t *testing.T, c *cluster.Cluster) {
	runContractTest(t, c, confluentClient(t, c).withConsumerProtocol())
}

func confluentClient(t *testing.T, c seedProvider) client {
	t.Helper()
	return newPythonClient(t, c, "confluent-kafka-python", "confluent_kafka_python.py", requirePython(t),
		confluentPackage)
}
