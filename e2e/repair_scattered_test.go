package e2e

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/damage"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// scatteredDamage is a cluster whose producers run while its stored entries are damaged.
type scatteredDamage struct {
	t      *testing.T
	c      *cluster.Cluster
	rec    *history.Recorder
	random *rand.Rand

	topics    []string // whose records rec contains
	producers []*load.Producers
}

func startScatteredDamage(t *testing.T, seed uint64, options ...cluster.Option) *scatteredDamage {
	t.Helper()

	c := startCluster(t, 3, options...)
	skipUnlessTroupe(t, c)
	c.CreateTopic("empty", 1, 3)
	s := &scatteredDamage{t: t, c: c, rec: history.NewRecorder(), random: rand.New(rand.NewPCG(seed, 0))}
	s.produce(load.Config{Topic: "small", Partitions: 3, Size: 1000, Interval: 20 * time.Millisecond})
	return s
}

func (s *scatteredDamage) produce(cfg load.Config) {
	s.t.Helper()

	s.c.CreateTopic(cfg.Topic, cfg.Partitions, 3)
	cfg.Options = []kgo.Opt{noCompression}
	s.topics = append(s.topics, cfg.Topic)
	s.producers = append(s.producers, load.Start(s.t, s.c, s.rec, cfg))
}

// fillPacks returns an injector once the topics, and those of s, have many packs.
func (s *scatteredDamage) fillPacks(topics ...string) *damage.Injector {
	s.t.Helper()
	for range 5 {
		s.producers[0].Wait(50, polltest.HangTimeout)
		s.c.FlushWAL("empty")
	}
	return damage.Survey(s.t, s.c, "empty", slices.Concat(s.topics, topics)...)
}

// damage damages at least 100 places in the topics, with every kind on every node. With kills, each
// kind finds another node stopped.
func (s *scatteredDamage) damage(kills bool, topics ...string) {
	s.t.Helper()

	injector := s.fillPacks(topics...)
	topics = slices.Concat(s.topics, topics)
	for i, kind := range []damage.Kind{
		damage.FlippedHeaderBit, // first, because it needs a pack in which no entry is damaged twice
		damage.FlippedBit, damage.ZeroedPage, damage.StaleBlock, damage.MisplacedBlock,
	} {
		victim := s.c.Nodes[i%3]
		if kills {
			victim.Kill()
		}

		for _, n := range s.c.Nodes {
			const want = 7
			if got := injector.Inject(n, kind, want, s.random, topics...); got != want {
				s.t.Fatalf("invalid test setup: node %d has %d places of kind %d, want %d", n.ID, got, kind, want)
			}
		}

		if kills {
			victim.Restart()
		}
	}
}

// consumeAll reads the records that exist so far with new consumers, which must report no error.
func (s *scatteredDamage) consumeAll() {
	s.t.Helper()
	for i, topic := range s.topics {
		produced := s.producers[i].Completed()
		if got := len(load.ReadAll(s.t, s.c, topic)); got < produced {
			s.t.Errorf("%s: read %d records, want at least %d", topic, got, produced)
		}
	}
}

// verify stops the producers, and requires their records, identical replicas and intact storage.
func (s *scatteredDamage) verify() {
	s.t.Helper()

	for _, p := range s.producers {
		p.Wait(1, polltest.HangTimeout)
		p.StopClean(polltest.HangTimeout)
	}
	load.Check(s.t, s.c, s.rec, s.topics...)

	s.c.WaitStorageIntact()
	s.c.Verify()
	requireNoQuarantine(s.t, s.c)
	for _, n := range s.c.Nodes {
		n.WaitForLog(s.t, "repaired damaged entries")
	}
	s.t.Logf("repairs: %+v", s.c.Repairs())
}

var bulkLoad = load.Config{Topic: "bulk", Partitions: 1, Size: 80 << 10, Interval: 500 * time.Millisecond}

func TestRepairOfScatteredDamage(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	s := startScatteredDamage(t, longtest.Seed(t))
	s.produce(bulkLoad)
	s.damage(false)
	s.consumeAll()
	s.verify()
}

