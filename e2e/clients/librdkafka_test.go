//go:build clients

package clients

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// The Debian source package of librdkafka and its APT repository.
const (
	librdkafkaSource = "librdkafka=2.8.0-1"
	debianSources    = "deb-src http://deb.debian.org/debian trixie main\n"
)

// TestLibrdkafkaSuite runs librdkafka's ACL, authentication and admin tests.
func TestLibrdkafkaSuite(t *testing.T) {
	dir := buildLibrdkafkaTests(t)
	// These tests call kafka-acls.sh, a symlink to troupe, without authenticating.
	open := func(t *testing.T, nodes int) []string {
		c := troupetest.Start(t, troupetest.Nodes(nodes),
			troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
			troupetest.Setting("allow.everyone.if.no.acl.found", "true"))
		return []string{"bootstrap.servers=" + c.Address(1)}
	}
	t.Run("acls", func(t *testing.T) {
		runLibrdkafkaTests(t, dir, open(t, 1), "0115_producer_auth", "0119_consumer_auth")
	})
	t.Run("administration", func(t *testing.T) { runLibrdkafkaTests(t, dir, open(t, 3), "0081_admin") })
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-512"} {
		t.Run(mechanism, func(t *testing.T) {
			h := startSecureCluster(t, troupetest.Setting("connections.max.reauth.ms", "5000"))
			client := []string{
				"bootstrap.servers=" + h.addresses[0], "security.protocol=SASL_SSL", "ssl.ca.location=" + h.caFile,
				"sasl.mechanism=" + mechanism, "sasl.username=alice", "sasl.password=" + password,
			}
			runLibrdkafkaTests(t, dir, client, "0135_sasl_credentials", "0142_reauthentication")
		})
	}
}

// buildLibrdkafkaTests builds librdkafka's tests and returns their directory.
func buildLibrdkafkaTests(t *testing.T) string {
	t.Helper()
	requireTool(t, "apt-get", "use Debian, which provides the librdkafka source package")
	requireTool(t, "g++", "apt-get install g++ make libssl-dev zlib1g-dev")
	dir := ensureInstalled(t, "librdkafka", debianSources+librdkafkaSource+librdkafkaBuild, func(dir string) {
		if err := os.WriteFile(filepath.Join(dir, "sources.list"), []byte(debianSources), 0o644); err != nil {
			t.Fatal(err)
		}
		build := exec.CommandContext(t.Context(), "sh", "-euc", librdkafkaBuild, "sh", librdkafkaSource,
			fmt.Sprint(runtime.NumCPU()))
		build.Dir = dir
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out[max(0, len(out)-4000):])
		}
	})
	return filepath.Join(dir, "source", "tests")
}

// librdkafkaBuild downloads and builds librdkafka without modifying the system's APT lists.
const librdkafkaBuild = `
mkdir lists source
apt() {
	apt-get -q -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=/dev/null -o Dir::State::Lists="$PWD/lists" \
		-o Dir::Cache="$PWD" -o APT::Sandbox::User=root "$@"
}
apt update
apt source --download-only "$1"
tar -xf librdkafka_*.orig.tar.* -C source --strip-components 1
cd source
./configure --disable-optimization --disable-gssapi --disable-curl
make -j "$2" libs
make -j "$2" -C tests build
`

// runLibrdkafkaTests runs the named tests with the given client properties. All must pass without
// being skipped.
func runLibrdkafkaTests(t *testing.T, dir string, client []string, tests ...string) {
	t.Helper()
	kafka := t.TempDir()
	conf := filepath.Join(kafka, "test.conf")
	troupe, err := cluster.Binary()
	for _, step := range []func() error{
		func() error { return os.WriteFile(conf, []byte(strings.Join(client, "\n")+"\n"), 0o600) },
		func() error { return os.Mkdir(filepath.Join(kafka, "bin"), 0o755) },
		func() error { return os.Symlink(troupe, filepath.Join(kafka, "bin", "kafka-acls.sh")) },
	} {
		if err == nil {
			err = step()
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	run := exec.CommandContext(t.Context(), "./test-runner")
	run.Dir = dir
	// CI=1 relaxes librdkafka's timing checks.
	run.Env = append(os.Environ(), "CI=1", "TESTS="+strings.Join(tests, ","),
		"TEST_KAFKA_VERSION=4.0.0", "RDKAFKA_TEST_CONF="+conf, "KAFKA_PATH="+kafka,
		"LD_LIBRARY_PATH="+filepath.Join(dir, "..", "src")+":"+filepath.Join(dir, "..", "src-cpp"))
	out, err := run.CombinedOutput()
	output := string(out[max(0, len(out)-8000):])
	if err != nil {
		t.Errorf("%v\n%s", err, output)
	}
	for _, name := range tests {
		if !regexp.MustCompile(`\b` + name + ` +\| +PASSED\b`).MatchString(output) {
			t.Errorf("%s did not pass:\n%s", name, output)
		}
	}
}
