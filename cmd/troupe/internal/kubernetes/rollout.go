package kubernetes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// minFaultTolerantReplicas is the size of the smallest cluster that can restart without an outage.
const minFaultTolerantReplicas = 3

// peerTLSStages is ordered. Only brokers in equal or adjacent stages can communicate.
var peerTLSStages = slices.Concat(config.PeerTLSStages, []string{"disabled"})

// Revision contains the annotations with which the chart describes a pod template.
type Revision struct {
	Checksum     string `json:"checksum/pod"`
	PeerTLSStage string `json:"troupe-mq/peer-tls-stage"`
}

// ReadyBrokers returns the revisions of the ready pods that match a label selector, by ordinal.
// Terminating pods are not ready.
func (c *Client) ReadyBrokers(ctx context.Context, selector string) (map[int]Revision, error) {
	data, err := c.request(ctx, http.MethodGet, "/pods?labelSelector="+url.QueryEscape(selector), nil)
	if err != nil {
		return nil, fmt.Errorf("list pods: %w", err)
	}

	type condition struct{ Type, Status string }
	var pods struct {
		Items []struct {
			Metadata struct {
				DeletionTimestamp string
				Labels            map[string]string
				Annotations       Revision
			}
			Status struct{ Conditions []condition }
		}
	}
	if err := json.Unmarshal(data, &pods); err != nil {
		return nil, fmt.Errorf("decode pods: %w", err)
	}

	ready := map[int]Revision{}
	for _, p := range pods.Items {
		isReady := slices.Contains(p.Status.Conditions, condition{Type: "Ready", Status: "True"})
		if p.Metadata.DeletionTimestamp != "" || !isReady {
			continue
		}

		ordinal, err := strconv.Atoi(p.Metadata.Labels["apps.kubernetes.io/pod-index"])
		if err != nil {
			return nil, fmt.Errorf("a pod with the labels %s has no StatefulSet index: %w", selector, err)
		}
		ready[ordinal] = p.Metadata.Annotations
	}
	return ready, nil
}

// Rollout describes an upgrade or rollback of the brokers' StatefulSet before it starts.
type Rollout struct {
	From, To int              // number of replicas
	Ready    map[int]Revision // result of ReadyBrokers
	Target   Revision
}

// CheckPeerTLS returns an error if a new pod could not communicate with a ready broker.
func (r Rollout) CheckPeerTLS() error {
	if r.To == 1 {
		return nil
	}

	for id := range r.To {
		current, ok := r.Ready[id]
		step := slices.Index(peerTLSStages, r.Target.PeerTLSStage) - slices.Index(peerTLSStages, current.PeerTLSStage)
		if ok && max(step, -step) > 1 {
			return fmt.Errorf("peer.tls.stage cannot change from %s to %s, because broker %d would be disconnected: "+
				"upgrade once for each peerTLS.stage (accepted, offered, required), and wait for each rollout",
				current.PeerTLSStage, r.Target.PeerTLSStage, id)
		}
	}
	return nil
}

// ID identifies the change from the pod templates of the ready brokers to the target. A
// confirmation that names it does not apply to later upgrades or rollbacks.
func (r Rollout) ID() string {
	var replaced []string
	for _, current := range r.Ready {
		if current != r.Target {
			replaced = append(replaced, current.Checksum)
		}
	}

	slices.Sort(replaced)
	change := fmt.Appendf(nil, "%q%s", slices.Compact(replaced), r.Target.Checksum)
	return fmt.Sprintf("rollout-%.4x", sha256.Sum256(change))
}

// NeedsRestartCheck reports whether the rollout may start only if can-restart succeeds.
//
// Kubernetes replaces pods in descending order and waits for each, but ignores unready pods with a
// lower ordinal. A rollout is thus a repair, which needs no check, if it reaches all unready pods
// before it stops a ready pod.
func (r Rollout) NeedsRestartCheck() bool {
	retained := min(r.From, r.To)
	if retained < minFaultTolerantReplicas {
		return false
	}

	firstStopped := -1
	lastUnready := -1
	for id := retained - 1; id >= 0; id-- {
		if current, ok := r.Ready[id]; !ok {
			lastUnready = id
		} else if current != r.Target {
			firstStopped = max(firstStopped, id)
		}
	}
	return firstStopped > lastUnready
}
