//go:build clients

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// nodeWithKafkaJS is Node.js, and where it finds the client and codecs of pure JavaScript.
func nodeWithKafkaJS(t *testing.T) (node, modules string) {
	t.Helper()
	return nodeWith(t, "kafkajs")
}

// nodeWith is Node.js, and where it finds what testdata/NAME/package.json names.
func nodeWith(t *testing.T, name string) (node, modules string) {
	t.Helper()
	node = tool(t, "node", "Node.js 20 or later (Debian: apt-get install nodejs)")
	manifest, err := os.ReadFile(source(t, name+"/package.json"))
	if err != nil {
		t.Fatal(err)
	}
	dir := installed(t, name, string(manifest), func(dir string) {
		npm := tool(t, "npm", "apt-get install npm")
		if err := os.WriteFile(filepath.Join(dir, "package.json"), manifest, 0o644); err != nil {
			t.Fatal(err)
		}
		run(t, exec.Command(npm, "install", "--prefix", dir, "--no-audit", "--no-fund", "--ignore-scripts"), "")
	})
	return node, filepath.Join(dir, "node_modules")
}

// kafkaJS is the client of Node.js.
func kafkaJS(t *testing.T, c *cluster.Cluster) { keepsContract(t, c, kafkaJSClient(t, c)) }

func kafkaJSClient(t *testing.T, c brokers) client {
	t.Helper()
	node, modules := nodeWithKafkaJS(t)
	cl := program(c, func(args ...string) *exec.Cmd {
		cmd := exec.Command(node, append([]string{source(t, "kafkajs/client.js")}, args...)...)
		cmd.Env = append(os.Environ(), "NODE_PATH="+modules)
		return cmd
	})
	cl.codecs = allCodecs
	return cl
}
