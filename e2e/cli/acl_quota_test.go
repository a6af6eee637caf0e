package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// TestACLQuotaAndUserCommands uses a separate cluster because it enables the authorizer and sets
// quotas.
func TestACLQuotaAndUserCommands(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	s := shell{
		t: t,
		cluster: inprocess.Start(t,
			troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
			troupetest.Setting("super.users", "User:ANONYMOUS")),
	}
	testACLsAndQuotas(s)
	testUsers(s)
}

// After a lockout, only the broker that the user names has that user in super.users.
func TestACLCommandsUseBootstrapServer(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	c := inprocess.Start(t, troupetest.Nodes(3),
		troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		troupetest.Setting("super.users", "User:ANONYMOUS"))
	for _, key := range []kmsg.Key{kmsg.CreateACLs, kmsg.DescribeACLs, kmsg.DeleteACLs} {
		c.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			if got := c.CurrentNode(); got != 2 {
				t.Errorf("node %d received %s, want node 2", got, key.Name())
			}
			return nil, nil, false
		})
	}

	s := shell{t: t, cluster: c}
	for range 3 { // A client that selects any broker can select node 2 by chance.
		for _, line := range []string{
			"acl create --allow ops --operation read --topic t", "acl list", "acl delete --allow ops --yes",
		} {
			if got := s.runAgainst([]string{c.Address(2)}, strings.NewReader(""), splitArgs(line)...); got.code != 0 {
				t.Fatalf("%s: got %+v, want success", line, got)
			}
		}
	}
}

