package metaclient

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// sample is a metadata change and its inverse.
type sample struct {
	name      string
	add, undo metadata.Command
}

// samples returns commands, to be applied in order, that create one object of each type. They use
// name for all free-form strings.
func samples(name string) []sample {
	type command = metadata.Command
	id, node, rate, raftGroup := metadata.TopicID{255, 255, 255}, metadata.DefaultNode, 1e15, metadata.FirstRaftGroup
	set, unset, key := map[string]*string{"a": &name}, map[string]*string{"a": nil}, make([]byte, 64)
	places := [][]metadata.NodeID{{1, 2}, {2, 3}, {3, 1}}
	acls := []metadata.ACL{{Name: name, Principal: name, Host: name}}
	quota := func(rate *float64) command {
		return command{AlterClientQuotas: &metadata.AlterClientQuotas{Entries: []metadata.QuotaChange{{
			Entity: metadata.QuotaEntity{User: name, ClientID: name},
			Set: map[string]*float64{
				"producer_byte_rate":       rate,
				"consumer_byte_rate":       rate,
				"request_percentage":       rate,
				"controller_mutation_rate": rate,
			},
		}}}}
	}
	user := metadata.Credential{
		User:       name,
		Mechanism:  sasl.ScramSHA512,
		Salt:       make([]byte, 1024),
		StoredKey:  key,
		ServerKey:  key,
		Iterations: 4096,
	}
	token := metadata.Token{
		ID:        "id",
		Owner:     name,
		Requester: name,
		Renewers:  strings.Split(name, ""),
		Issued:    1 << 62,
		Expires:   1 << 62,
		MaxExpiry: 1 << 62,
	}
	gone := command{DeleteTopic: &metadata.DeleteTopic{ID: id}}
	return []sample{
		{"a topic", command{
			CreateTopic: &metadata.CreateTopic{
				Name:      strings.Repeat("t", 249),
				ID:        id,
				Placement: places,
				Configs:   map[string]string{"b": name},
			},
		}, gone},
		{"partitions", command{CreatePartitions: &metadata.CreatePartitions{ID: id, From: 3, Placement: places}}, gone},
		{
			"a replica", command{
				AlterReplicas: &metadata.AlterReplicas{
					RaftGroup: raftGroup,
					Targets:   []metadata.Target{{Node: 1}, {Node: 2}, {Node: 3, Role: metadata.Reader}},
				},
			},
			command{
				AlterReplicas: &metadata.AlterReplicas{
					RaftGroup: raftGroup, Targets: []metadata.Target{{Node: 1}, {Node: 2}},
				},
			},
		},
		{"a topic's setting", command{AlterConfigs: &metadata.AlterConfigs{Topic: &id, Set: set}},
			command{AlterConfigs: &metadata.AlterConfigs{Topic: &id, Replace: true}}},
		{"a node's setting", command{AlterConfigs: &metadata.AlterConfigs{Node: &node, Set: set}},
			command{AlterConfigs: &metadata.AlterConfigs{Node: &node, Set: unset}}},
		{"a group's setting", command{AlterGroup: &metadata.AlterGroup{Group: name, Set: set}},
			command{AlterGroup: &metadata.AlterGroup{Group: name, Set: unset}}},
		{
			"a subscription", command{AlterClientMetrics: &metadata.AlterClientMetrics{Name: name, Set: set}},
			command{AlterClientMetrics: &metadata.AlterClientMetrics{Name: name, Set: unset}},
		},
		{"an ACL", command{CreateACLs: &metadata.CreateACLs{ACLs: acls}},
			command{DeleteACLs: &metadata.DeleteACLs{ACLs: acls}}},
		{"a quota", quota(&rate), quota(nil)},
		{
			"a user", command{
				AlterCredentials: &metadata.AlterCredentials{Set: []metadata.Credential{user}, Secret: key[:16]},
			},
			command{
				AlterCredentials: &metadata.AlterCredentials{
					Delete: []metadata.CredentialKey{{User: name, Mechanism: user.Mechanism}},
				},
			},
		},
		{"a token", command{AlterTokens: &metadata.AlterTokens{Create: []metadata.Token{token}}},
			command{AlterTokens: &metadata.AlterTokens{Delete: []string{"id"}}}},
	}
}

// newBootstrappedMachine returns the state machine of a three-node cluster and a function that
// applies a command.
func newBootstrappedMachine(t *testing.T) (*metadata.Machine, func(metadata.Command)) {
	m := metadata.NewMachine()
	apply := func(c metadata.Command) {
		t.Helper()
		data, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if r, err := m.Apply(m.Image().Index+1, 1, data); err != nil || r.(metadata.Result).Err != nil {
			t.Fatal(r, err)
		}
	}
	apply(metadata.Command{FormCluster: &metadata.FormCluster{ClusterID: "c", Levels: metadata.LatestLevels()}})
	for id := range metadata.NodeID(3) {
		apply(metadata.Command{
			RegisterNode: &metadata.RegisterNode{
				Node: metadata.Node{ID: id + 1, Incarnation: 1 << 63, Features: metadata.Features},
			},
		})
	}
	return m, apply
}

