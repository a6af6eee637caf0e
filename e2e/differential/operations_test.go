//go:build kafka

package differential

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// operations lists the steps of a sequence. Repeated entries are more likely.
var operations = []func(*sequence){
	(*sequence).write, (*sequence).write, (*sequence).write, (*sequence).write, (*sequence).write,
	(*sequence).writeInTransaction, (*sequence).writeInTransaction, (*sequence).writeInTransaction,
	(*sequence).endTransaction, (*sequence).endTransaction, (*sequence).restartProducer,
	(*sequence).changeSetting, (*sequence).changeSetting, (*sequence).trim, (*sequence).wait,
	(*sequence).changeOffset, (*sequence).changeOffset, (*sequence).changeOffset,
	(*sequence).query, (*sequence).query, (*sequence).reassign,
}

const unlimited = "9223372036854775807"

// settingValues lists the generated values. The limits are far from the generated batch sizes and
// timestamps, so that neither the compressor nor a delay decides whether a batch is valid.
var settingValues = map[string][]string{
	"cleanup.policy":                  {"delete", "compact", "compact,delete"},
	"compression.type":                {"producer", "producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"},
	"delete.retention.ms":             {"1000", "20000", "86400000"},
	"max.compaction.lag.ms":           {"100", "4000", unlimited},
	"max.message.bytes":               {"20000", "1048588", "1048588"},
	"message.timestamp.after.max.ms":  {"60000", "3600000"},
	"message.timestamp.before.max.ms": {"600000", unlimited},
	"message.timestamp.type":          {"CreateTime", "CreateTime", "LogAppendTime"},
	"min.cleanable.dirty.ratio":       {"0", "0", "0.5"},
	"min.compaction.lag.ms":           {"0", "0", "3000"},
	"retention.bytes":                 {"-1", "-1", "50000"},
	"retention.ms":                    {"-1", "3000", "10000", "1800000"},
	"segment.bytes":                   {"1048576", "1073741824"},
	"segment.ms":                      {"1000", "3000", "604800000"},
}

var settingNames = slices.Sorted(maps.Keys(settingValues))

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func randomSettings(r *rand.Rand) settings {
	m := model{config: settings{}}
	for _, name := range settingNames {
		m.config[name] = pick(r, settingValues[name]...)
	}
	if m.number("min.compaction.lag.ms") > m.number("max.compaction.lag.ms") {
		m.config["min.compaction.lag.ms"] = "0"
	}
	return m.config
}

func randomReplicas(r *rand.Rand) (replicas []int32) {
	c := opsplan.Cluster{Members: []int{1, 2, 3}, Partitions: 1, Replicas: 1 + r.IntN(runningNodes)}
	for _, node := range opsplan.Plan(r, c, 1, []string{"reassign"})[0].Replicas {
		replicas = append(replicas, int32(node))
	}
	return replicas
}