func testACLsAndQuotas(s shell) {
	s.checkCommands(
		expect{line: "acl create --allow alice --operation read,describe --topic orders --group billing",
			out: "PRINCIPAL HOST RESOURCE NAME PATTERN OPERATION PERMISSION User:alice * topic orders literal read allow"},
		expect{
			line: "acl create --deny bob --host 10.0.0.1 --operation all --topic bills- --prefixed",
			out:  "User:bob 10.0.0.1 topic bills- prefixed all deny",
		},
		expect{line: "acl create --allow alice --operation read", err: "specify a principal", code: 2},
		expect{line: "acl create --allow alice --operation steal --cluster", err: `unknown operation "steal"`, code: 2},
		expect{line: "acl list --topic orders", out: "PERMISSION User:alice * topic orders literal"},
		expect{line: "acl ls --format json", out: `"principal": "User:bob", "host": "10.0.0.1"`},
		expect{line: "acl delete --topic orders2, --yes", err: "is empty", code: 2},
		expect{
			line: "acl delete --allow alice",
			out:  "User:alice * group billing literal",
			err:  "rerun with --yes",
			code: 1,
		},
	)
	for _, line := range []string{
		"acl delete --allow alice --yes",
		"kafka-acls --remove --force --allow-principal User:alice --operation Read --topic orders",
	} {
		if s.kafka != nil {
			break // Kafka's responses cannot be intercepted.
		}
		s.cluster.ControlKey(int16(kmsg.DeleteACLs), failACLDeletion)
		s.checkCommands(expect{line: line, err: "User:alice: SECURITY_DISABLED", code: 1})
	}
	s.checkCommands(
		expect{line: "acl delete --allow alice --yes", out: "User:alice"},
		expect{line: "acl list --allow alice", out: "PERMISSION"},
		expect{line: "acl delete --allow nobody --yes", err: "no ACL matches", code: 1},
		expect{line: "acl rm --yes", out: "User:bob"},
		expect{line: "acl list --format json", out: "[]"},
		expect{
			line: "kafka-acls --add --allow-principal User:alice --consumer --topic orders --group billing",
			out:  "name=orders",
		},
		expect{
			line: "kafka-acls --add --deny-principal User:alice --deny-host 10.0.0.1 --topic orders",
			out:  "permissionType=DENY",
		},
		expect{line: "kafka-acls --remove --force", err: "specify a resource", code: 2},
		expect{line: "kafka-acls --remove --force --topic=", err: "is empty", code: 2},
		expect{line: "kafka-acls --remove --force --consumer --topic orders", err: "--group", code: 2},
		expect{line: "kafka-acls --remove --force --deny-principal User:alice --topic orders"},
		expect{line: "kafka-acls --remove --force --allow-principal User:alice --operation Read --topic orders"},
		expect{
			line: "acl list --topic orders",
			out:  "PERMISSION User:alice * topic orders literal describe allow User:alice 10.0.0.1 topic orders literal all deny",
		},
		expect{
			line: "kafka-acls --add --allow-principal User:carol --producer --idempotent --topic orders",
			out:  "resourceType=CLUSTER, name=kafka-cluster, patternType=LITERAL)`: (principal=User:carol, host=*, operation=IDEMPOTENT_WRITE",
		},
		expect{
			line: "kafka-acls --add --allow-principal User:carol --operation CreateTokens --user-principal User:dave",
			out:  "resourceType=USER, name=User:dave",
		},
		expect{
			line: "kafka-acls --add --allow-principal User:carol --operation Describe --delegation-token some",
			out:  "resourceType=DELEGATION_TOKEN, name=some",
		},
		expect{
			line: "kafka-acls --list --principal User:carol --user-principal User:dave",
			out:  "ACLs for principal `User:carol` Current ACLs for resource",
		},
		expect{
			line: "kafka-acls --add --allow-principal User:carol --operation Describe --delegation-token some",
			out:  "operation=DESCRIBE, permissionType=ALLOW)) already exists.",
		},
		expect{
			line: "kafka-acls --add --allow-principal User:carol --operation Read --cluster",
			err:  "READ is not supported on resource type CLUSTER",
			code: 2,
		},
		expect{
			line: "acl create --allow erin --operation create_tokens,describe_tokens --user dave",
			out:  "User:erin * user User:dave literal create_tokens allow",
		},
		expect{
			line: "acl create --allow erin --operation describe --token some",
			out:  "User:erin * delegation_token some literal describe allow",
		},
		expect{line: "acl list --user dave", out: "User:carol * user User:dave literal create_tokens allow"},
		expect{line: "acl rm --yes", out: "User:alice"},
		expect{
			line: "quota alter --user alice --set producer_byte_rate=1048576 --dry-run",
			out:  "user=alice would be altered",
		},
		expect{line: "quota alter --user alice --set producer_byte_rate=1048576", out: "user=alice altered"},
		expect{line: "quota list", out: "ENTITY QUOTAS user=alice producer_byte_rate=1048576"},
		expect{line: "quota alter --user alice --set producer_byte_rate=fast", err: "must be a number", code: 2},
		expect{line: "quota alter --set producer_byte_rate=1", err: "specify an entity", code: 2},
		expect{line: "quota alter --user alice --unset producer_rate", err: "unknown quota", code: 2},
		expect{line: "quota alter --user alice --unset producer_byte_rate", out: "user=alice altered"},
		expect{
			line: "kafka-configs --alter --entity-type users --entity-name bob --add-config SCRAM-SHA-256=[iterations=8192,password=x]",
			out:  "Completed updating config for user bob.",
		},
		expect{
			line: "kafka-configs --describe --entity-type users",
			out:  "SCRAM credential configs for user-principal 'bob' are SCRAM-SHA-256=iterations=8192",
		},
		expect{
			line: "kafka-configs --alter --user bob --add-config producer_byte_rate=10485760,request_percentage=50",
			out:  "Completed",
		},
		expect{
			line: "kafka-configs --describe --entity-type users --entity-name bob",
			out: "Quota configs for user-principal 'bob' are " +
				troupeOrKafka(s, "producer_byte_rate=1.048576E7, request_percentage=50.0",
					"request_percentage=50.0, producer_byte_rate=1.048576E7"),
		},
		expect{
			line: "kafka-configs --alter --entity-type clients --entity-default --add-config consumer_byte_rate=1",
			out:  "Completed updating default config for clients in the cluster.",
		},
		expect{
			line: "kafka-configs --describe --entity-type clients",
			out:  "Quota configs for the default client-id are consumer_byte_rate=1.0",
		},
		expect{
			line: "kafka-configs --alter --entity-type clients --entity-default --delete-config producer_byte_rate",
			err:  "Invalid config(s): producer_byte_rate",
			code: 1,
		},
		expect{line: "kafka-configs --alter --client-defaults --delete-config consumer_byte_rate", out: "Completed"},
		expect{
			line: "kafka-configs --alter --user bob --delete-config producer_byte_rate,request_percentage",
			out:  "Completed",
		},
		expect{
			line: "kafka-configs --alter --user bob --add-config SCRAM-SHA-512=[iterations=1,password=x]",
			err:  "at least 4096 iterations",
			code: 2,
		},
		expect{
			line: "kafka-configs --alter --user bob --add-config SCRAM-SHA-512=[password=x],producer_byte_rate=1",
			err:  "in the same command",
			code: 2,
		},
		expect{
			line: "kafka-configs --alter --user bob --delete-config SCRAM-SHA-512",
			err:  "RESOURCE_NOT_FOUND",
			code: 1,
		},
		expect{line: "kafka-configs --alter --user bob --delete-config SCRAM-SHA-256", out: "Completed"},
		expect{
			line: "kafka-configs --alter --ip 10.0.0.1 --add-config producer_byte_rate=1",
			err:  "ips does not support",
			code: 2,
		},
		expect{line: "quota list --format json", out: "[]"},
	)
	testQuotaImport(s)
}

