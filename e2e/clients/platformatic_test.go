//go:build clients

package clients

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// platformatic is @platformatic/kafka, the other client of Node.js. npm takes the newest version
// that runs on the machine's Node.js, of the two that package.json names.
func platformatic(t *testing.T, c *cluster.Cluster) {
	cl := platformaticClient(t, c)
	runContractTest(t, c, cl)
	output := run(t, cl.command("operate", strings.Join(c.Seeds(), ","), "topic.of.platformatic", "group-of-platformatic"), "")
	if output != "7200000 empty\ndeleted true\n" {
		t.Errorf("its administrator says %q", output)
	}
}

// platformaticConsumerProtocol is the same with groups whose coordinator assigns the work.
func platformaticConsumerProtocol(t *testing.T, c *cluster.Cluster) {
	runContractTest(t, c, platformaticClient(t, c).byConsumerProtocol())
}

func platformaticClient(t *testing.T, c brokers) client {
	t.Helper()
	node, modules := installNodeModules(t, "platformatic")
	cl := program(c, func(args ...string) *exec.Cmd {
		cmd := exec.Command(node, append([]string{testdataPath(t, "platformatic/client.js")}, args...)...)
		cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
		return cmd
	})
	cl.codecs = allCodecs
	if run(t, exec.Command(node, "-p", "'zstdCompressSync' in zlib"), "") != "true\n" {
		cl.codecs = allCodecs[:4] // it takes zstd from Node.js, which has it from version 22 on
	}
	return cl
}
