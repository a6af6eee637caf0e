package redrive

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Order has records of dead letters written again.
type Order struct {
	Group   string // whose letters they are; those of others are passed over
	Letters string // their topic
	// Spans are where the letters are. Those of one partition are together, and in order.
	Spans   []Span
	Matches func(letter *kgo.Record) bool // nil: all do
	Most    int64                         // letters; 0: any number
	// Remember has the order begin behind what earlier ones with it have done, and commit how far it
	// comes. It is for orders that mean all letters: what one passes over, the next does too.
	Remember bool

	// Believed are topics that letters may name besides those in which the group has offsets.
	Believed []string

	To   string // the topic for all records; "": those that they came from
	Rate int    // the most records in a second; 0: as many as the cluster takes
	Plan bool   // nothing is written or remembered
}

// Span is the offsets of a partition from one on, and before another.
type Span struct {
	Partition  int32
	From, Upto int64
}

// Client carries out orders.
type Client struct {
	// Kafka writes records to the partitions that they name.
	Kafka *kgo.Client
	// Patience is how long one step may take. An interruption waits for as long to learn what became
	// of records that were sent.
	Patience time.Duration
	// Headers is how many a record may have, 0 if any number: they take much more memory than bytes.
	Headers int
	// Opening has a place for each batch that may be inflated at a time; nil: any may.
	Opening chan struct{}
}

// Outcome is what has come of an order.
type Outcome struct {
	Topics  []Count // in order of their names
	Written int64   // records
	Last    Place   // of the last of them
	// Next is, by partition, the first offset of its spans that is not done with.
	Next  map[int32]int64
	Stuck []Stuck // in order of the spans
}

// Count is how many letters there are of the records of a topic.
type Count struct {
	Topic   string `json:"topic"`
	To      string `json:"to"`
	Letters int64  `json:"records"`
	Gone    int64  `json:"unrecoverable"` // of which there is nothing left
}

// Total is how many letters there are of all topics, and of how many the records are gone.
func (o Outcome) Total() (letters, gone int64) {
	for _, c := range o.Topics {
		letters, gone = letters+c.Letters, gone+c.Gone
	}
	return letters, gone
}

// Place is where a record is.
type Place struct {
	Topic     string
	Partition int32
	Offset    int64
}

func placeOf(r *kgo.Record) Place { return Place{r.Topic, r.Partition, r.Offset} }

// Stuck is a letter that its partition was not gone on with.
type Stuck struct {
	Place
	To  string // the topic that did not take its record; "" if something could not be read
	Err error
}

// ErrNoTopic is why a record is not written to a topic that is not there.
var ErrNoTopic = errors.New("there is no such topic")