// testQuotaImport requires a cluster without quotas and removes the quotas that it creates.
func testQuotaImport(s shell) {
	const (
		rpkQuotas = `quotas:
- entity: [{type: client-id, name: <default>}, {type: user, name: "CN=a,OU=b"}]
  values: [{key: producer_byte_rate, values: "1000"}, {key: request_percentage, values: "12.5"}]
`
		both = "user=CN=a,OU=b,client-id=<default>"
		ip   = "[{entity: ip=10.0.0.1, quotas: [connection_creation_rate=5]}]"
		head = "ENTITY QUOTA OLD NEW "
	)
	if s.kafka == nil { // Use one node: a node with stale metadata would produce a different plan.
		s = shell{t: s.t, cluster: inprocess.Start(s.t, troupetest.Nodes(1))}
	}
	s.awaitOutput(expect{line: "quota import - --replace --format json", in: "[]", out: "[]", err: "nothing to change"})
	s.checkCommands(
		expect{
			line: "quota import -",
			in:   rpkQuotas,
			out:  head + both + " producer_byte_rate - 1000",
			err:  "rerun with --yes",
			code: 1,
		},
		expect{
			line: "quota import - --dry-run --format json",
			in:   rpkQuotas,
			out:  `"quota": "request_percentage", "old": null, "new": 12.5`,
		},
		expect{
			line: "quota import - --yes",
			in:   "[{entity: user=a, quotas: [producer_byte_rate=1]}, {entity: user=b, quotas: [speed=1]}]",
			err:  "user=b: INVALID_REQUEST",
			code: 1,
		},
		expect{
			line: "quota import - --yes",
			in:   "[{entity: user=a, quotas: [producer_byte_rate=1, speed=high]}]",
			err:  "standard input: entry 1",
			code: 2,
		},
		expect{line: "quota import - --replace --yes", err: "no list of quotas", code: 2},
		expect{line: "quota import nowhere.json", err: "nowhere.json", code: 2},
		expect{line: "quota list --format json", out: "[]"},
		expect{line: "quota import - --yes", in: rpkQuotas, out: both + " request_percentage - 12.5"},
		expect{line: "quota import - --yes --format awk", in: ip, out: "ip=10.0.0.1 connection_creation_rate - 5"},
	)
	s.awaitOutput(expect{
		line: "quota import - --dry-run",
		in:   strings.Replace(rpkQuotas, "12.5", "20", 1),
		out:  head + both + " request_percentage 12.5 20",
	})
	listed := s.awaitOutput(expect{line: "quota list --format json", out: "ip=10.0.0.1"}).out
	s.awaitOutput(expect{line: "quota import - --replace", in: listed, err: "nothing to change"})
	s.awaitOutput(expect{
		line: "quota import - --replace --yes",
		in:   ip,
		out:  head + both + " producer_byte_rate 1000 -",
	})
	s.awaitOutput(expect{line: "quota import - --yes", in: listed, out: head + both + " producer_byte_rate - 1000"})
	s.awaitOutput(expect{line: "quota import - --replace --dry-run", in: "[]", out: both})
	s.awaitOutput(expect{line: "quota import - --replace --yes", in: "[]", out: "connection_creation_rate 5 -"})
	s.checkCommands(expect{line: "quota list --format json", out: "[]"})
}

