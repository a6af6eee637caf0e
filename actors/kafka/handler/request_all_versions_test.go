package handler_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Every supported API version returns a correctly encoded response with the right correlation ID,
// both for an empty request and with one element in each array. Other tests check the contents.
func TestAllAPIVersionsRespond(t *testing.T) {
	c := newCluster(t, nil)
	// Start the transaction coordinator, or each transactional commit would wait for it.
	producer := c.newClient(kgo.TransactionalID(c.topic))
	defer producer.Close()
	if _, _, err := producer.ProducerID(c.ctx); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", c.address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())
	correlation := int32(0) // number of requests sent
	for _, known := range handler.APIs() {
		key := known.Key
		for version := known.Min; version <= known.Max; version++ {
			for _, filled := range []bool{false, true} {
				r := kmsg.RequestForKey(int16(key))
				if filled {
					populateFields(reflect.ValueOf(r).Elem(), c.topic)
				}
				if p, ok := r.(*kmsg.ProduceRequest); ok {
					p.Acks, p.TransactionID = -1, nil
				}
				r.SetVersion(version)
				correlation++
				body, err := roundTrip(conn, r, correlation)
				if err != nil {
					t.Fatalf("%s v%d, filled %t: %v", key.Name(), version, filled, err)
				}
				response := r.ResponseKind()
				if err := response.ReadFrom(body); err != nil || !bytes.Equal(response.AppendTo(nil), body) {
					t.Errorf("%s v%d, filled %t: response % x is not a valid encoding of that version: %v",
						key.Name(), version, filled, body, err)
				}
			}
		}
	}
	t.Logf("%d requests", correlation)
}

// populateFields recursively sets every string to text and gives every slice, except byte slices,
// one element.
func populateFields(v reflect.Value, text string) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(text)
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() && v.Type().Field(i).Name != "UnknownTags" {
				populateFields(v.Field(i), text)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Uint8 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			populateFields(v.Index(0), text)
		}
	}
}

// roundTrip sends a request, verifies the response header and returns the response body.
func roundTrip(conn net.Conn, r kmsg.Request, correlation int32) ([]byte, error) {
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("every")).AppendRequest(nil, r,
		correlation)); err != nil {
		return nil, err
	}
	head := make([]byte, 8)
	if r.ResponseKind().IsFlexible() && kmsg.Key(r.Key()) != kmsg.ApiVersions {
		head = append(head, 0) // no tags
	}
	want := binary.BigEndian.AppendUint32(nil, uint32(correlation))
	want = append(want, head[8:]...)
	if _, err := io.ReadFull(conn, head); err != nil {
		return nil, err
	}
	if !bytes.Equal(head[4:], want) {
		return nil, &net.ParseError{Type: "response header", Text: string(head[4:])}
	}
	body := make([]byte, int(binary.BigEndian.Uint32(head))+4-len(head))
	_, err := io.ReadFull(conn, body)
	return body, err
}