func randomBytes(r *rand.Rand, size int) []byte {
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// randomRecord returns a small record or a tombstone, with a frequent or a rare key.
func randomRecord(r *rand.Rand) batch.Record {
	generated := batch.Record{Key: fmt.Append(nil, r.IntN(pick(r, 4, 4, 1000))), Timestamp: time.Now().UnixMilli()}
	if r.IntN(5) > 0 {
		generated.Value = randomBytes(r, r.IntN(40))
	}
	return generated
}

// randomBatch returns records of which at most one is unusual, so that settings can reject it.
func randomBatch(r *rand.Rand) (records []batch.Record, description string) {
	for range 1 + r.IntN(5) {
		records = append(records, randomRecord(r))
	}
	description = fmt.Sprint(len(records), " records")
	unusual := &records[r.IntN(len(records))]
	switch r.IntN(10) {
	case 0:
		unusual.Key = nil
		description += ", one without a key"
	case 1, 2:
		unusual.Value = randomBytes(r, 120_000)
		description += ", one large"
	case 3, 4:
		shift := pick(r, -time.Hour, -2*time.Second, 2*time.Second, 2*time.Hour)
		unusual.Timestamp += shift.Milliseconds()
		description += fmt.Sprint(", one shifted by ", shift)
	}
	return records, description
}

// produce writes a batch to both clusters and adds it to the model if they accept it.
func (s *sequence) produce(description string, records []batch.Record, codec int8, state outcome) errorCode {
	b, err := batch.Build(records).Recompress(codec)
	if err != nil {
		s.t.Fatal(err)
	}
	sent := time.Now().UnixMilli()
	result := compare(s, description, func(p *topic) offsetResult {
		if state == open {
			return p.produce(&p.transactional, b)
		}
		return p.produce(&p.idempotent, b)
	})
	if result.code == 0 {
		s.append(records, result.offset, sent, state)
	}
	return result.code
}

// write produces a batch. It sometimes repeats the batch with the same sequence number or after a gap.
func (s *sequence) write() {
	records, description := randomBatch(s.random)
	codec := int8(s.random.IntN(5))
	code := s.produce(fmt.Sprintf("write %s, codec %d", description, codec), records, codec, committed)
	shift := pick(s.random, 0, 0, 0, 1, -int32(len(records)))
	if code != 0 || shift == 0 {
		return
	}
	compare(s, fmt.Sprintf("repeat with sequence %+d", shift), func(p *topic) offsetResult {
		shifted := p.idempotent
		shifted.sequence += shift
		return p.produce(&shifted, batch.Build(records))
	})
}

func (s *sequence) writeInTransaction() {
	records, description := randomBatch(s.random)
	if s.produce("write in transaction "+description, records, 0, open) != 0 {
		// Documented difference: only Kafka adds the partition to the transaction for an invalid batch.
		s.produce("write in transaction", []batch.Record{randomRecord(s.random)}, 0, open)
	}
}

func (s *sequence) endTransaction() {
	state := pick(s.random, committed, aborted)
	commit := state == committed
	end := func(p *topic) errorCode { return p.endTransaction(commit) }
	if compare(s, fmt.Sprint("end transaction, commit ", commit), end) == 0 {
		s.model.endTransaction(state)
	}
	s.compareEndOffsets()
	s.compareCommittedOffsets()
}

// restartProducer initializes the transactional producer, which aborts its open transaction.
func (s *sequence) restartProducer() {
	compare(s, "initialize producer", func(p *topic) errorCode {
		p.transactional.transactionalID = &p.name
		return p.initProducer(&p.transactional)
	})
	s.model.endTransaction(aborted)
	s.compareEndOffsets()
}

func (s *sequence) changeSetting() {
	name := pick(s.random, settingNames...)
	value := pick(s.random, settingValues[name]...)
	if s.random.IntN(8) == 0 {
		value = pick(s.random, "-5", "invalid", "1.5")
	}
	if name == "retention.bytes" && value == "-5" {
		return // Documented difference: Kafka accepts all negative values.
	}
	if compare(s, "set "+name+"="+value, func(p *topic) errorCode { return p.set(name, value) }) == 0 {
		s.advance(time.Now().UnixMilli()) // The previous value applied until now.
		s.config[name] = value
	}
}

// randomOffset returns an offset in the log, at its end or after it, or -1.
func (s *sequence) randomOffset() int64 {
	inside := int64(s.random.Float64() * float64(s.end))
	return pick(s.random, inside, inside, inside, s.end, s.end+1, -1)
}

func (s *sequence) trim() {
	offset := s.randomOffset()
	if compare(s, fmt.Sprint("trim to ", offset), func(p *topic) errorCode { return p.deleteRecords(offset) }) != 0 {
		return
	}
	if offset == -1 {
		offset = s.end
	}
	s.trimmed = max(s.trimmed, offset)
}

// wait lets time pass on an idle log or under steady writes, and then compares the clusters. The
// writes continue during the comparison, because a pause would hide a limit that each write renews.
func (s *sequence) wait() {
	seconds := pick(s.random, 1, 2, 3, 6)
	if s.random.IntN(12) == 0 {
		seconds = pick(s.random, 30, 30, 75)
	}
	rate := pick(s.random, 0, 1, 2, 6)
	s.logf("wait %d s with %d writes per second", seconds, rate)
	random := rand.New(rand.NewPCG(s.random.Uint64(), 0)) // Timing must not affect the later steps.
	tick := time.Tick(time.Second / time.Duration(max(1, rate)))
	run := func(duration time.Duration) {
		for start := time.Now(); time.Since(start) < duration; <-tick {
			if rate > 0 {
				s.produce("", []batch.Record{randomRecord(random)}, 0, committed)
			}
		}
	}
	run(time.Duration(seconds) * time.Second)
	s.compareLogs(func() { run(time.Second) })
	s.compareReassignments()
}

func (s *sequence) changeOffset() {
	offset := s.randomOffset()
	switch s.random.IntN(6) {
	case 0:
		compare(s, "delete offset", (*topic).deleteOffset)
	case 1:
		compare(s, "delete group", (*topic).deleteGroup)
	case 2, 3:
		compare(s, fmt.Sprint("commit in transaction offset ", offset), func(p *topic) errorCode {
			return p.commitOffsetInTransaction(offset)
		})
	default:
		// Documented difference: only Kafka creates a group for a rejected commit, so a valid one is first.
		for i, size := range pick(s.random, []int{0}, []int{0}, []int{4096}, []int{0, 4097}) {
			offset += int64(i)
			compare(s, fmt.Sprintf("commit offset %d with %d bytes", offset, size), func(p *topic) errorCode {
				return p.commitOffset(offset, strings.Repeat("m", size))
			})
		}
	}
	s.compareCommittedOffsets()
}

// query fetches from a random offset and looks up a random timestamp.
func (s *sequence) query() {
	offset := s.randomOffset()
	isolation := pick(s.random, readUncommitted, readCommitted)
	compareQuery(s, fmt.Sprintf("fetch offset %d, isolation level %d", offset, isolation), func(p *topic) errorCode {
		return errorCode(p.fetch(offset, isolation).ErrorCode)
	})
	past := s.started.UnixMilli() + int64(s.random.Float64()*float64(time.Since(s.started).Milliseconds()))
	timestamp := pick(s.random, 0, past, past, maxTimestamp, earliestLocal, latestTiered)
	searches := timestamp >= 0 || timestamp == maxTimestamp
	if searches && timestamp != 0 && slices.ContainsFunc(s.records, func(r *record) bool { return r.appendTime }) {
		return // The brokers assigned different timestamps.
	}
	description := fmt.Sprintf("list offset at %d, isolation level %d", timestamp, isolation)
	compareQuery(s, description, func(p *topic) offsetResult {
		if searches && s.searchMatchesUnreadableRecord(timestamp) {
			return offsetResult{} // Documented difference: Troupe's search skips markers and deleted records.
		}
		return p.listOffset(timestamp, isolation)
	})
}

// searchMatchesUnreadableRecord reports whether a marker or a deleted record may decide Kafka's result.
func (s *sequence) searchMatchesUnreadableRecord(timestamp int64) bool {
	offset := s.kafka.offset(timestamp)
	if offset < 0 {
		return s.trimmed > 0 // Kafka searches only the first segment that has had a matching timestamp.
	}
	return s.kafka.read(readUncommitted).records[offset] == nil
}

// reassign cancels any reassignment in progress, and requests an invalid, a stalled or a regular one.
func (s *sequence) reassign() {
	s.requestReassignment(nil)
	s.awaitReplicas()
	target := randomReplicas(s.random)
	switch s.random.IntN(6) {
	case 0:
		s.requestReassignment(pick(s.random, []int32{}, []int32{1, 1}, []int32{1, 99}, []int32{-1}))
	case 1, 2:
		target[s.random.IntN(len(target))] = stoppedNode
		s.requestReassignment(target)
	case 3, 4:
		s.cancelRunningReassignment(target)
		fallthrough // The clusters can now have different assignments.
	default:
		s.requestReassignment(target)
		s.produce("write during the reassignment", []batch.Record{randomRecord(s.random)}, 0, committed)
		s.replicas = target
		s.awaitReplicas()
	}
	s.compareReassignments()
}

func (s *sequence) requestReassignment(target []int32) {
	description := fmt.Sprint("reassign to ", target)
	if target == nil {
		description = "cancel reassignment"
	}
	compare(s, description, func(p *topic) errorCode { return p.reassign(target) })
}

func (s *sequence) awaitReplicas() {
	for _, p := range s.topics() {
		p.awaitReplicas(s.replicas)
	}
}

// cancelRunningReassignment cancels twice while a reassignment may complete. On each cluster, the
// final assignment must agree with the responses.
func (s *sequence) cancelRunningReassignment(target []int32) {
	delay := time.Duration(1+s.random.IntN(pick(s.random, 100, 1000))) * time.Millisecond
	for _, p := range s.topics() {
		p.require(p.reassign(target))
		want := target
		tick := time.Tick(delay)
		for range 2 {
			<-tick
			code := p.reassign(nil)
			s.logf("%s: cancel reassignment to %v after %v: %v", p.cluster.Flavor(), target, delay, code)
			if code != errorCode(kerr.NoReassignmentInProgress.Code) {
				p.require(code)
				want = s.replicas
			}
		}
		p.awaitReplicas(want)
	}
}
