package diagnosis

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestLogRecordsStartupAndAdministrativeChanges(t *testing.T) {
	const secret = "planted-secret"
	auditLog := filepath.Join(t.TempDir(), "audit.log")
	c := cluster.New(t, 1, cluster.NoVerify(), cluster.TolerateStalls(), cluster.WithFlavor(cluster.Troupe{}),
		cluster.Set("delegation.token.secret.key", secret), cluster.Set("transaction.state.log.num.partitions", "1"),
		cluster.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		cluster.Set("audit.log", auditLog), cluster.Set("audit.allowed.operations", "AlterConfigs"),
		cluster.Set("allow.everyone.if.no.acl.found", "true"))
	n, ctx := c.Node(1), t.Context()
	n.Args("--log.format=json")
	n.Restart()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	admin := c.Admin()
	c.CreateTopic("orders", 1, 1)
	producer := c.Client(kgo.TransactionalID("till"), kgo.DefaultProduceTopic("orders"))
	check(nil, producer.BeginTransaction())
	check(producer.ProduceSync(ctx, kgo.StringRecord("x")).First())
	check(nil, c.Client(kgo.TransactionalID("till")).BeginTransaction())
	member := c.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	check(nil, member.PollFetches(ctx).Err())
	member.Close()
	offsets := kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}
	check(admin.CommitOffsets(ctx, "billing", offsets))
	check(admin.DeleteGroup(ctx, "billing"))
	check(admin.DeleteRecords(ctx, offsets))
	check(admin.CreatePartitions(ctx, 1, "orders"))
	check(admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("7000")}}, "orders"))
	check(admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{
		{Name: "backup.topics", Value: new("orders")}, {Name: "plugin.token", Value: new(secret)},
	}))
	check(admin.CreateACLs(ctx, kadm.NewACLs().Deny("User:*").Topics("private").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)))
	_, _ = admin.DescribeTopicConfigs(ctx, "private") // denied
	check(n.RunAdminCommand(ctx, "cluster", "maintenance", "off", "1"))
	check(admin.DeleteTopic(ctx, "orders"))
	var users []kadm.UpsertSCRAM
	var want []string
	for i := range 45 { // exceeds the rate limit of other messages
		users = append(users,
			kadm.UpsertSCRAM{User: fmt.Sprint(i), Mechanism: kadm.ScramSha256, Iterations: 4096, Password: secret})
		want = append(want, fmt.Sprintf(`user.password_set","user":"%d"`, i))
	}
	check(admin.AlterUserSCRAMs(ctx, nil, users))

	for _, change := range []string{
		"topic.created.*orders", "transaction.aborted.*till.*orders", "group.offsets_set.*billing.*orders-0",
		"group.deleted.*billing", "topic.records_deleted.*orders-0", `topic.partitions_added.*"to":2`,
		"topic.config_changed.*orders.*retention.ms=7000", `broker.config_changed.*backup.topics=orders`,
		"acl.created.*DENY.*private", "access.denied.*private", "topic.deleted.*orders",
	} {
		want = append(want, change+`.*"principal":"User:ANONYMOUS"`)
	}
	for _, pattern := range append(want, `node.starting.*"version".*secret.key=\[redacted`, "node.ready",
		`node.started.*"cluster_id":"[^"].*"elapsed":"[\d.]+m?s"`,
		`group.rebalanced.*billing.*"members":1`, `admin.maintenance.*node=1.*"principal"`) {
		n.WaitForLog(t, pattern)
	}
	if n.LogMatches(regexp.MustCompile(`^\{.*(unclean|` + secret + ")")) { // skips the harness command line
		t.Error("the log contains a secret or reports an unclean shutdown on the first start")
	}
	polltest.Until(t, "the audit log has the changed settings", func() bool {
		text, _ := os.ReadFile(auditLog)
		return regexp.MustCompile(`(?s)"orders".*"name":"retention.ms","old":null,"new":"7000".*` +
			`"broker all".*"name":"plugin.token","old":null,"new":"\[redacted]"`).Match(text)
	})
	n.Kill()
	n.Restart()
	n.WaitForLog(t, "WARN.*node.unclean_shutdown")
}
