//go:build helm && linux

package helm

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	timeout = 5 * time.Minute

	coreAPI       = "/api/v1/namespaces/default/"
	monitoringAPI = "/apis/monitoring.coreos.com/v1/namespaces/default/"
	statefulSet   = "/apis/apps/v1/namespaces/default/statefulsets/orders-troupe"
)

type object = map[string]any

type objectMeta struct {
	Name, UID, DeletionTimestamp string
	Labels, Annotations          map[string]string
}

// controlPlane runs etcd, kube-apiserver and kube-controller-manager on the loopback interface.
type controlPlane struct {
	t               *testing.T
	dir, url, token string
	authority       *certs.Authority
	caPEM           []byte
	client          *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	port := cluster.FreeRange(t, 3)
	c := &controlPlane{t: t, dir: t.TempDir(), url: fmt.Sprint("https://127.0.0.1:", port), token: rand.Text()}
	var err error
	c.authority, err = certs.NewAuthority("test")
	c.check(err)
	c.caPEM, _ = c.authority.PEM()
	c.client = httpClient(verifyWith(c.caPEM, ""))
	cert, key, err := c.authority.Issue(certs.Request{Name: "apiserver", Hosts: []string{"127.0.0.1"}})
	c.check(err)
	c.writeFiles(c.dir, map[string][]byte{
		"ca.crt": c.caPEM, "tls.crt": cert, "tls.key": key, "tokens.csv": []byte(c.token + ",admin,1,system:masters"),
		"kubeconfig": fmt.Appendf(nil, `apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: %q, certificate-authority: ca.crt}}]
users: [{name: test, user: {token: %q}}]
contexts: [{name: test, context: {cluster: test, user: test}}]
current-context: test`, c.url, c.token),
	})
	etcd := fmt.Sprint("http://127.0.0.1:", port+1)
	c.startDaemon("etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		fmt.Sprint("--listen-peer-urls=http://127.0.0.1:", port+2))
	c.startDaemon("kube-apiserver", "--etcd-servers="+etcd, fmt.Sprint("--secure-port=", port),
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
		"--tls-cert-file=tls.crt", "--tls-private-key-file=tls.key", "--token-auth-file=tokens.csv",
		"--service-account-key-file=tls.crt", "--service-account-signing-key-file=tls.key",
		"--service-account-issuer=https://localhost", "--service-cluster-ip-range=10.0.0.0/24",
		"--service-node-port-range=31090-32767", // random ports avoid the start of the range, which the chart uses
		"--authorization-mode=RBAC", "--watch-cache=false", "--feature-gates=PodTopologyLabelsAdmission=true")
	c.eventually("API server is ready", func() error { return c.request("GET", "/readyz", nil, nil) })
	c.eventually("namespace enforces the restricted pod security standard", func() error {
		return c.request("PATCH", "/api/v1/namespaces/default",
			object{"metadata": object{"labels": object{"pod-security.kubernetes.io/enforce": "restricted"}}}, nil)
	})
	c.defineResource("cert-manager.io", "Certificate")
	c.defineResource("monitoring.coreos.com", "ServiceMonitor")
	c.defineResource("monitoring.coreos.com", "PrometheusRule")
	c.startDaemon("kube-controller-manager", "--kubeconfig=kubeconfig", "--leader-elect=false", "--secure-port=0",
		"--feature-gates=WatchListClient=false", // streaming lists require a newer etcd
		"--controllers=statefulset,serviceaccount,garbagecollector")
	return c
}

func (c *controlPlane) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// eventually polls slowly, because most checks start a process or send several requests.
func (c *controlPlane) eventually(description string, check func() error) {
	c.t.Helper()
	tick := time.Tick(time.Second)
	polltest.Eventually(c.t, timeout, description, func(context.Context) error {
		err := check()
		if err != nil {
			<-tick
		}
		return err
	})
}

func (c *controlPlane) writeFiles(dir string, files map[string][]byte) {
	c.check(os.MkdirAll(dir, 0o755))
	for name, data := range files {
		c.check(os.WriteFile(filepath.Join(dir, name), data, 0o644))
	}
}

func (c *controlPlane) startDaemon(name string, args ...string) {
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.SysProcAttr = c.dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c.startProcess(name, cmd, func(start func() error) error { return start() })
}

// startProcess starts cmd through enter, and kills it when the test ends. The returned context is
// canceled when the process exits.
func (c *controlPlane) startProcess(name string, cmd *exec.Cmd, enter func(func() error) error) context.Context {
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	c.check(enter(cmd.Start))
	running, exited := context.WithCancel(context.Background())
	go func() { _ = cmd.Wait(); exited() }()
	c.t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited
		<-running.Done()
		if c.t.Failed() {
			c.t.Logf("last output of %s:\n%s", name, log.Bytes()[max(log.Len()-2000, 0):])
		}
	})
	return running
}

