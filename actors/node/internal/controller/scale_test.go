package controller

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// sample is a change of the metadata, and one that takes it back.
type sample struct {
	what         string
	adds, undoes metadata.Command
}

// samples add one of each kind of thing, in this order, by a name where any may be chosen.
func samples(name string) []sample {
	type command = metadata.Command
	id, node, rate, raftGroup := metadata.TopicID{255, 255, 255}, metadata.DefaultNode, 1e15, metadata.FirstRaftGroup
	set, unset, key := map[string]*string{"a": &name}, map[string]*string{"a": nil}, make([]byte, 64)
	places := [][]metadata.NodeID{{1, 2}, {2, 3}, {3, 1}}
	acls := []metadata.ACL{{Name: name, Principal: name, Host: name}}
	quota := func(rate *float64) command {
		return command{AlterClientQuotas: &metadata.AlterClientQuotas{Entries: []metadata.QuotaChange{{
			Entity: metadata.QuotaEntity{User: name, ClientID: name},
			Set:    map[string]*float64{"producer_byte_rate": rate, "consumer_byte_rate": rate, "request_percentage": rate, "controller_mutation_rate": rate},
		}}}}
	}
	user := metadata.Credential{User: name, Mechanism: sasl.ScramSHA512, Salt: make([]byte, 1024), StoredKey: key, ServerKey: key, Iterations: 4096}
	token := metadata.Token{ID: "id", Owner: name, Requester: name, Renewers: strings.Split(name, ""), Issued: 1 << 62, Expires: 1 << 62, Ends: 1 << 62}
	gone := command{DeleteTopic: &metadata.DeleteTopic{ID: id}}
	return []sample{
		{"a topic", command{CreateTopic: &metadata.CreateTopic{Name: strings.Repeat("t", 249), ID: id, Placement: places, Configs: map[string]string{"b": name}}}, gone},
		{"partitions", command{CreatePartitions: &metadata.CreatePartitions{ID: id, From: 3, Placement: places}}, gone},
		{
			"a replica", command{AlterReplicas: &metadata.AlterReplicas{RaftGroup: raftGroup, Targets: []metadata.Target{{Node: 1}, {Node: 2}, {Node: 3, Role: metadata.Reader}}}},
			command{AlterReplicas: &metadata.AlterReplicas{RaftGroup: raftGroup, Targets: []metadata.Target{{Node: 1}, {Node: 2}}}},
		},
		{"a topic's setting", command{AlterConfigs: &metadata.AlterConfigs{Topic: &id, Set: set}}, command{AlterConfigs: &metadata.AlterConfigs{Topic: &id, Replace: true}}},
		{"a node's setting", command{AlterConfigs: &metadata.AlterConfigs{Node: &node, Set: set}}, command{AlterConfigs: &metadata.AlterConfigs{Node: &node, Set: unset}}},
		{"a group's setting", command{AlterGroup: &metadata.AlterGroup{Group: name, Set: set}}, command{AlterGroup: &metadata.AlterGroup{Group: name, Set: unset}}},
		{
			"a subscription", command{AlterClientMetrics: &metadata.AlterClientMetrics{Name: name, Set: set}},
			command{AlterClientMetrics: &metadata.AlterClientMetrics{Name: name, Set: unset}},
		},
		{"an ACL", command{CreateACLs: &metadata.CreateACLs{ACLs: acls}}, command{DeleteACLs: &metadata.DeleteACLs{ACLs: acls}}},
		{"a quota", quota(&rate), quota(nil)},
		{
			"a user", command{AlterCredentials: &metadata.AlterCredentials{Set: []metadata.Credential{user}, Secret: key[:16]}},
			command{AlterCredentials: &metadata.AlterCredentials{Delete: []metadata.CredentialOf{{User: name, Mechanism: user.Mechanism}}}},
		},
		{"a token", command{AlterTokens: &metadata.AlterTokens{Create: []metadata.Token{token}}}, command{AlterTokens: &metadata.AlterTokens{Delete: []string{"id"}}}},
	}
}

// formed returns the machine of a cluster of three nodes, and what applies a command to it.
func formed(t *testing.T) (*metadata.Machine, func(metadata.Command)) {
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
	apply(metadata.Command{FormCluster: &metadata.FormCluster{ClusterID: "c", Levels: metadata.Newest()}})
	for id := range metadata.NodeID(3) {
		apply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: id + 1, Incarnation: 1 << 63, Features: metadata.Features}}})
	}
	return m, apply
}

// refusedWhenFull reports whether a command is refused for the size of an image to which so many
// settings are added that its snapshot takes more than 128 MiB, though they have a sixth of it.
func refusedWhenFull(image *metadata.Image, c metadata.Command) (refused bool) {
	full, value := *image, strings.Repeat("<", 32_000)
	full.NodeConfigs = map[metadata.NodeID]map[string]string{metadata.DefaultNode: image.NodeConfigs[metadata.DefaultNode], 1: {}}
	for n := range 700 {
		full.NodeConfigs[1][fmt.Sprint(n)] = value
	}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetImage(&full)
	New(nodeCtx, Options{}).propose(c, 0, func(got outcome) { refused = got.Code == kerr.PolicyViolation.Code })
	return refused
}

// A snapshot that is too large is never sent: a node that needs one would stay behind for ever.
func TestMetadataThatIsFullOnlyShrinks(t *testing.T) {
	m, apply := formed(t)
	for _, s := range samples("name") {
		if !refusedWhenFull(m.Image(), s.adds) {
			t.Errorf("%s is added", s.what)
		}
		if apply(s.adds); refusedWhenFull(m.Image(), s.undoes) {
			t.Errorf("%s is not taken away", s.what)
		}
	}
}