func TestRepairWithCompactionTransactionsAndKills(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	s := startScatteredDamage(t, longtest.Seed(t), withFrequentCleanup()...)
	s.produce(bulkLoad)
	s.produce(load.Config{Topic: "source", Partitions: 1, Size: 1000, Interval: 100 * time.Millisecond})
	s.c.CreateTopic("copies", 1, 3)
	copiers := load.StartCopiers(t, s.c, load.CopyConfig{From: "source", To: "copies", Partitions: 1, Copiers: 2})
	table := startCompactedLoad(t, s.c)

	s.damage(true, "copies", "table")

	// A replica that still needed a compacted entry for its replay would have to be rebuilt.
	s.c.WaitCaughtUp("table")

	// Compaction starts only now, so it is the first reader of the table.
	alterTopicConfig(t, s.c, "table", map[string]string{"min.compaction.lag.ms": "0", "max.compaction.lag.ms": "1000"})
	compacted := regexp.MustCompile("log compaction finished.* topic=table ")
	polltest.Until(t, "the table is compacted", func() bool {
		return slices.ContainsFunc(s.c.Nodes, func(n *cluster.Node) bool { return n.LogMatches(compacted) })
	})

	s.consumeAll()
	copiers.Wait(1, polltest.HangTimeout)
	copiers.Check(polltest.HangTimeout)
	table.StopClean(polltest.HangTimeout)
	requireCompactedLoad(t, s.c, table.Sent())
	s.verify()
}

// startCompactedLoad produces to the topic "table", whose compaction is postponed. The records at
// even offsets have unique keys, and the other records overwrite each other.
func startCompactedLoad(t *testing.T, c *cluster.Cluster) *load.Producers {
	t.Helper()

	createTopicWithConfig(t, c, "table",
		map[string]string{"cleanup.policy": "compact", "min.compaction.lag.ms": "3600000"})
	return load.Start(t, c, history.NewRecorder(), load.Config{
		Topic: "table", Partitions: 1, Size: 1000, Interval: 50 * time.Millisecond, Options: []kgo.Opt{noCompression},
		Key: func(i int) string {
			if i%2 == 1 {
				return "overwritten"
			}
			return strconv.Itoa(i)
		},
	})
}

func requireCompactedLoad(t *testing.T, c *cluster.Cluster, produced int) {
	t.Helper()

	present := make(map[int]bool)
	for _, r := range load.ReadAll(t, c, "table") {
		present[int(r.Offset)] = true
		if !strings.HasSuffix(r.Value, fmt.Sprint("-", r.Offset)) {
			t.Errorf("table: offset %d contains %.40q", r.Offset, r.Value)
		}
	}

	if present[1] {
		t.Error("table: the overwritten record at offset 1 exists")
	}
	for i := range produced {
		if isLatest := i%2 == 0 || i >= produced-2; isLatest && !present[i] {
			t.Errorf("table: the record at offset %d is missing", i)
		}
	}
}

// After a crash, the nodes must replay damaged metadata, and the coordinator must load damaged
// offsets.
func TestRepairOfMetadataAndOffsetsAfterKill(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	const offsets = "__consumer_offsets"
	s := startScatteredDamage(t, longtest.Seed(t), cluster.Set("offsets.topic.num.partitions", "1"))
	group := startStableGroup(t, s.c, s.rec, "small")
	group.WaitCommits(1, polltest.HangTimeout)
	injector := s.fillPacks(offsets)

	for _, n := range s.c.Nodes {
		n.Kill()
	}
	for _, n := range s.c.Nodes {
		for _, log := range []string{damage.MetadataLog, offsets} {
			if injector.Inject(n, damage.FlippedBit, 3, s.random, log) == 0 {
				t.Fatalf("invalid test setup: node %d has no damageable entry of %s", n.ID, log)
			}
		}
		n.Start()
	}
	s.c.WaitReady()

	group.WaitCommits(2, polltest.HangTimeout)
	group.Stop()
	s.verify()
}
