//go:build helm && linux

package helm

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/actors/security/certs"
)

const partitions = 4

// release is an installation of the packaged chart.
type release struct {
	*kubernetes
	args    []string // arguments of the latest successful upgrade
	records []string // values acknowledged to the external client
}

// newRelease packages the chart and takes its values from the examples in the Kubernetes guide.
func newRelease(t *testing.T) *release {
	r := &release{kubernetes: startKubernetes(t)}
	r.check(r.helm("package", "../../deploy/helm/troupe", "--version=1.0.0", "--destination", r.dir))
	r.args = []string{"upgrade", "--install", "orders", filepath.Join(r.dir, "troupe-1.0.0.tgz")}
	guide, err := os.ReadFile("../../docs/guides/kubernetes.md")
	r.check(err)
	for i, example := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(guide, -1) {
		name := fmt.Sprintf("values-%d.yaml", i)
		r.writeFiles(r.dir, map[string][]byte{name: example[1]})
		r.args = append(r.args, "-f", filepath.Join(r.dir, name))
	}
	return r
}

// upgrade applies a Helm flag, checks the number of containers that start, and uses the cluster.
func (r *release) upgrade(flag string, replicas, wantStarts int) {
	r.t.Helper()
	r.t.Log("helm upgrade", flag)
	r.args, r.starts = append(r.args, flag), 0
	r.check(r.helm(r.args...))
	r.issueCertificates()
	r.awaitRollout(replicas)
	if r.starts != wantStarts {
		r.t.Fatalf("started %d containers, want %d", r.starts, wantStarts)
	}
	r.exposeServices()
	r.awaitOutput(r.pods[0].sandbox, "cluster status", ": healthy", "zone-0", "zone-1", "zone-2")
	r.awaitOutput(r.external, "broker list", fmt.Sprintf("kafka-%d.example.com", replicas-1))
	if len(r.records) == 0 {
		r.awaitOutput(r.external, fmt.Sprint("topic create orders --replicas 3 --partitions ", partitions))
	}
	for p := range partitions {
		value := fmt.Sprintf("record-%03d", len(r.records))
		r.awaitOutput(r.external, fmt.Sprintf("produce orders --partition %d %s", p, value))
		r.records = append(r.records, value)
	}
	r.awaitOutput(r.external, "consume orders --exit", r.records...)
}

func (r *release) awaitOutput(s *sandbox, command string, want ...string) {
	r.t.Helper()
	r.eventually(command, func() error {
		out, err := s.run(command)
		if err == nil && slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(out, w) }) {
			return fmt.Errorf("got %q, want %q", out, want)
		}
		return err
	})
}

func (r *release) expectError(err error, want string) {
	r.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		r.t.Fatalf("got error %v, want %q", err, want)
	}
}

func (r *release) expectRejected(flag, want string) {
	r.t.Helper()
	r.expectError(r.helm(append(slices.Clone(r.args), flag)...), want)
}

