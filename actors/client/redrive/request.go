package redrive

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Request describes the dead-letter records to republish.
type Request struct {
	Group           string // records of other share groups are skipped
	DeadLetterTopic string // topic to read
	// Spans lists the offset ranges to read, at most one per partition.
	Spans      []Span
	Matches    func(deadLetter *kgo.Record) bool // nil matches all records
	SearchText string                            // describes Matches in the status of a job
	MaxRecords int64                             // 0 means unlimited
	// Repeat includes the records that were redriven before. Such a request does not depend on the
	// progress, so it continues if it cannot commit any. With To, it only copies records, which
	// remain pending.
	Repeat bool
	// Again lists the offsets, by partition, of individual records to include even if they were
	// redriven before.
	Again map[int32][]int64

	// TrustedTopics lists permitted source topics in addition to those where the group has offsets.
	// Their copies are republished without comparing them with the source records.
	TrustedTopics []string

	To     string // destination topic; empty selects each record's source topic
	Rate   int    // maximum records per second; 0 means unlimited
	DryRun bool   // count records without writing or committing
}

// Span is the offset range [From, Upto) of a partition.
type Span struct {
	Partition  int32
	From, Upto int64
}

// Client executes redrive requests.
type Client struct {
	// Kafka must use manual partitioning.
	Kafka *kgo.Client
	// Timeout limits each operation. It also limits the wait for in-flight writes after
	// cancellation.
	Timeout time.Duration
	// MaxHeaders limits the headers per record, which need far more memory decoded than encoded. 0
	// means unlimited.
	MaxHeaders int
	// DecompressSlots is a semaphore that limits concurrent batch decompression. nil means
	// unlimited.
	DecompressSlots chan struct{}
}

// Result is the progress or final outcome of a Request.
type Result struct {
	Topics  []TopicCount // sorted by name
	Written int64        // number of republished records
	Last    Position     // position of the last republished record
	// Next is the first unprocessed offset of each dead-letter partition.
	Next     map[int32]int64
	Failures []Failure // in span order
	// ProgressErr is the reason why some records of a Repeat request may remain pending.
	ProgressErr error
}

// TopicCount counts the dead-letter records of one source topic. It excludes failed writes.
type TopicCount struct {
	Topic         string `json:"topic"`
	To            string `json:"to"`
	Records       int64  `json:"records"`
	Unrecoverable int64  `json:"unrecoverable"` // no copy exists and the source record was deleted
}

// Total returns the numbers of dead-letter records and of unrecoverable records across all topics.
func (r Result) Total() (records, unrecoverable int64) {
	for _, c := range r.Topics {
		records += c.Records
		unrecoverable += c.Unrecoverable
	}
	return records, unrecoverable
}

// Position identifies a record by topic, partition and offset.
type Position struct {
	Topic     string
	Partition int32
	Offset    int64
}

func positionOf(r *kgo.Record) Position {
	return Position{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
}

// Failure is the dead-letter record at which a partition's redrive stopped.
type Failure struct {
	Position
	To  string // destination of the failed write; empty for other failures
	Err error
}

// ErrTooScattered stops a selection whose records the committed progress cannot list.
var ErrTooScattered = errors.New("too many separate records of this partition were redriven to remember more: " +
	"redrive or skip the pending records before them")

// ErrNoTopic indicates a missing destination topic.
var ErrNoTopic = errors.New("topic does not exist")
