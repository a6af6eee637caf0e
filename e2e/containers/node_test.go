//go:build containers

package containers

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// freeAddress returns a loopback address on which Docker can publish a port.
func freeAddress(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}

func TestNodeHealthCheckAndCLIFindAnyListener(t *testing.T) {
	// 9094 is also the default HTTP port.
	for name, listeners := range map[string]string{"29092": "A://:29092,B://:9092", "9094": "A://:9092,B://:9094"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := start(t, insecure, "--env=TROUPE_LISTENERS="+listeners,
				"--env=TROUPE_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT,B:PLAINTEXT", minimalImage)
			c.awaitHealthy(t)
			c.exec(t, "troupe", "produce", "orders", "hello")
		})
	}
}

// The advertised address is unreachable from inside the container.
func TestNodeWithMappedPortServesCLIAndConsole(t *testing.T) {
	for _, image := range []string{minimalImage, kafkaImage} {
		t.Run(image, func(t *testing.T) {
			address := freeAddress(t)
			c := start(t, insecure, "--publish", address+":9092", "--publish=127.0.0.1::8080",
				"--env=TROUPE_LISTENERS=PLAINTEXT://:9092", "--env=TROUPE_ADVERTISED_LISTENERS=PLAINTEXT://"+address,
				"--env=TROUPE_HTTP_LISTEN=:8080", "--env=TROUPE_CONSOLE_ENABLED=true", image)
			c.awaitHealthy(t)
			produce(t, address, "hello")
			requireContains(t, c.exec(t, "troupe", "consume", "orders", "--exit"), "hello")

			client := http.Client{Timeout: timeout}
			console := "http://" + run(t, "docker", "port", string(c), "8080") + "/console/"
			response, err := client.Get(console + "topics/orders/messages")
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			page, err := io.ReadAll(response.Body)
			if err != nil {
				t.Fatal(err)
			}
			requireContains(t, string(page), "hello")
		})
	}
}

func TestNodeRejectsSmallMemoryLimit(t *testing.T) {
	start(t, insecure, "--memory=128m", minimalImage).requireFailure(t, "memory limit", "256")
	start(t, insecure, "--memory=256m", minimalImage).awaitHealthy(t)
}

func TestNodeRejectsSmallVolume(t *testing.T) {
	start(t, insecure, "--tmpfs=/var/lib/troupe:size=2g", minimalImage).requireFailure(t, "requires at least")
}

func TestNodeLogsFailedPeerLookup(t *testing.T) {
	c := start(t, insecure, "--network=none", "--env=TROUPE_PEERS=1@localhost:9093,2@typo.invalid:9093", minimalImage)
	polltest.Within(t, timeout, "logged lookup error", func(context.Context) error {
		_, err := try("sh", "-c", "docker logs "+string(c)+" 2>&1 | grep 'lookup typo.invalid'")
		return err
	})
}

func TestNodeExplainsUnwritableBindMount(t *testing.T) {
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	volume := "--volume=" + dir + ":/var/lib/troupe"
	start(t, insecure, volume, minimalImage).requireFailure(t, "is not writable by user", "chown")
	start(t, insecure, volume, "--user", strconv.Itoa(os.Getuid()), minimalImage).awaitHealthy(t)
}

func TestDevClusterServesPublishedPorts(t *testing.T) {
	start(t, "--publish=127.0.0.1:9092:9092", "--publish=127.0.0.1:9102:9102", "--publish=127.0.0.1:9112:9112",
		minimalImage, "dev", "--listen", "0.0.0.0").awaitHealthy(t)
	produce(t, "127.0.0.1:9092", "a", "b", "c")
	requireRecords(t, "127.0.0.1:9092", "a", "b", "c")
}