// defineResource registers a custom resource that accepts any fields.
func (c *controlPlane) defineResource(group, kind string) {
	plural := strings.ToLower(kind) + "s"
	schema := object{"openAPIV3Schema": object{"type": "object", "x-kubernetes-preserve-unknown-fields": true}}
	c.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", plural+"."+group, object{"spec": object{
		"group": group, "scope": "Namespaced", "names": object{"kind": kind, "plural": plural},
		"versions": []object{{"name": "v1", "served": true, "storage": true, "schema": schema}},
	}})
	c.eventually(kind+" is served", func() error { return c.request("GET", "/apis/"+group+"/v1/"+plural, nil, nil) })
}

func (c *controlPlane) create(path, name string, o object) {
	o["metadata"] = object{"name": name}
	c.check(c.request("POST", path, o, nil))
}

func get[T any](c *controlPlane, path string) (v T) {
	c.check(c.request("GET", path, nil, &v))
	return v
}

func list[T any](c *controlPlane, path string) []T { return get[struct{ Items []T }](c, path).Items }

func (c *controlPlane) secret(name string) map[string][]byte {
	return get[struct{ Data map[string][]byte }](c, coreAPI+"secrets/"+name).Data
}

func (c *controlPlane) request(method, path string, in object, out any) error {
	var body bytes.Buffer
	if in != nil {
		c.check(json.NewEncoder(&body).Encode(in))
	}
	r, err := http.NewRequest(method, c.url+path, &body)
	c.check(err)
	r.Header.Set("Authorization", "Bearer "+c.token)
	if method == "PATCH" {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	data, err := readResponse(c.client.Do(r))
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(data, out)
}

func readResponse(resp *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= 300 {
		return nil, fmt.Errorf("%s: %s: %s", resp.Request.URL.Path, resp.Status, data)
	}
	return data, err
}

func verifyWith(caPEM []byte, serverName string) *tls.Config {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(caPEM)
	return &tls.Config{RootCAs: pool, ServerName: serverName}
}

func httpClient(c *tls.Config) *http.Client {
	return &http.Client{Timeout: time.Minute, Transport: &http.Transport{TLSClientConfig: c}}
}

func (c *controlPlane) helm(args ...string) error {
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "helm", args...)
	cmd.Env = []string{"HOME=" + c.dir, "KUBECONFIG=" + filepath.Join(c.dir, "kubeconfig")}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("helm %s: %w: %s", args[0], err, out)
	}
	return nil
}

// issueCertificates replaces cert-manager. It writes a Secret for each Certificate.
func (c *controlPlane) issueCertificates() {
	type certificate struct {
		Spec struct {
			SecretName, CommonName      string
			DNSNames, IPAddresses, URIs []string
		}
	}
	for _, o := range list[certificate](c, "/apis/cert-manager.io/v1/certificates") {
		s := o.Spec
		c.issueSecret(s.SecretName, certs.Request{
			Name: s.CommonName, Hosts: append(s.DNSNames, s.IPAddresses...), URI: strings.Join(s.URIs, ""),
		})
	}
}

func (c *controlPlane) issueSecret(name string, r certs.Request) {
	cert, key, err := c.authority.Issue(r)
	c.check(err)
	_ = c.request("DELETE", coreAPI+"secrets/"+name, nil, nil) // it may not exist
	c.create(coreAPI+"secrets", name, object{"data": object{"tls.crt": cert, "tls.key": key, "ca.crt": c.caPEM}})
}