func TestChartLifecycle(t *testing.T) {
	r := newRelease(t)
	r.create(coreAPI+"secrets", "orders-users", object{"stringData": object{"users": "admin:secret\nguest:secret\n"}})
	r.create(coreAPI+"secrets", "orders-metrics",
		object{"stringData": object{"username": "admin", "password": "secret"}})
	r.external.env = []string{
		"HOME=/", "TROUPE_X_SSL_CA_LOCATION=/etc/ca.crt", "TROUPE_X_BOOTSTRAP_SERVERS=kafka-bootstrap.example.com:9092",
		"TROUPE_X_SECURITY_PROTOCOL=SASL_SSL", "TROUPE_X_SASL_USERNAME=admin", "TROUPE_X_SASL_PASSWORD=secret",
	}
	r.upgrade("--values=testdata/overrides.yaml", 3, 3)
	_, err := r.external.run("topic create denied -X sasl.username=guest")
	r.expectError(err, "TOPIC_AUTHORIZATION_FAILED")
	_, err = r.external.run("broker list -X sasl.password=wrong")
	r.expectError(err, "SASL_AUTHENTICATION_FAILED")
	r.checkServiceMonitor()
	r.checkPrometheusRule()

	r.upgrade("--set=replicas=4", 4, 1)
	r.upgrade(`--set=settings.num\.partitions=2`, 4, 4)

	r.expectRejected("--set=initialMembers=1", "initialMembers cannot change")
	r.expectRejected("--set=replicas=3", "confirmScaleDownAtRevision=4")
	r.awaitOutput(r.pods[0].sandbox, "cluster decommission 3 --yes --wait")
	r.upgrade("--set=replicas=3,confirmScaleDownAtRevision=4", 3, 0)

	r.expectRejected("--set=storage.size=200Gi", "Expand the volumes")
	r.check(r.request("DELETE", statefulSet+"?propagationPolicy=Orphan", nil, nil))
	r.eventually("StatefulSet is deleted", func() error {
		if r.request("GET", statefulSet, nil, nil) == nil {
			return errors.New("it still exists")
		}
		return nil
	})
	r.upgrade("--set=storage.size=200Gi", 3, 0)

	r.issueSecret("client", certs.Request{Name: "client"})
	r.writeFiles(r.external.root, r.secret("client"))
	r.external.env = []string{
		"HOME=/", "TROUPE_X_SSL_CA_LOCATION=/ca.crt", "TROUPE_X_BOOTSTRAP_SERVERS=kafka-bootstrap.example.com:31090",
		"TROUPE_X_SECURITY_PROTOCOL=SSL", "TROUPE_X_SSL_CERTIFICATE_LOCATION=/tls.crt",
		"TROUPE_X_SSL_KEY_LOCATION=/tls.key",
	}
	r.upgrade("--values=testdata/mtls.yaml", 3, 3)
}

// checkServiceMonitor scrapes the brokers as the ServiceMonitor specifies, and loads a console page
// that requires connections to all brokers.
func (r *release) checkServiceMonitor() {
	type secretKey struct{ Name, Key string }
	spec := get[struct {
		Spec struct {
			Selector  struct{ MatchLabels map[string]string }
			Endpoints []struct {
				Port, Path, Scheme string
				BasicAuth          struct{ Username, Password secretKey }
				TLSConfig          struct {
					ServerName string
					CA         struct{ Secret secretKey }
				}
			}
		}
	}](r.controlPlane, monitoringAPI+"servicemonitors/orders-troupe").Spec
	selected := slices.DeleteFunc(list[service](r.controlPlane, coreAPI+"services"), func(s service) bool {
		return !matches(spec.Selector.MatchLabels, s.Metadata.Labels)
	})
	if len(selected) != 1 {
		r.t.Fatalf("ServiceMonitor selects %d Services, want 1", len(selected))
	}
	e, read := spec.Endpoints[0], func(k secretKey) []byte { return r.secret(k.Name)[k.Key] }
	client := httpClient(verifyWith(read(e.TLSConfig.CA.Secret), e.TLSConfig.ServerName))
	for _, p := range r.pods {
		u := url.URL{Scheme: e.Scheme, Host: p.address(e.Port), Path: e.Path}
		_, err := readResponse(client.Get(u.String()))
		r.expectError(err, "401 Unauthorized")
		u.User = url.UserPassword(string(read(e.BasicAuth.Username)), string(read(e.BasicAuth.Password)))
		for path, want := range map[string]string{e.Path: "troupe_", "/console/topics/orders/messages": "record-003"} {
			u.Path = path
			if body, err := readResponse(client.Get(u.String())); !strings.Contains(string(body), want) {
				r.t.Errorf("%s of %s: got %s and error %v, want %q", path, p.Metadata.Name, body, err, want)
			}
		}
	}
}

func (r *release) checkPrometheusRule() {
	text, err := os.ReadFile("../../deploy/observability/rules.yml")
	r.check(err)
	var want object
	r.check(yaml.Unmarshal(text, &want))
	got := get[struct{ Spec object }](r.controlPlane, monitoringAPI+"prometheusrules/orders-troupe").Spec
	if !reflect.DeepEqual(got, want) {
		r.t.Errorf("got PrometheusRule %v, want %v", got, want)
	}
}
