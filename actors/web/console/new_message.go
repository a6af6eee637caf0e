package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// produceForm is the template data for producing a record.
type produceForm struct {
	Topic                          string
	Partitions                     []int32
	Partition, Key, Value, Headers string
	Null, Raw                      bool
	Schemas                        []fieldSchema
	OffersRaw                      bool // the topic may have a schema, or a submission failed
	Produced                       bool // the previous submission succeeded
}

// fieldSchema describes the schema with which the form encodes the key or the value.
type fieldSchema struct {
	Part      recordcodec.Part
	Subject   string
	Format    recordcodec.Format
	ID        int
	IsBuiltIn bool // the console has a page for the subject
}

func (c *Console) newMessagePage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	d, err := describeCurrentTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	form := produceForm{
		Topic: d.Topic, Partitions: d.Partitions.Numbers(), Partition: r.FormValue("partition"),
		Key: r.FormValue("key"), Value: r.FormValue("value"), Headers: r.FormValue("headers"),
		Null: r.FormValue("null") != "", Raw: r.FormValue("raw") != "",
	}
	slices.Sort(form.Partitions)
	form.Produced = r.Method == http.MethodGet && r.FormValue("produced") != ""

	form.Schemas, err = c.describeSchemas(ctx, r, d.Topic)
	form.OffersRaw = len(form.Schemas) > 0 || err != nil || r.Method == http.MethodPost

	v := &pageData{Title: "Produce to " + d.Topic, Section: "topics", Body: form}
	v.addWarning("cannot determine whether the topic has a schema", err)
	return v, nil
}

func (c *Console) describeSchemas(ctx context.Context, r *http.Request, topic string) ([]fieldSchema, error) {
	registry, err := c.recordSchemas(r)
	if registry == nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, codecTimeout)
	defer cancel()

	var all []fieldSchema
	for _, part := range []recordcodec.Part{recordcodec.Key, recordcodec.Value} {
		subject := recordcodec.Field{Topic: topic, Part: part}.Subject()
		s, err := registry.Latest(ctx, subject)
		if err == nil {
			all = append(all, fieldSchema{
				Part:      part,
				Subject:   subject,
				Format:    s.Format,
				ID:        s.ID,
				IsBuiltIn: c.options.Schemas == nil,
			})
		} else if !errors.Is(err, recordcodec.ErrNoSchema) {
			return all, err
		}
	}
	return all, nil
}

// encodeRecord replaces the key and value of record if the topic has schemas for them. Data
// that is already encoded must have one of these schemas.
func (c *Console) encodeRecord(ctx context.Context, r *http.Request, record *kgo.Record) error {
	registry, err := c.recordSchemas(r)
	if err != nil || registry == nil {
		return err
	}

	release, err := reqmem.Reserve(ctx, conversionBytes)
	if err != nil {
		return err
	}
	defer release()

	key, value := recordcodec.Fields(record.Topic, adminclient.BatchRecord(record))
	key.Oversized = len(key.Data) > maxConvertedBytes
	value.Oversized = len(value.Data) > maxConvertedBytes

	err = cmp.Or(key.CheckSubject(ctx, registry), value.CheckSubject(ctx, registry))
	if err == nil {
		record.Key, err = key.Encode(ctx, registry)
	}
	if err == nil {
		record.Value, err = value.Encode(ctx, registry)
	}
	if err != nil {
		return badInput(err.Error() + `; to write the input unchanged, select "raw"`)
	}
	return nil
}

func (c *Console) produceRecord(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}

	record := &kgo.Record{Topic: r.PathValue("topic"), Partition: anyPartition}
	if p := r.FormValue("partition"); p != "" {
		n, err := strconv.ParseUint(p, 10, 31)
		if err != nil {
			return "", badInput(strconv.Quote(p) + " is not a valid partition number")
		}
		record.Partition = int32(n)
	}

	if key := r.FormValue("key"); key != "" {
		record.Key = []byte(key)
	}
	if r.FormValue("null") == "" {
		// browsers submit line breaks as CRLF
		record.Value = []byte(strings.ReplaceAll(r.FormValue("value"), "\r\n", "\n"))
	} else if r.FormValue("value") != "" {
		return "", badInput(`a tombstone has no value: clear the value, or deselect "null value"`)
	}

	headers, err := parsePairs("headers", r.FormValue("headers"), ":")
	if err != nil {
		return "", err
	}
	for _, h := range headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h[0], Value: []byte(h[1])})
	}

	// The producer would wait for a missing topic until its timeout.
	if _, err := describeCurrentTopic(ctx, client, r); err != nil {
		return "", err
	}

	if r.FormValue("raw") == "" {
		if err := c.encodeRecord(ctx, r, record); err != nil {
			return "", err
		}
	}

	if err := client.produce(ctx, record); err != nil {
		return "", err
	}
	return c.producedRecordURL(r, record), nil
}

// producedRecordURL returns the record's page, or the form with a confirmation if the user may not
// read the record. An error page would cause the user to produce a duplicate.
func (c *Console) producedRecordURL(r *http.Request, record *kgo.Record) string {
	topicURL := Path + "topics/" + url.PathEscape(record.Topic)
	if !c.permissionsOf(r).Topic(record.Topic).Read() {
		return topicURL + "/new?produced=1"
	}
	return fmt.Sprintf("%s/%d/%d", topicURL, record.Partition, record.Offset)
}