func TestAClusterWhoseMetadataIsFullGoesOn(t *testing.T) {
	m, apply := formed(t)
	var password metadata.Command
	for _, s := range samples("name") {
		if apply(s.adds); s.what == "a user" {
			password = s.adds
		}
	}
	for what, c := range map[string]metadata.Command{
		"another password": password,
		"a shorter value":  {AlterGroup: &metadata.AlterGroup{Group: "name", Set: map[string]*string{"a": new("n")}}},
		"a move":           {AlterReplicas: &metadata.AlterReplicas{RaftGroup: metadata.FirstRaftGroup + 1, Targets: []metadata.Target{{Node: 1}, {Node: 2}}}},
		"a node":           {RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 4}}},
		"its own topic":    {CreateTopic: &metadata.CreateTopic{Name: metadata.ConsumerOffsets, Internal: true, Placement: [][]metadata.NodeID{{1}}}},
		"producer ids":     metadata.Refresh(),
	} {
		if refusedWhenFull(m.Image(), c) {
			t.Errorf("%s is refused", what)
		}
	}
}

// The supervisor's moves are how the cluster keeps its records.
func TestPartitionsAreFilledUpWhenTheMetadataIsFull(t *testing.T) {
	m, apply := formed(t)
	one := [][]metadata.NodeID{{1}}
	apply(metadata.Command{CreateTopic: &metadata.CreateTopic{Name: "read", ID: metadata.TopicID{1}, Placement: one, Wanted: 2}})
	apply(metadata.Command{AlterReplicas: &metadata.AlterReplicas{RaftGroup: metadata.FirstRaftGroup, Targets: []metadata.Target{{Node: 1}, {Node: 2, Role: metadata.Reader}}}})
	apply(metadata.Command{CreateTopic: &metadata.CreateTopic{Name: metadata.ConsumerOffsets, ID: metadata.TopicID{2}, Placement: one, Internal: true}})
	for topic, last := range map[string]metadata.Role{"read": metadata.Reader, metadata.ConsumerOffsets: metadata.Voter} {
		fill := metadata.AlterReplicas{RaftGroup: m.Image().Partition(topic, 0).RaftGroup, Targets: []metadata.Target{{Node: 1}, {Node: 3}, {Node: 2, Role: last}}}
		if refusedWhenFull(m.Image(), metadata.Command{AlterReplicas: &fill}) {
			t.Errorf("%s is not filled up", topic)
		}
	}
}

// What a snapshot grows by was foreseen, and is found afterwards, whatever JSON makes of names.
func TestNothingIsHeavierThanItIsReckoned(t *testing.T) {
	for _, letter := range []string{"a", "é", "<", ">", "&", `"`, `\`, "\x01", "\u2028", "\u2029"} {
		m, apply := formed(t)
		for _, s := range samples(strings.Repeat(letter, 80)) {
			before, size := m.Image(), len(m.Snapshot())
			apply(s.adds)
			foreseen, found, grown := adds(before, &s.adds), gained(before, m.Image()), len(m.Snapshot())-size
			if foreseen != found || found < grown || found > 2*grown+thingBytes {
				t.Errorf("%s of %q: %d bytes foreseen, %d found, and the snapshot has grown by %d", s.what, letter, foreseen, found, grown)
			}
		}
	}
}

func TestWhatIsDeletedWeighsNothing(t *testing.T) {
	m, apply := formed(t)
	all, weight := samples("name"), 0
	step := func(c metadata.Command) {
		before := m.Image()
		apply(c)
		weight += gained(before, m.Image())
	}
	for _, s := range all {
		step(s.adds)
	}
	for _, s := range slices.Backward(all[1:]) { // the topic goes with its partitions
		step(s.undoes)
	}
	if weight != 0 {
		t.Errorf("%d bytes are left", weight)
	}
}

// Many commands at a time would each find room in the same image.
func TestWhatIsProposedIsWeighedUntilItsOutcome(t *testing.T) {
	m, _ := formed(t)
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetImage(m.Image())
	o := New(nodeCtx, Options{})
	o.propose(samples("name")[0].adds, 0, func(outcome) {})
	if err := o.sizeLimiter.take(mostWeight, m.Image); err != nil {
		t.Fatal(err)
	}
	if o.sizeLimiter.take(1, m.Image) == nil {
		t.Error("there is room beside a proposal that takes all")
	}
	o.sizeLimiter.give(mostWeight)
	if err := o.sizeLimiter.take(1, m.Image); err != nil {
		t.Error(err)
	}
}

// Each of two changes may add nothing to the image, and both together something: one gives the room
// of a setting to another, and the other sets that again. So they could go on for ever.
func TestChangesOfTheSameSettingsTakeNoRoomTwice(t *testing.T) {
	m, apply := formed(t)
	value := "value"
	alter := func(group string, set map[string]*string) *metadata.Command {
		return &metadata.Command{AlterGroup: &metadata.AlterGroup{Group: group, Set: set}}
	}
	again, other := alter("g", map[string]*string{"a": &value}), alter("h", map[string]*string{"a": &value})
	apply(*again)
	apply(*other)
	var s scale
	s.coming = mostWeight // it is full
	fits := func(c *metadata.Command) bool {
		give, err := s.admit(c, m.Image)
		if err == nil {
			give()
		}
		return err == nil
	}
	give, err := s.admit(alter("g", map[string]*string{"a": nil, "b": &value}), m.Image)
	if err != nil {
		t.Fatal(err)
	}
	if fits(again) {
		t.Error("a setting is set again whose room is about to be another's")
	}
	if !fits(other) || !fits(alter("g", map[string]*string{"a": nil})) {
		t.Error("what cannot add anything is refused")
	}
	if give(); !fits(again) {
		t.Error("a change counts after its outcome")
	}
}