// isRejectedWhenFull reports whether c is rejected after padding the image beyond 128 MiB. JSON
// escaping expands the padding sixfold.
func isRejectedWhenFull(image *metadata.Image, c metadata.Command) (rejected bool) {
	full, value := *image, strings.Repeat("<", 32_000)
	full.NodeConfigs = map[metadata.NodeID]map[string]string{
		metadata.DefaultNode: image.NodeConfigs[metadata.DefaultNode], 1: {},
	}
	for n := range 700 {
		full.NodeConfigs[1][fmt.Sprint(n)] = value
	}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetImage(&full)
	New(nodeCtx, 0, 0).Propose(c, 0, func(got Outcome) { rejected = got.Code == kerr.PolicyViolation.Code })
	return rejected
}

// An oversized snapshot cannot be sent, so a node that needs it would never catch up.
func TestFullMetadataRejectsGrowth(t *testing.T) {
	m, apply := newBootstrappedMachine(t)
	for _, s := range samples("name") {
		if !isRejectedWhenFull(m.Image(), s.add) {
			t.Errorf("adding %s was accepted, want rejected", s.name)
		}
		if apply(s.add); isRejectedWhenFull(m.Image(), s.undo) {
			t.Errorf("removing %s was rejected, want accepted", s.name)
		}
	}
}

func TestFullMetadataAllowsEssentialCommands(t *testing.T) {
	m, apply := newBootstrappedMachine(t)
	var password metadata.Command
	for _, s := range samples("name") {
		if apply(s.add); s.name == "a user" {
			password = s.add
		}
	}
	for name, c := range map[string]metadata.Command{
		"another password": password,
		"a shorter value":  {AlterGroup: &metadata.AlterGroup{Group: "name", Set: map[string]*string{"a": new("n")}}},
		"a move": {
			AlterReplicas: &metadata.AlterReplicas{
				RaftGroup: metadata.FirstRaftGroup + 1,
				Targets:   []metadata.Target{{Node: 1}, {Node: 2}},
			},
		},
		"a node": {RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 4}}},
		"internal topic": {
			CreateTopic: &metadata.CreateTopic{
				Name: metadata.ConsumerOffsets, Internal: true, Placement: [][]metadata.NodeID{{1}},
			},
		},
		"producer ids": metadata.BarrierCommand(),
	} {
		if isRejectedWhenFull(m.Image(), c) {
			t.Errorf("%s was rejected, want accepted", name)
		}
	}
}

// The supervisor's replica changes protect data and must not be rejected.
func TestFullMetadataAllowsRestoringReplicas(t *testing.T) {
	m, apply := newBootstrappedMachine(t)
	one := [][]metadata.NodeID{{1}}
	apply(metadata.Command{
		CreateTopic: &metadata.CreateTopic{Name: "read", ID: metadata.TopicID{1}, Placement: one, TargetVoters: 2},
	})
	apply(metadata.Command{
		AlterReplicas: &metadata.AlterReplicas{
			RaftGroup: metadata.FirstRaftGroup,
			Targets:   []metadata.Target{{Node: 1}, {Node: 2, Role: metadata.Reader}},
		},
	})
	apply(metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name:      metadata.ConsumerOffsets,
			ID:        metadata.TopicID{2},
			Placement: one,
			Internal:  true,
		},
	})
	for topic, last := range map[string]metadata.Role{
		"read": metadata.Reader, metadata.ConsumerOffsets: metadata.Voter,
	} {
		fill := metadata.AlterReplicas{
			RaftGroup: m.Image().Partition(topic, 0).RaftGroup,
			Targets:   []metadata.Target{{Node: 1}, {Node: 3}, {Node: 2, Role: last}},
		}
		if isRejectedWhenFull(m.Image(), metadata.Command{AlterReplicas: &fill}) {
			t.Errorf("restoring replicas of %s was rejected", topic)
		}
	}
}

