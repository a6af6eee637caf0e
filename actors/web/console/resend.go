package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// maxResendHeaders limits the memory for a record's decoded headers.
const maxResendHeaders = 10 * maxHeadersShown

// resendView is the template data for confirming that a stored record is produced again.
type resendView struct {
	*messageView
	Destination    string // topic name
	PartitionByKey bool   // otherwise, the copy has the original's partition number
	OffersRaw      bool   // a submission failed
	Digest         string // see recordDigest
	HiddenHeaders  int    // headers that are sent but not displayed
}

func (c *Console) resendPage(ctx context.Context, r *http.Request) (*pageData, error) {
	original, record, err := c.readWholeRecord(ctx, r, recordPageDisplay(formatAuto))
	if err != nil {
		return nil, err
	}

	p := &resendView{
		messageView:   original,
		Destination:   original.Topic,
		Digest:        recordDigest(record),
		HiddenHeaders: len(record.Headers) - len(original.Headers),
	}

	// Restore the input after a failed submission. A link cannot choose the destination.
	if r.Method == http.MethodPost {
		p.Destination = r.PostFormValue("destination")
		p.PartitionByKey = r.PostFormValue("partition") == "key"
		p.OffersRaw = true
	}

	v := &pageData{Title: "Send again", Section: "topics", Body: p}
	c.decodeMessages(ctx, r, v, p.message)
	return v, nil
}

// resendRecord produces a copy of the record that the request path identifies, and returns the
// copy's URL. It reads the record again, because a form cannot carry binary or truncated data.
func (c *Console) resendRecord(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}

	original, record, err := c.readWholeRecord(ctx, r, displayOptions{})
	if err != nil {
		return "", err
	}

	// The offset holds another record if the topic was recreated in the meantime.
	if r.PostFormValue("digest") != recordDigest(record) {
		return "", conflict("the record at this offset has changed since you opened the page; check it and send it again")
	}

	if err := setDestination(ctx, client, r, record, original.Partition); err != nil {
		return "", err
	}
	if r.PostFormValue("raw") == "" {
		if err := c.requireEncoded(ctx, r, record); err != nil {
			return "", err
		}
	}

	if err := client.produce(ctx, record); err != nil {
		return "", err
	}
	return c.producedRecordURL(r, record), nil
}

// requireEncoded returns an error unless the Produce form would write record unchanged.
func (c *Console) requireEncoded(ctx context.Context, r *http.Request, record *kgo.Record) error {
	encoded := *record
	if err := c.encodeRecord(ctx, r, &encoded); err != nil {
		return err
	}

	if !bytes.Equal(encoded.Key, record.Key) || !bytes.Equal(encoded.Value, record.Value) {
		return badInput(fmt.Sprintf(`the record is not encoded with the schema of topic %s; enter it under "Produce", `+
			`or select "raw" to write it unchanged`, record.Topic))
	}
	return nil
}

// setDestination sets the topic and partition of record from the submitted form.
func setDestination(
	ctx context.Context, client *userClient, r *http.Request, record *kgo.Record, originalPartition int32,
) error {
	record.Topic = strings.TrimSpace(r.PostFormValue("destination"))
	topic, err := describeCurrentTopic(ctx, client, withRecordPath(r, record.Topic, 0, 0))
	if err != nil {
		return err
	}

	if r.PostFormValue("partition") == "key" {
		record.Partition = anyPartition
		return nil
	}

	if _, exists := topic.Partitions[originalPartition]; !exists {
		return badInput(fmt.Sprintf(`topic %s has no partition %d; select "by key"`, record.Topic, originalPartition))
	}
	record.Partition = originalPartition
	return nil
}

// readWholeRecord returns the record that the request path identifies, both for display and as an
// exact copy of its key, value and headers.
func (c *Console) readWholeRecord(
	ctx context.Context, r *http.Request, display displayOptions,
) (*messageView, *kgo.Record, error) {
	var record *kgo.Record
	capture := func(stored batch.Record) bool {
		record = cloneRecord(stored)
		// The reader has waited for memory for this record, and releases it when it returns.
		reqmem.Adjust(ctx, recordBytes(record))
		return true
	}

	// One extra header reveals that the record exceeds the limit.
	view, err := c.readMessageWithHeaders(ctx, r, display, maxResendHeaders+1, capture)
	switch {
	case err != nil:
		return nil, nil, err
	case view.Unreadable != "":
		return nil, nil, errors.New("cannot send the record again: " + view.Unreadable)
	case len(record.Headers) > maxResendHeaders:
		return nil, nil, badInput(fmt.Sprintf(
			"cannot send the record again: it has more than %d headers; use a Kafka client", maxResendHeaders))
	}
	return view, record, nil
}

// cloneRecord copies the key, value and headers. Null and empty data remain distinct.
func cloneRecord(stored batch.Record) *kgo.Record {
	record := &kgo.Record{Key: bytes.Clone(stored.Key), Value: bytes.Clone(stored.Value)}
	for _, h := range stored.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	return record
}

func recordBytes(record *kgo.Record) int64 {
	n := len(record.Key) + len(record.Value)
	for _, h := range record.Headers {
		n += headerOverheadBytes + len(h.Key) + len(h.Value)
	}
	return int64(n)
}

// recordDigest returns a hash that identifies the key, value and headers of record.
func recordDigest(record *kgo.Record) string {
	hash := sha256.New()
	add := func(field []byte) {
		fmt.Fprintf(hash, "%t %d:", field == nil, len(field))
		hash.Write(field)
	}

	add(record.Key)
	add(record.Value)
	for _, h := range record.Headers {
		add([]byte(h.Key))
		add(h.Value)
	}
	return hex.EncodeToString(hash.Sum(nil))
}
