package validreq

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// within is how long an honest request may take with all its tries: the node may be busy with what
// hostile clients sent.
const within = 10 * time.Second

// Ask sends an honest request, again while the node says that it is to be tried again, and returns
// its answer if that holds no error but those that are as good as none.
func (h *Client) Ask(r kmsg.Request, but ...error) (kmsg.Response, error) {
	for began := time.Now(); ; h.pause() {
		answer, err := h.Once(r)
		if slices.ContainsFunc(but, func(good error) bool { return errors.Is(err, good) }) {
			return answer, nil
		}
		if err == nil || !kerr.IsRetriable(err) || time.Since(began) > within || h.ctx.Err() != nil {
			return answer, err
		}
	}
}

// Once is Ask with a single try.
func (h *Client) Once(r kmsg.Request) (kmsg.Response, error) {
	answer, err := h.exchange(r)
	if err == nil {
		err = refusal(answer)
	}
	return answer, err
}

// pause is between two tries.
func (h *Client) pause() {
	select {
	case <-h.ctx.Done():
	case <-time.After(10 * time.Millisecond):
	}
}

// refusal is the first error anywhere in an answer, with its name and where it is; nil if there is
// none.
func refusal(answer kmsg.Response) error {
	path, code := failure(reflect.ValueOf(answer).Elem(), "")
	if code == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", path, kerr.ErrorForCode(code))
}

// failure finds the first field for an error's code that holds one.
func failure(v reflect.Value, path string) (string, int16) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return failure(v.Elem(), path)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			name := path + "." + v.Type().Field(i).Name
			if strings.HasSuffix(name, "ErrorCode") && v.Field(i).Int() != 0 {
				return name, int16(v.Field(i).Int())
			}
			if in, code := failure(v.Field(i), name); code != 0 {
				return in, code
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			if in, code := failure(v.Index(i), path); code != 0 {
				return in, code
			}
		}
	}
	return "", 0
}