// The predicted and measured estimates must agree and cover the actual snapshot growth, including
// JSON escaping.
func TestSizeEstimateBoundsSnapshotGrowth(t *testing.T) {
	for _, char := range []string{"a", "é", "<", ">", "&", `"`, `\`, "\x01", "\u2028", "\u2029"} {
		m, apply := newBootstrappedMachine(t)
		for _, s := range samples(strings.Repeat(char, 80)) {
			before, size := m.Image(), len(m.Snapshot())
			apply(s.add)
			predicted, measured, grown :=
				commandGrowth(before, &s.add), imageSizeDelta(before, m.Image()), len(m.Snapshot())-size
			if predicted != measured || measured < grown || measured > 2*grown+entityBytes {
				t.Errorf("%s with %q: predicted %d bytes, measured %d, snapshot grew by %d",
					s.name, char, predicted, measured, grown)
			}
		}
	}
}

func TestSizeEstimateReturnsToZeroAfterDeletion(t *testing.T) {
	m, apply := newBootstrappedMachine(t)
	all, size := samples("name"), 0
	step := func(c metadata.Command) {
		before := m.Image()
		apply(c)
		size += imageSizeDelta(before, m.Image())
	}
	for _, s := range all {
		step(s.add)
	}
	for _, s := range slices.Backward(all[1:]) { // undoing the partitions also deletes the topic
		step(s.undo)
	}
	if size != 0 {
		t.Errorf("estimated size = %d bytes, want 0", size)
	}
}

// Without reservations, concurrent commands would each pass the check against the same image.
func TestSizeLimiterCountsPendingProposals(t *testing.T) {
	m, _ := newBootstrappedMachine(t)
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetImage(m.Image())
	o := New(nodeCtx, 0, 0)
	o.Propose(samples("name")[0].add, 0, func(Outcome) {})
	if err := o.sizeLimiter.reserve(mallory, maxMetadataBytes, m.Image); err != nil {
		t.Fatal(err)
	}
	if o.sizeLimiter.reserve(mallory, 1, m.Image) == nil {
		t.Error("reserve succeeded although a pending proposal holds all capacity")
	}
	o.sizeLimiter.release(mallory, maxMetadataBytes)
	if err := o.sizeLimiter.reserve(mallory, 1, m.Image); err != nil {
		t.Error(err)
	}
}

// Two changes can be size-neutral alone but grow the image together: the first replaces a setting
// and the second restores it. Repeating this would bypass the limit.
func TestSizeLimiterConcurrentConfigChanges(t *testing.T) {
	m, apply := newBootstrappedMachine(t)
	value := "value"
	alter := func(group string, set map[string]*string) *metadata.Command {
		return &metadata.Command{AlterGroup: &metadata.AlterGroup{Group: group, Set: set}}
	}
	again, other := alter("g", map[string]*string{"a": &value}), alter("h", map[string]*string{"a": &value})
	apply(*again)
	apply(*other)
	var s sizeLimiter
	s.usage.Add(fairshare.Tenant{}, maxMetadataBytes) // no capacity left
	fits := func(c *metadata.Command) bool {
		release, err := s.admit(c, m.Image)
		if err == nil {
			release()
		}
		return err == nil
	}
	release, err := s.admit(alter("g", map[string]*string{"a": nil, "b": &value}), m.Image)
	if err != nil {
		t.Fatal(err)
	}
	if fits(again) {
		t.Error("restoring a setting was admitted while its replacement is pending")
	}
	if !fits(other) || !fits(alter("g", map[string]*string{"a": nil})) {
		t.Error("size-neutral change was rejected")
	}
	if release(); !fits(again) {
		t.Error("completed change is still counted as pending")
	}
}

func imageSizeDelta(before, after *metadata.Image) int {
	var usage fairshare.Usage
	chargeImageChanges(&usage, before, after)
	return int(usage.Total())
}

func TestTenantIsolationMetadataSize(t *testing.T) {
	m, apply := newBootstrappedMachine(t)
	var s sizeLimiter
	s.usage.Add(mallory, maxMetadataBytes-4096)
	submit := func(as fairshare.Tenant, c metadata.Command) bool {
		c.Caller = as
		release, err := s.admit(&c, m.Image)
		if err == nil {
			apply(c)
			release()
		}
		return err == nil
	}
	create := func(as fairshare.Tenant) bool {
		n := byte(len(m.Image().Topics) + 1)
		return submit(as, metadata.Command{CreateTopic: &metadata.CreateTopic{
			Name: fmt.Sprint("t", n), ID: metadata.TopicID{n}, Placement: [][]metadata.NodeID{{1}},
		}})
	}
	for create(mallory) {
		if len(m.Image().Topics) > 10 {
			t.Fatal("tenant exceeded its limit")
		}
	}
	if s.usage.Used(mallory) != s.usage.Total() {
		t.Errorf("creator is charged %d of %d bytes", s.usage.Used(mallory), s.usage.Total())
	}
	if !create(alice) {
		t.Error("second tenant cannot create a topic")
	}
	s.usage.Add(alice, maxMetadataBytes/7)
	for _, sample := range samples("name") {
		if submit(alice, sample.add) || !submit(admin, sample.add) {
			t.Errorf("adding %s to full metadata must succeed only for the administrator", sample.name)
		}
	}
	if s.usage.Add(alice, maxTotalMetadataBytes-s.usage.Total()); create(admin) {
		t.Error("administrator exceeded the snapshot size limit")
	}
}
