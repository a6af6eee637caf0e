//go:build helm && linux

package helm

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/security/certs"
)

const budgetViolation = "would violate the pod's disruption budget"

// evict requests an eviction, as kubectl drain does.
func (r *release) evict(id int, query string) error {
	name := fmt.Sprint("orders-troupe-", id)
	return r.request("POST", coreAPI+"pods/"+name+"/eviction"+query,
		object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": name}}, nil)
}

// awaitEvictable waits until all pods are ready and any one broker can be stopped.
func (r *release) awaitEvictable() {
	r.t.Helper()
	r.eventually("evictions are allowed", func() error {
		return errors.Join(r.evict(0, "?dryRun=All"), r.evict(1, "?dryRun=All"))
	})
}

func (r *release) loseVolume(id int) {
	r.kubectl(fmt.Sprintf("delete pvc/data-orders-troupe-%d pod/orders-troupe-%[1]d", id))
}

// awaitUnready waits until a broker's readiness check fails for the given reason.
func (r *release) awaitUnready(id int, reason string) {
	r.t.Helper()
	client := &http.Client{Timeout: 5 * time.Second}
	r.eventually(fmt.Sprintf("broker %d reports %q", id, reason), func() error {
		_, err := readResponse(client.Get("http://" + r.podHost(id) + ":9094/readyz"))
		if err == nil || !strings.Contains(err.Error(), reason) {
			return fmt.Errorf("got readiness error %v", err)
		}
		return nil
	})
}

func TestLifecycleUnderLoad(t *testing.T) {
	r := newRelease(t)
	r.upgrade("--set=insecure=true,initialMembers=1,replicas=1", 1)
	l := r.startLoad()
	r.upgrade("--set=replicas=3", 2)
	r.awaitEvictable()
	r.upgrade("--set=replicas=5", 2)
	r.awaitOutput(inPod(0, "cluster moves"), "moving 0, planned 0")

	r.expectError(r.helm("rollback", "orders", "2"), "cannot lower replicas")
	r.check(r.helm("rollback", "orders")) // Helm has left the release in the state pending-rollback.
	for _, id := range []int{3, 4} {
		r.expectError(r.tryUpgrade("--set=replicas=3"), "cannot lower replicas")
		r.awaitOutput("logs -l app.kubernetes.io/component=check --tail=-1", "troupe cluster decommission")
		r.awaitOutput("get statefulset/orders-troupe -o jsonpath={.spec.replicas}", "5")
		r.kubectl(inPod(0, fmt.Sprint("cluster decommission --yes --wait ", id)))
	}
	r.upgrade("--set=replicas=3", 0)

	for id := range 2 {
		r.awaitEvictable()
		r.loseVolume(id)
		r.awaitOutput(inPod(id, "cluster ready"))
		l.awaitWrites()
	}
	r.awaitEvictable()
	l.evictDuringRebuild()

	installed := r.kubectl(inPod(0, "version"))
	r.upgrade("--set=image.tag=upgraded", 3)
	if r.kubectl(inPod(0, "version")) == installed {
		t.Errorf("both images have version %s", installed)
	}
	r.awaitOutput(inPod(0, "cluster status"), ": healthy")
	l.verify()
}

// The new broker starts before the rollout, while it matches no member.
func TestRetentionChangesTogetherWithReplicas(t *testing.T) {
	const setRetention = `--set=settings.log\.retention\.hours=`
	r := newRelease(t, "--set=insecure=true")
	r.upgrade(setRetention+"48", 3)
	l := r.startLoad()

	r.upgrade(setRetention+"24,replicas=4", 4)

	r.awaitOutput(inPod(0, "config describe topic load --defaults"), "retention.ms", "86400000")
	admin := kadm.NewClient(r.newClient())
	r.eventually("the new broker has a replica", func() error {
		topics, err := admin.ListTopics(t.Context(), "load")
		for _, p := range topics["load"].Partitions {
			if slices.Contains(p.Replicas, 3) {
				return nil
			}
		}
		return errors.Join(err, errors.New("got none"))
	})
	if status := r.kubectl(inPod(0, "cluster status")); strings.Contains(status, "differ") {
		t.Errorf("got a difference after the rollout:\n%s", status)
	}
	l.verify()
}

// evictDuringRebuild replaces the volume of broker 2. Broker 1 must be evictable only afterward.
func (l *load) evictDuringRebuild() {
	l.kubectl(inPod(0, "topic create large --partitions 1"))
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	client, value := l.newClient(), make([]byte, 512<<10)
	rand.Read(value)
	for range 100 { // The rebuild takes 200 seconds, or ends when the topic is deleted.
		l.check(client.ProduceSync(ctx, &kgo.Record{Topic: "large", Value: value}).FirstErr())
	}
	l.loseVolume(2)
	l.awaitUnready(2, "not rebuilt")
	l.expectError(l.evict(1, ""), budgetViolation)
	l.check(l.newClient().Ping(ctx)) // The bootstrap Service still has endpoints.
	l.awaitWrites()
	l.kubectl(inPod(0, "topic delete large --yes"))
	l.awaitEvictable()
	l.eventually("broker 1 is evicted", func() error { return l.evict(1, "") })
	l.awaitEvictable()
}

// Readiness cannot protect a partition with one replica, because all pods are ready.
func TestOnlyReplicaBlocksEvictionAndRejoin(t *testing.T) {
	r := newRelease(t)
	r.upgrade("--set=insecure=true", 3)
	r.awaitEvictable()
	r.kubectl(inPod(0, "kafka-topics --bootstrap-server localhost:9092 --create --topic one --replica-assignment 2"))
	r.awaitOutput("get pdb/orders-troupe -o jsonpath={.status.disruptionsAllowed}", "0")
	r.upgrade("--set=helpers.podAnnotations.replaces=guard", 0)
	r.expectError(r.evict(2, ""), budgetViolation)
	r.awaitOutput("logs -l app.kubernetes.io/component=eviction-guard", "node 2 (its only replica")

	r.loseVolume(2)
	r.awaitUnready(2, "no caught-up majority on other nodes for one-0")
	r.kubectl(inPod(0, "topic delete one --yes"))
	r.awaitEvictable()
}

// The only initial member loses its volume while its join list omits the other members.
func TestForcedScaleDownFormsNoSecondCluster(t *testing.T) {
	r := newRelease(t)
	r.upgrade("--set=insecure=true,initialMembers=1", 3)
	l := r.startLoad()
	r.awaitEvictable()
	r.check(r.tryUpgrade("--set=replicas=1", "--no-hooks"))
	r.loseVolume(0)
	r.awaitOutput("logs orders-troupe-0", "has already formed a cluster")
	r.uninstall()
	r.expectError(r.tryUpgrade("--set=replicas=1"), "earlier installation had more brokers")
	r.upgrade("--set=replicas=3", 3)
	l.verify()
}

func TestPeerTLSOnRunningRelease(t *testing.T) {
	r := newRelease(t)
	r.upgrade("--set=insecure=true", 3)
	l := r.startLoad()
	r.issueSecret("peers", certs.Request{Name: "peer", URI: "troupe://orders/node/*"})
	r.expectError(r.tryUpgrade("--set=peerTLS.secretName=peers"), "peer.tls.stage cannot change")
	for _, stage := range []string{"accepted", "offered", "required"} {
		r.upgrade("--set=peerTLS.secretName=peers,peerTLS.stage="+stage, 3)
		l.awaitWrites()
	}
	l.verify()
}

func TestRollbackDoesNotApply(t *testing.T) {
	r := newRelease(t, "--set=insecure=true,initialMembers=1,replicas=1")
	r.upgrade("--set=apply.resources.topics[0].name=orders,apply.prune={topics},apply.allow={data-loss}", 1)
	r.upgrade("--set=apply.resources.topics[1].name=payments", 0)
	r.check(r.helm("rollback", "orders", "1", "--wait"))
	r.kubectl(inPod(0, "topic describe payments"))
}

func TestRenderedManifestsApplyRepeatedly(t *testing.T) {
	r := newRelease(t, "--set=insecure=true,initialMembers=1,replicas=1")
	r.applyRendered("--set=apply.resources.topics[0].name=orders")
	r.awaitOutput(inPod(0, "topic list"), "orders")

	// This changes only the file that the apply Job reads.
	r.applyRendered("--set=apply.resources.topics[1].name=payments")
	r.awaitOutput(inPod(0, "topic list"), "payments")

	// This changes the pod templates of both Jobs.
	r.applyRendered("--set=podLabels.restart=now")
	r.awaitOutput("get pod/orders-troupe-0 -o jsonpath={.metadata.labels.restart}", "now")
}

func TestReleaseBootstrapsOnce(t *testing.T) {
	r := newRelease(t)
	r.upgrade("--set=insecure=true,initialMembers=1,replicas=1", 1)
	const record = "configmap/orders-troupe-bootstrap"
	disks := r.kubectl("get -o jsonpath={.data.disks} " + record)
	r.kubectl("delete " + record + " pod/orders-troupe-0")
	r.awaitOutput("get -o jsonpath={.data.disks} "+record, disks)

	r.uninstall()
	r.kubectl("delete pvc -l app.kubernetes.io/name=troupe,app.kubernetes.io/instance=orders")
	r.check(r.tryUpgrade("--set=replicas=1", "--no-hooks"))
	r.awaitOutput("logs orders-troupe-0", "kubectl delete configmap orders-troupe-bootstrap")
	r.kubectl("delete " + record)
	r.awaitOutput(inPod(0, "cluster ready"))
}

func TestUpgradeChecksAllowRepair(t *testing.T) {
	r := newRelease(t)
	r.upgrade("--set=insecure=true", 3)
	r.expectError(r.tryUpgrade(`--set=settings.log\.retention\.hourz=1`), "log.retention.hourz")

	// The hook cannot detect a missing Secret, so the rollout stops at broker 2.
	r.check(r.tryUpgrade("--set=secrets={missing}"))
	r.awaitOutput("get pod/orders-troupe-2 -o jsonpath={.status.phase}", "Pending")
	r.upgrade("--set=secrets={orders-troupe-config}", 3)

	r.kubectl("scale statefulset/orders-troupe --replicas=1")
	r.kubectl("wait --for=delete --timeout=5m pod/orders-troupe-1 pod/orders-troupe-2")
	r.check(r.tryUpgrade("--set=replicas=3", "--force-conflicts", "--wait"))
	r.awaitEvictable()

	// Broker 0 cannot rejoin, so the restart of broker 2 would leave no quorum.
	r.kubectl(inPod(0, "kafka-topics --bootstrap-server localhost:9092 --create --topic one --replica-assignment 0"))
	r.loseVolume(0)
	r.awaitUnready(0, "no caught-up majority")
	rejection := r.tryUpgrade("--set=podLabels.restart=now")
	r.expectError(rejection, "cannot restart the brokers safely")
	confirmation := regexp.MustCompile(`allowUnsafeRestart=rollout-\w+`).FindString(rejection.Error())
	r.expectError(r.tryUpgrade("--set=podLabels.restart=later,"+confirmation), "cannot restart the brokers safely")
	r.check(r.tryUpgrade("--set=podLabels.restart=now," + confirmation))
}
