//go:build qualify && linux

package qualify

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const (
	adminUser  = "admin"  // super user
	appUser    = "app"    // can use the resources with the prefix "app."
	mirrorUser = "mirror" // can read all topics
	guestUser  = "guest"  // has no ACLs
	password   = "qualification"

	ordersTopic  = "app.public.orders"
	totalsTopic  = "app.totals"
	jobsTopic    = "app.jobs"
	eventsTopic  = "app.events"
	archiveTopic = "app.archive"
	shareGroup   = "app.workers"
	mirrorName   = "primary"

	nodes         = 3
	partitions    = 3
	nodeMemoryMiB = 512
)

var allUsers = []string{adminUser, appUser, mirrorUser, guestUser}

// site is a cluster with its own bucket. All Kafka, peer and registry connections use TLS.
type site struct {
	*cluster.Cluster
	r            *run
	name         string
	registryPort int // of node 1; the other nodes use the following ports
}

func (r *run) createCertificates() {
	r.execute(r.binary(), "tls", "init", "--cluster=qualify", "--dir="+r.path("tls"))
	for i := range nodes {
		r.execute(r.binary(), "tls", "node", strconv.Itoa(i+1), "--dir="+r.path("tls"))
	}
	ca, err := os.ReadFile(r.caFile())
	r.must("read the CA", err)
	r.tls = &tls.Config{RootCAs: x509.NewCertPool()}
	r.tls.RootCAs.AppendCertsFromPEM(ca)
	r.http = &http.Client{Transport: &http.Transport{TLSClientConfig: r.tls.Clone()}, Timeout: time.Minute}
}

func (r *run) caFile() string { return r.path("tls/ca.crt") }

func login(name string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: name, Pass: password}.AsSha512Mechanism())
}

func (r *run) startSite(name string, users []string, options ...cluster.Option) *site {
	s := &site{r: r, name: name, registryPort: cluster.FreeRange(r, nodes)}
	r.must("create the bucket", os.Mkdir(s.bucket()+".data", 0o700))
	s.setBucketAvailable(true)
	var credentials []string
	for _, u := range users {
		credentials = append(credentials, u+":"+password)
	}
	for setting, value := range map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":           "User:" + adminUser,
		"object.store.url":      objstore.FileURL(s.bucket()),

		"remote.log.manager.task.interval.ms":          "3000",
		"log.retention.check.interval.ms":              "5000",
		"transaction.state.log.num.partitions":         "3",
		"share.coordinator.state.topic.num.partitions": "3",
	} {
		options = append(options, cluster.Set(setting, value))
	}
	options = append(options, cluster.WithCredentials(kgo.DialTLSConfig(r.tls), login(adminUser)))
	s.Cluster = cluster.New(r, nodes, options...)
	usersFile := r.writeFile(name+".users", credentials...)
	for i, n := range s.Nodes {
		keys := fmt.Sprintf("%[1]s-%[2]d.crt,%[1]s-%[2]d.key", r.path("tls/node"), n.ID)
		n.Args("--listeners=SASL_SSL://"+n.Addr(), "--advertised.listeners=SASL_SSL://"+n.Addr(),
			"--set=ssl.keystore.location="+keys, "--set=sasl.scram.bootstrap.users.file="+usersFile,
			"--peer.tls.certificate="+keys, "--peer.tls.ca="+r.caFile(),
			fmt.Sprint("--schema.registry.listen=https://127.0.0.1:", s.registryPort+i),
			fmt.Sprintf("--memory=%dMiB", nodeMemoryMiB))
		n.Start()
	}
	s.WaitReady()
	r.logEvent("%s: started %d nodes", name, nodes)
	return s
}

// bucket returns the path of a symbolic link to the bucket's directory.
func (s *site) bucket() string { return s.r.path(s.name + "-bucket") }

// setBucketAvailable replaces the link atomically. A link to itself makes every operation fail.
func (s *site) setBucketAvailable(available bool) {
	target, link := s.bucket(), s.bucket()+".new"
	if available {
		target += ".data"
	}
	s.r.must("link the bucket", errors.Join(os.Symlink(target, link), os.Rename(link, s.bucket())))
}

// registryURL returns the URL of a path on a random node.
func (s *site) registryURL(path string) string {
	return fmt.Sprintf("https://%s:%s@127.0.0.1:%d%s", appUser, password, s.registryPort+rand.IntN(nodes), path)
}

// clientFlags returns the CLI's connection settings as values of the given flag.
func (s *site) clientFlags(name, username string) (flags []string) {
	for _, setting := range []string{
		"brokers=" + strings.Join(s.Seeds(), ","), "security.protocol=SASL_SSL", "ssl.ca.location=" + s.r.caFile(),
		"sasl.mechanism=SCRAM-SHA-512", "sasl.username=" + username,
		"sasl.password.file=" + s.r.writeFile("password", password),
	} {
		flags = append(flags, name+"="+setting)
	}
	return flags
}

