package adminlog

import (
	"reflect"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestSettingEventsHaveOldAndNewValues(t *testing.T) {
	id, node, user := metadata.TopicID{1}, metadata.DefaultNode, metadata.QuotaEntity{User: "alice"}
	image := &metadata.Image{
		ByID: map[metadata.TopicID]*metadata.Topic{
			id: {Name: "t", Configs: map[string]string{"retention.ms": "1", "segment.ms": "2"}},
		},
		NodeConfigs: map[metadata.NodeID]map[string]string{
			node: {"backup.topics": "a", "plugin.token": "old", "ssl.key.password": "old"},
		},
		GroupConfigs:  map[string]map[string]string{"g": {"share.auto.offset.reset": "latest"}},
		ClientMetrics: map[string]map[string]string{"s": {"interval.ms": "100"}},
		Quotas: &metadata.Quotas{ByEntity: map[metadata.QuotaEntity]metadata.Quota{
			user: {Limits: map[string]float64{"producer_byte_rate": 5 << 20}},
		}},
	}
	type set = map[string]*string

	for _, tc := range []struct {
		command            metadata.Command
		settings, previous string
	}{
		{
			metadata.Command{AlterConfigs: &metadata.AlterConfigs{
				Topic: &id, Set: set{"retention.bytes": new("3"), "retention.ms": nil, "never.set": nil},
			}},
			"retention.bytes=3,retention.ms=(default)", "retention.bytes=(default),retention.ms=1",
		},
		{
			metadata.Command{AlterConfigs: &metadata.AlterConfigs{
				Topic: &id, Set: set{"retention.ms": new("3")}, Replace: true,
			}},
			"retention.ms=3,segment.ms=(default)", "retention.ms=1,segment.ms=2",
		},
		{
			metadata.Command{AlterConfigs: &metadata.AlterConfigs{
				Node: &node, Set: set{"backup.topics": new("b"), "plugin.token": nil, "ssl.key.password": new("new")},
			}},
			"backup.topics=b,plugin.token=(default),ssl.key.password=[redacted]",
			"backup.topics=a,plugin.token=[redacted],ssl.key.password=[redacted]",
		},
		{
			metadata.Command{AlterGroup: &metadata.AlterGroup{Group: "g", Replace: true}},
			"share.auto.offset.reset=(default)", "share.auto.offset.reset=latest",
		},
		{
			metadata.Command{
				AlterClientMetrics: &metadata.AlterClientMetrics{Name: "s", Set: set{"interval.ms": new("200")}},
			},
			"interval.ms=200", "interval.ms=100",
		},
		{
			metadata.Command{AlterClientQuotas: &metadata.AlterClientQuotas{Entries: []metadata.QuotaChange{
				{Entity: user, Set: map[string]*float64{"producer_byte_rate": new(0.5)}},
			}}},
			"producer_byte_rate=0.5", "producer_byte_rate=5242880",
		},
	} {
		attrs := describeCommand(image, tc.command)[0].attrs
		want := []any{"settings", tc.settings, "previous", tc.previous}
		if got := attrs[len(attrs)-len(want):]; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestTokenEventsNameTokenAndOwner(t *testing.T) {
	image := &metadata.Image{Tokens: map[string]metadata.Token{"old": {ID: "old", Owner: "User:bob"}}}
	for _, tc := range []struct {
		command metadata.AlterTokens
		want    string
	}{
		{metadata.AlterTokens{Create: []metadata.Token{{ID: "new", Owner: "User:eve"}}}, "token new of User:eve"},
		{metadata.AlterTokens{Expire: map[string]int64{"old": 1}}, "token old of User:bob"},
		{metadata.AlterTokens{Delete: []string{"old"}}, "token old of User:bob"},
	} {
		change := describeCommand(image, metadata.Command{AlterTokens: &tc.command})[0]
		isAudited := len(change.resources) == 1 && change.resources[0].Name == tc.want
		if !isAudited || !slices.Contains(change.attrs, any(tc.want)) {
			t.Errorf("got resources %v and attributes %v, want both to name %q", change.resources, change.attrs, tc.want)
		}
	}
}

// A new kind of command must be logged, unless no Kafka client, mirror or restore can cause it.
func TestEveryCommandOfAPrincipalIsDescribed(t *testing.T) {
	submittedByNodes := []string{
		"AllocateProducerIDs", "FinishRestore", "FormCluster", "RegisterNode", "RemoveNode", "ReplaceReplica",
		"ReportMembership", "UpdateBucket",
	}
	loggedByAdminAPI := []string{
		"AlterMirror", "RecordRecovery", "RecreatePartition", "ReplaceNode", "SetMaintenance", "UnpinReplicas",
	}
	populated := metadata.Command{
		CreateTopic:       &metadata.CreateTopic{Placement: [][]metadata.NodeID{{1}}},
		AlterConfigs:      &metadata.AlterConfigs{Node: new(metadata.DefaultNode)},
		CreateACLs:        &metadata.CreateACLs{ACLs: []metadata.ACL{{}}},
		DeleteACLs:        &metadata.DeleteACLs{ACLs: []metadata.ACL{{}}},
		AlterClientQuotas: &metadata.AlterClientQuotas{Entries: []metadata.QuotaChange{{}}},
		AlterCredentials:  &metadata.AlterCredentials{Set: []metadata.Credential{{User: "bob"}}},
	}

	for field, value := range reflect.ValueOf(populated).Fields() {
		if field.Type.Kind() != reflect.Pointer {
			continue
		}
		if value.IsNil() {
			value = reflect.New(field.Type.Elem())
		}

		var c metadata.Command
		reflect.ValueOf(&c).Elem().FieldByIndex(field.Index).Set(value)
		isDescribed := len(describeCommand(metadata.NewMachine().Image(), c)) > 0
		isExempt := slices.Contains(submittedByNodes, field.Name) || slices.Contains(loggedByAdminAPI, field.Name)
		if isDescribed == isExempt {
			t.Errorf("%s: described=%v and exempt=%v, want exactly one", field.Name, isDescribed, isExempt)
		}
	}
}
