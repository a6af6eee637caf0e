package broker_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// crawlAsAlice follows every link from the topic list and returns all pages. Each must load.
func crawlAsAlice(t *testing.T, get func(path string) (int, string)) string {
	t.Helper()
	linkPattern := regexp.MustCompile(`<a [^>]*href="([^"#]+)"`)

	var all strings.Builder
	queue := []string{"/console/topics"}
	for i := 0; i < len(queue); i++ {
		code, page := get(queue[i])
		// Only the links to adjacent records can lead nowhere.
		if code != http.StatusOK && code != http.StatusNotFound {
			t.Errorf("%s: got status %d, want 200", queue[i], code)
		}
		all.WriteString(page)

		for _, link := range linkPattern.FindAllStringSubmatch(page, -1) {
			base, _ := url.Parse(queue[i])
			to, err := base.Parse(html.UnescapeString(link[1]))
			if err == nil && to.Host == "" && !slices.Contains(queue, to.RequestURI()) {
				queue = append(queue, to.RequestURI())
			}
		}
	}
	return all.String()
}

func TestConsoleOffersOnlyPermittedLinks(t *testing.T) {
	longtest.Require(t)

	changes := []string{
		"New user", "New ACL", "New quota", "new-topic", "Delete", "Produce</a>", "Send again", "Edit", "Add partitions",
		"Reset offsets", "Redrive</a>", "Redrive selected", "Change password", "AUTHORIZATION_FAILED",
	}
	allow := func() *kadm.ACLBuilder {
		return kadm.NewACLs().Allow("User:alice").AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
	}

	for name, c := range map[string]struct {
		acls    []*kadm.ACLBuilder
		present []string
	}{
		"reader": {
			[]*kadm.ACLBuilder{
				allow().Topics("orders", "dlq.jobs").Operations(kadm.OpRead),
				allow().Groups("*").Operations(kadm.OpDescribe, kadm.OpDescribeConfigs),
			},
			[]string{"first order", "billing", "<h1>Dead-letter records"},
		},
		"observer": {
			[]*kadm.ACLBuilder{allow().Topics("*").Groups("billing", "crew").Clusters().Operations(kadm.OpDescribe)},
			[]string{"<h1>Access", "billing", "hidden-group"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, options := startSecuredBroker(t)
			client := newSuperUserClient(t, options, "orders", "jobs", "dlq.jobs")
			admin := kadm.NewClient(client)
			configureDeadLetterTopic(t, client)
			produceRecords(t, client,
				&kgo.Record{Topic: "orders", Value: []byte("first order")}, newDeadLetter("jobs", 0, 0, []byte("v")))

			commitBillingOffset(t, client, 0)
			initShareOffsets(t, client, "jobs")
			var offsets kadm.Offsets
			offsets.AddOffset("jobs", 0, 0, -1)
			if err := admin.CommitAllOffsets(t.Context(), "hidden-group", offsets); err != nil {
				t.Fatal(err)
			}

			// The reader may describe this group, but not its topic.
			member := kmsg.NewPtrConsumerGroupHeartbeatRequest()
			member.Group, member.MemberID = "active", "AAAAAAAAAAAAAAAAAAAAAg"
			member.RebalanceTimeoutMillis = hangTimeoutMillis
			member.SubscribedTopicNames, member.Topics = []string{"jobs"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			sendHeartbeat(t, client, member)

			for _, acl := range c.acls {
				if created, err := admin.CreateACLs(t.Context(), acl); err != nil || created[0].Err != nil {
					t.Fatal(created, err)
				}
			}

			pages := crawlAsAlice(t, func(path string) (int, string) { return getAsUser(t, b, "alice", "secret", path) })
			for _, text := range slices.Concat(changes, c.present) {
				if got, want := strings.Contains(pages, text), slices.Contains(c.present, text); got != want {
					t.Errorf("the pages contain %q: got %t, want %t", text, got, want)
				}
			}

			_, events := getAsUser(t, b, "admin", "secret", "/console/events?find=access.denied")
			checkContains(t, events, "No events.")
		})
	}
}

func TestConsoleListsFailedLogins(t *testing.T) {
	b, options := startSecuredBroker(t)
	newSuperUserClient(t, options, "orders") // waits for the users
	getAsUser(t, b, "alice", "guess", "/console/topics")

	_, events := getAsUser(t, b, "admin", "secret", "/console/events")
	checkContains(t, events, "access.login_failed", "A login failed on node 1 from 127.0.0.1")
}