// admin runs a command against the admin API until it succeeds, because leaders can be moving.
func (s *site) admin(args ...string) {
	s.r.Helper()
	retry := time.Tick(2 * time.Second)
	s.r.await(s.name, func(ctx context.Context) error {
		_, err := s.Running()[0].RunAdminCommand(ctx, args...)
		if err != nil {
			s.r.Logf("retrying: %v", err)
			<-retry
		}
		return err
	})
}

// runClientCommand runs a command that uses the Kafka protocol. Spaces separate its arguments.
func (s *site) runClientCommand(command string) {
	s.r.execute(s.r.binary(), append(strings.Fields(command), s.clientFlags("--config-opt", adminUser)...)...)
}

func (s *site) createResources() {
	for _, acl := range []string{
		appUser + " --operation=all --prefixed --topic=app. --group=app. --transactional-id=app.,connect-cluster-app.",
		mirrorUser + " --operation=read,describe_configs --topic=*",
		mirrorUser + " --operation=describe,describe_configs --group=* --cluster",
	} {
		s.runClientCommand("acl create --allow=" + acl)
	}
	for _, topic := range []string{ordersTopic, totalsTopic, jobsTopic, eventsTopic} {
		s.createTieredTopic(topic)
	}
	s.runClientCommand("topic alter " + jobsTopic + " --set=troupe.value.schema.validation=full")
	s.configureShareGroup()
}

func (s *site) createTieredTopic(topic string) {
	s.CreateTopic(topic, partitions, nodes)
	s.runClientCommand("topic alter " + topic +
		" --set=remote.storage.enable=true --set=segment.ms=20000 --set=local.retention.ms=20000")
}

// configureShareGroup starts the group at the earliest offset, so that lost state causes
// redelivery.
func (s *site) configureShareGroup() {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: shareGroup,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")},
		},
	}}
	s.r.await("configure the share group", func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, s.Node(1).Broker())
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
	s.WaitMetadata() // Any node can initialize a share partition.
}

func (s *site) awaitHealthy() {
	s.r.await("wait for a healthy "+s.name, func(ctx context.Context) error {
		h, err := s.Node(1).Health(ctx)
		if err == nil && (!h.Healthy || h.Partitions.UnderReplicated > 0) {
			return fmt.Errorf("%d under-replicated partitions: %+v", h.Partitions.UnderReplicated, h.Problems)
		}
		return err
	})
}

func (s *site) listBackups() (list adminapi.BackupList) {
	s.r.await("list the restore points", func(ctx context.Context) error {
		body, err := s.Node(1).Get(ctx, "/admin/backups")
		if err != nil {
			return err
		}
		return json.Unmarshal(body, &list)
	})
	return list
}

// finishBackups checks that continuous backup ran throughout, and creates the final restore point.
func (s *site) finishBackups() {
	points := slices.DeleteFunc(s.listBackups().Points, func(p adminapi.RestorePoint) bool { return p.Partial })
	if len(points) == 0 {
		s.r.Fatal("continuous backup created no complete restore point")
	}
	previous, gap := s.r.report.faultsStart, time.Since(time.UnixMilli(points[len(points)-1].TimeMS))
	for _, p := range points {
		previous, gap = time.UnixMilli(p.TimeMS), max(gap, time.UnixMilli(p.TimeMS).Sub(previous))
	}
	if gap > waitTimeout {
		s.r.Errorf("no complete restore point was created for %v, want at most %v", gap, waitTimeout)
	}
	s.admin("backup", "create", "--require-complete")
	s.admin("backup", "verify")
	s.r.logEvent("%s: %d complete restore points, at most %v apart; verified the final point",
		s.name, len(points), gap.Round(time.Second))
}

// checkRejections verifies that the ACLs and the schema validation are in effect.
func (s *site) checkRejections() {
	for _, c := range []struct {
		user, counter string
		want          error
	}{
		{guestUser, "Writes denied by ACLs", kerr.TopicAuthorizationFailed},
		{appUser, "Records rejected by schema validation", kerr.InvalidRecord},
	} {
		client := s.Client(login(c.user), kgo.DisableIdempotentWrite())
		ctx, cancel := context.WithTimeout(s.r.Context(), waitTimeout)
		// The record has the ID of the first schema, but no data.
		err := client.ProduceSync(ctx, &kgo.Record{Topic: jobsTopic, Value: []byte{0, 0, 0, 0, 1}}).FirstErr()
		cancel()
		client.Close()
		if !errors.Is(err, c.want) {
			s.r.Fatalf("%s: invalid write of user %s: got %v, want %v", s.name, c.user, err, c.want)
		}
		s.r.report.counts[c.counter]++
	}
}

// awaitTiered waits until each partition has at least count offsets that exist only in the bucket.
// It returns the first local offsets.
func (s *site) awaitTiered(topic string, count int64) (starts map[int32]kadm.ListedOffset) {
	s.r.await(s.name+": wait for tiered records of "+topic, func(ctx context.Context) error {
		all, err := s.Admin().ListLocalLogStartOffsets(ctx, topic)
		starts = all[topic]
		for p := range int32(partitions) {
			if err == nil && starts[p].Offset < count {
				err = fmt.Errorf("local log start is %+v", starts[p])
			}
		}
		return err
	})
	return starts
}
