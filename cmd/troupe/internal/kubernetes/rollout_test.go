package kubernetes

import (
	"fmt"
	"maps"
	"net/http"
	"testing"
)

func TestReadyBrokers(t *testing.T) {
	pod := func(id int, ready, deleted string) string {
		return fmt.Sprintf(`{"metadata": {"labels": {"apps.kubernetes.io/pod-index": "%d"}, "deletionTimestamp": %q,
			"annotations": {"checksum/pod": "c", "troupe-mq/peer-tls-stage": "offered"}},
			"status": {"conditions": [{"type": "Ready", "status": %q}]}}`, id, deleted, ready)
	}
	client := newTestClient(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"items": [%s, %s, %s]}`, pod(0, "False", ""), pod(1, "True", "now"), pod(10, "True", ""))
	})
	got, err := client.ReadyBrokers(t.Context(), "a=b")
	if want := (map[int]Revision{10: {"c", "offered"}}); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v and error %v, want %v", got, err, want)
	}
}

func TestRolloutNeedsRestartCheck(t *testing.T) {
	for name, c := range map[string]struct {
		pods string // by ordinal: o is outdated, u is up to date, - is unready
		to   int
		want bool
	}{
		"all are ready":               {"ooo", 3, true},
		"lowest is unready":           {"-oo", 3, true},
		"repair leaves one unready":   {"-o-", 3, true},
		"only the lowest is outdated": {"ouu", 3, true},
		"decommissioned broker":       {"ooo-", 3, true},
		"scale-up with a restart":     {"ooo", 5, true},
		"scale-up without a restart":  {"-uu", 5, false},
		"no change":                   {"uuu", 3, false},
		"repair of a failed rollout":  {"oo-", 3, false},
		"rollback during a rebuild":   {"-u-", 3, false},
		"none is ready":               {"---", 3, false},
		"no fault tolerance":          {"oo", 3, false},
	} {
		r := Rollout{From: len(c.pods), To: c.to, Ready: map[int]Revision{}, Target: Revision{Checksum: "u"}}
		for id, state := range c.pods {
			if state != '-' {
				r.Ready[id] = Revision{Checksum: string(state)}
			}
		}
		if got := r.NeedsRestartCheck(); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestRolloutCheckPeerTLS(t *testing.T) {
	for _, c := range []struct {
		ready    []string
		replicas int
		target   string
		valid    bool
	}{
		{[]string{"disabled", "accepted"}, 3, "accepted", true},
		{[]string{"disabled", "accepted"}, 3, "disabled", true},
		{[]string{"accepted", "disabled"}, 3, "offered", false},
		{[]string{"required"}, 3, "accepted", false},
		{[]string{"disabled"}, 1, "required", true},
		{nil, 3, "required", true},
	} {
		r := Rollout{To: c.replicas, Ready: map[int]Revision{}, Target: Revision{PeerTLSStage: c.target}}
		for id, stage := range c.ready {
			r.Ready[id] = Revision{PeerTLSStage: stage}
		}
		if err := r.CheckPeerTLS(); (err == nil) != c.valid {
			t.Errorf("%+v: got error %v", c, err)
		}
	}
}

func TestRolloutIDIdentifiesOneChange(t *testing.T) {
	id := func(target string, ready ...string) string {
		r := Rollout{Target: Revision{Checksum: target}, Ready: map[int]Revision{}}
		for i, checksum := range ready {
			r.Ready[i] = Revision{Checksum: checksum}
		}
		return r.ID()
	}
	confirmed := id("b", "a", "a")
	if id("b", "a") != confirmed || id("b", "a", "a", "b") != confirmed {
		t.Error("the ID depends on readiness or progress")
	}
	if id("c", "a", "a") == confirmed || id("b", "c", "c") == confirmed {
		t.Error("the ID also matches another upgrade or a rollback")
	}
}
