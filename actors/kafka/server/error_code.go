package server

import (
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// firstErrorCode returns the first nonzero error code in response, or 0. Produce and Fetch
// responses avoid reflection because they are on the hot path.
func firstErrorCode(response kmsg.Response) int16 {
	if f, ok := response.(*protocol.FetchResponse); ok {
		response = f.FetchResponse
	}

	switch r := response.(type) {
	case *kmsg.ProduceResponse:
		for i := range r.Topics {
			for k := range r.Topics[i].Partitions {
				if c := r.Topics[i].Partitions[k].ErrorCode; c != 0 {
					return c
				}
			}
		}
		return 0
	case *kmsg.FetchResponse:
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		for i := range r.Topics {
			for k := range r.Topics[i].Partitions {
				if c := r.Topics[i].Partitions[k].ErrorCode; c != 0 {
					return c
				}
			}
		}
		return 0
	}

	v := reflect.ValueOf(response).Elem()
	return cachedLayout(v.Type()).firstCode(v)
}

// errorCodeLayout locates the error code fields of a response type.
type errorCodeLayout struct {
	codeFields  []int        // indexes of the type's error code fields
	sliceFields []sliceField // slice fields whose elements contain error codes
}

type sliceField struct {
	field  int
	layout *errorCodeLayout
}

var layoutCache sync.Map // reflect.Type → *errorCodeLayout

func cachedLayout(t reflect.Type) *errorCodeLayout {
	if p, ok := layoutCache.Load(t); ok {
		return p.(*errorCodeLayout)
	}
	p := newErrorCodeLayout(t)
	layoutCache.Store(t, p)
	return p
}

// errorCodeFields names the fields that report the result of an operation. It omits ConfigErrorCode
// of CreateTopics, which only explains why a created topic's configuration is not returned.
var errorCodeFields = map[string]bool{"ErrorCode": true, "AcknowledgeErrorCode": true}

func newErrorCodeLayout(t reflect.Type) *errorCodeLayout {
	p := &errorCodeLayout{}
	for i := range t.NumField() {
		f := t.Field(i)
		switch {
		case errorCodeFields[f.Name] && f.Type.Kind() == reflect.Int16:
			p.codeFields = append(p.codeFields, i)
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			if inner := newErrorCodeLayout(f.Type.Elem()); len(inner.codeFields) > 0 || len(inner.sliceFields) > 0 {
				p.sliceFields = append(p.sliceFields, sliceField{field: i, layout: inner})
			}
		}
	}
	return p
}

func (e *errorCodeLayout) firstCode(v reflect.Value) int16 {
	for _, own := range e.codeFields {
		if c := int16(v.Field(own).Int()); c != 0 {
			return c
		}
	}

	for _, l := range e.sliceFields {
		all := v.Field(l.field)
		for i := range all.Len() {
			if c := l.layout.firstCode(all.Index(i)); c != 0 {
				return c
			}
		}
	}
	return 0
}