// Setting a password replaces the credentials of every mechanism. The iteration counts show which
// credentials were regenerated.
func TestSetPasswordUpdatesAllMechanisms(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1))}.checkCommands(
		expect{
			line: "kafka-configs --alter --user bob --add-config SCRAM-SHA-256=[iterations=4096,password=old]",
			out:  "Completed",
		},
		expect{line: "kafka-configs --describe --user bob", out: "SCRAM-SHA-256=iterations=4096"},
		expect{line: "user set-password bob", in: "new", out: "bob password set"},
		expect{
			line: "kafka-configs --describe --user bob",
			out:  "SCRAM-SHA-256=iterations=8192, SCRAM-SHA-512=iterations=8192",
		},
		// This is the documented step that migrates clients to the other mechanism.
		expect{
			line: "user set-password bob --mechanism SCRAM-SHA-256 --iterations 9000",
			in:   "next",
			out:  "bob password set",
			err:  "still valid for SCRAM-SHA-512",
		},
		expect{
			line: "kafka-configs --describe --user bob",
			out:  "SCRAM-SHA-256=iterations=9000, SCRAM-SHA-512=iterations=8192",
		},
		expect{line: "user set-password bob", in: "last", out: "bob password set"},
		expect{
			line: "kafka-configs --describe --user bob",
			out:  "SCRAM-SHA-256=iterations=9000, SCRAM-SHA-512=iterations=8192",
		},
		expect{line: "user create carol", in: "first", out: "carol password set"},
		expect{line: "kafka-configs --describe --user carol", out: "are SCRAM-SHA-512=iterations=8192"},
	)
}

// failACLDeletion responds to DeleteACLs with one failed deletion per filter.
func failACLDeletion(r kmsg.Request) (kmsg.Response, error, bool) {
	a := r.ResponseKind().(*kmsg.DeleteACLsResponse)
	failed := kmsg.NewDeleteACLsResponseResultMatchingACL()
	failed.ErrorCode, failed.Principal, failed.ResourceName = kerr.SecurityDisabled.Code, "User:alice", "orders"
	for range r.(*kmsg.DeleteACLsRequest).Filters {
		result := kmsg.NewDeleteACLsResponseResult()
		result.MatchingACLs = append(result.MatchingACLs, failed)
		a.Results = append(a.Results, result)
	}
	return a, nil, true
}

// The broker would log a denied DescribeConfigs request as a warning.
func TestProduceWithoutDescribeConfigsPermission(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("w", 1),
		troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		troupetest.Setting("allow.everyone.if.no.acl.found", "true"))}
	s.checkCommands(expect{line: "acl create --allow ANONYMOUS --operation write --topic w"})
	s.cluster.ControlKey(kmsg.DescribeConfigs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		t.Error("produce sent DescribeConfigs without permission")
		return nil, nil, false
	})
	s.checkCommands(expect{line: "produce w a b", err: "2 records"})
}
